/**
 * How long clients wait while nothing changes: a leader that has fallen, that hangs on to its key without a server, or that
 * is cut off from the store must not hold the others up for longer than its lease, a stop and one election.
 */

import type { SimNode } from '../node.ts';
import type { Schedule } from '../schedule.ts';
import { STORE } from '../world.ts';
import { BY_HAND, memberState, storeIsWell } from './steady.ts';
import type { Watched } from './watched.ts';

const LOOK_MS = 1000;
/** With the leader key free, ms: silent members are waited for, and those that may come back. */
const ELECTION_MS = 10_000;
/** Beyond ttl, with a leader: starts and stops take their time, ms. */
const RESTART_MS = 10_000;
/** Beyond ttl and loop_wait, for a member that cannot read the store, ms. Not the agent's number, which this holds in check. */
const UNREAD_MS = 3000;
/** The 30 s for which a member stays out after promotions that failed (docs/guide/known-limits.md), and its election, ms. */
const UNPROMOTED_MS = 35_000;

export class Outages {
  readonly #options: Watched;
  #since = 0;
  #before = '';
  /** When each was last seen being copied: it gives that up a ttl after the key of a silent source has gone. */
  readonly #copiedAt = new Map<SimNode, number>();
  /** Longest in force so far, ms. */
  #ttlMs = 0;

  constructor(options: Watched) {
    this.#options = options;
  }

  /** Only where members may always lead, and nobody goes on without the store, or may do so for all that others know. */
  begin({ modes, faults }: Schedule): void {
    const { synchronous, switched, failsafe, tagged, unguarded } = modes;
    if (synchronous !== 'off' || switched || failsafe || tagged || unguarded) return;
    if (faults.some(({ kind }) => BY_HAND.has(kind))) return;
    const look = (): void => {
      this.#look();
      this.#options.world.scheduler.after(LOOK_MS, look);
    };
    look();
  }

  #look(): void {
    const { world, nodes, truth, violate } = this.#options;
    const { now } = world.scheduler;
    const { ttl, retry_timeout, pause, maximum_lag_on_failover: allowed } = truth.config;
    this.#ttlMs = Math.max(this.#ttlMs, 1000 * Number(ttl ?? 30));
    const states = nodes.map((node) => memberState(node, this.#options));
    const served = nodes.some(({ server }) => server.acknowledges);
    const steady =
      !served && pause !== true && storeIsWell(this.#options) && !states.includes('changes');
    // With a new leader of the store every lease begins anew.
    // And who is back for less than a look has had the time to renew its own.
    const links = nodes.map(({ name }) => world.network.changedAt(name, STORE));
    // A clone into an empty directory may begin and end between two observations. See
    // test/sim/found/copy-between-two-looks.json.
    for (const node of nodes)
      if (node.disk.marker?.kind === 'clone' || node.disk.kind === 'empty')
        this.#copiedAt.set(node, now);
    const present = `${world.store.raftTerm} ${truth.leader} ${states.join()} ${links.join()}`;
    if (!steady || present !== this.#before) this.#since = now;
    this.#before = present;
    // A request that was lost before all was well is waited for.
    const lost = 1000 * Number(retry_timeout ?? 10);
    // Who cannot read the store and answers is waited for as long as it may only refuse a restored one.
    const blind = nodes.some(({ up }, index) => up && states[index] === 'gone');
    const unreadMs = this.#ttlMs + 1000 * Number(truth.config.loop_wait ?? 10) + UNREAD_MS;
    const blindMs = blind && !this.#isKnownToLead() ? unreadMs : 0;
    const allowedMs =
      blindMs + (truth.leader === null ? ELECTION_MS + lost : this.#heldMs(truth.leader));
    if (now - this.#since <= allowedMs) return;
    const least = (truth.optime ?? 0) - Number(allowed);
    const heir = nodes.find(
      (node, index) => states[index] === 'well' && this.#mayLead(node, least),
    );
    if (
      heir !== undefined &&
      (this.#lacksHandover(heir) || (this.#copiedAt.get(heir) ?? 0) > this.#since) &&
      now - this.#since <= allowedMs + this.#ttlMs
    )
      return;
    if (heir !== undefined)
      violate(
        'long outage',
        `no primary for ${now - this.#since} ms although ${heir.name} could be promoted`,
      );
    this.#since = now;
  }

  /** Then it waits a ttl for the former leader, when the winner of that hand-over is gone. */
  #lacksHandover({ disk }: SimNode): boolean {
    const { handedOver, leader } = this.#options.truth;
    return leader === null && handedOver !== null && !disk.wal.holds(handedOver.end);
  }

  /**
   * A leader whose requests arrive and get no answer renews once more: after a sixth of a ttl at the most, and it repeats
   * that request for a quarter.
   */
  #heldMs(leader: string): number {
    const { network } = this.#options.world;
    const unanswered = network.open(leader, STORE) && !network.open(STORE, leader);
    return this.#ttlMs + Math.max(RESTART_MS, unanswered ? this.#ttlMs / 2 : 0);
  }

  /** The election waits for a member that answers and has more WAL, even if it cannot reach etcd. */
  #mayLead(
    { name, disk, server, promotedByHand, watchdog, prePromote }: SimNode,
    least: number,
  ): boolean {
    // It may be left to an operator.
    if (promotedByHand !== null) return false;
    if (watchdog?.bars === true || server.failingStep !== null) return false;
    const { world, nodes } = this.#options;
    const { end, timeline } = disk.wal;
    // The newer timeline takes precedence.
    const isAhead = ({ disk: { wal } }: SimNode): boolean =>
      wal.timeline === timeline ? wal.end > end : wal.timeline > timeline;
    // A member whose promotion failed yields to the others for a while, even with a short ttl. See
    // test/sim/found/only-heir-could-not-be-promoted.json.
    if (world.scheduler.now - Math.max(disk.roomSince, prePromote.endsAt) <= UNPROMOTED_MS)
      return false;
    const first = nodes.every(
      (other) => !other.up || !world.network.connected(name, other.name) || !isAhead(other),
    );
    return first && disk.kind === 'cluster' && disk.broken === null && end >= least;
  }

  /** The member may have acquired the key without getting the reply, and keep renewing its lease. */
  #isKnownToLead(): boolean {
    const { nodes, truth } = this.#options;
    const leader = nodes.find(({ name }) => name === truth.leader);
    return (leader?.daemon?.runtime.status.snapshot().leaderDeadline ?? null) !== null;
  }
}
