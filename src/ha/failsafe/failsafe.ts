/** Failsafe mode: joins the leader's side (rounds.ts) and the other members' side (promises.ts). */
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import type { FailsafePromise } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import type { Settings } from '../../core/model/settings.ts';
import { publishedSlots } from '../../core/slots/slots.ts';
import type { Peers } from '../../peers/peers.ts';
import type { NodeState } from '../../state/state.ts';
import type { Identity, Snapshot } from '../../status/status.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';
import { FailsafeList } from './list.ts';
import { FailsafePromises, type FailsafeRequest, longestPromiseMs } from './promises.ts';
import { FailsafeRounds } from './rounds.ts';

export interface FailsafeOptions {
  readonly clock: Clock;
  readonly peers: Peers;
  readonly lease: LeaseKeeper;
  readonly identity: Identity;
  readonly nodeState: NodeState;
  readonly settings: () => Settings;
  readonly snapshot: () => Snapshot;
  /** False: this node is not healthy enough to lead (rule F2). */
  readonly healthy: () => boolean;
  /** This standby has found the leader sick. */
  readonly suspectsLeader?: () => boolean;
  readonly hint: (why: string) => void;
  readonly log: Log;
}

/** The HTTP response to a refused failsafe request. */
export interface Refusal {
  readonly status: number;
  readonly text: string;
}

export class Failsafe {
  readonly #options: FailsafeOptions;
  readonly #rounds: FailsafeRounds;
  /** Tracks every `/failsafe` list that this member writes. */
  readonly list: FailsafeList;
  #promises: FailsafePromises | null = null;

  constructor(options: FailsafeOptions) {
    const { clock, peers, lease, identity, settings, snapshot, healthy, log } = options;
    this.#options = options;
    this.list = new FailsafeList(clock);
    this.#rounds = new FailsafeRounds({
      clock,
      peers,
      lease,
      ...identity,
      // A reload can change it.
      get apiUrl() {
        return identity.apiUrl;
      },
      situation: () => {
        const { failsafeMode, paused, ttlMs, failsafeTimeoutMs } = settings();
        const now = snapshot();
        // No promise restarts a primary that was stopped at its deadline, but each would delay the election by one ttl.
        const isInTime = clock.now() < (lease.facts().deadline ?? 0);
        return {
          allowed: failsafeMode && !paused && isInTime && healthy(),
          ttlMs,
          timeoutMs: Math.min(failsafeTimeoutMs, ttlMs / 4),
          list: this.list.membersToAsk(now.cluster?.failsafe ?? null),
          slots: publishedSlots(now),
        };
      },
      log,
    });
  }

  /** Restores the previous run's failsafe promise. The node state must have been loaded. */
  load(): void {
    const { clock, nodeState, hint } = this.#options;
    const { boot, node } = nodeState;
    const save = nodeState.recordFailsafePromise.bind(nodeState);
    this.#promises ??= new FailsafePromises({ clock, boot, save, onChange: hint }, node.promise);
  }

  /** This member's failsafe promise; null if none is in force. */
  get standing(): FailsafePromise | null {
    return this.#promises?.standing ?? null;
  }

  /** This member leads in failsafe mode, or has agreed that another member does. */
  get active(): boolean {
    return this.#rounds.active || this.standing !== null;
  }

  /** This member is running failsafe rounds, whether or not they succeed. */
  get asks(): boolean {
    return this.#rounds.asks;
  }

  /** While this member leads in failsafe mode: the LSNs of cascading members, by slot name. */
  get cascadePositions(): Readonly<Record<string, number>> | undefined {
    if (!this.#rounds.active) return undefined;
    const slots = (this.#options.snapshot().cluster?.members ?? [])
      .filter(
        ({ tags, replicationState }) => tags.replicatefrom && replicationState === 'streaming',
      )
      .map(({ name }) => slotName(name));
    return Object.fromEntries(slots.map((slot) => [slot, this.#rounds.positions[slot] ?? 0]));
  }

  /**
   * A renewal of the leader's lease has failed. A promise rules out a takeover for one ttl, so a short outage, such as an
   * election in etcd, asks for none. The next failure is reported within a quarter of the ttl, which is early enough.
   */
  missed(): void {
    const { clock, lease, settings } = this.#options;
    const { failsafeMode, ttlMs } = settings();
    const leftMs = (lease.facts().deadline ?? 0) - clock.now();
    if (failsafeMode && leftMs <= (2 / 3) * ttlMs) this.#rounds.missed();
  }

  /** The leadership was proven again or has ended. */
  settled(): void {
    this.#rounds.stopRounds();
  }

  /**
   * Handles another leader's failsafe request. Null means agreement: this member stays out of the leader race
   * for as long as that leader may rely on it.
   * @throws if the promise cannot be saved
   */
  async agree(request: FailsafeRequest): Promise<Refusal | null> {
    const { lease, settings, snapshot } = this.#options;
    if (!settings().failsafeMode) return { status: 502, text: 'Failsafe mode is disabled.' };
    if (this.#promises === null) return { status: 503, text: 'this member is still starting' };
    // Refuse instead of promising less time than the leader relies on.
    const longest = longestPromiseMs(settings().ttlMs);
    if ((request.ttlMs ?? 0) > longest)
      return {
        status: 500,
        text: `ttl of ${request.ttlMs} ms exceeds the failsafe limit of ${longest} ms`,
      };
    const { postgres, cluster, clusterReadAt, now } = snapshot();
    const fresh = clusterReadAt !== null && now - clusterReadAt < settings().ttlMs;
    const leader = fresh ? (cluster?.leader?.name ?? null) : null;
    if (leader !== null && leader !== request.leader)
      return { status: 500, text: `${leader} holds the leader key` };
    // Without a newer leader from etcd, an existing promise to another leader still binds this member.
    const promised = leader === null ? this.standing : null;
    if (promised !== null && promised.leader !== request.leader)
      return { status: 500, text: `${promised.leader} remains the leader in failsafe mode` };
    const primary = postgres?.sql.known === true && !postgres.sql.value.inRecovery;
    if (primary || lease.facts().holdsLeaderKey || lease.campaigning)
      return { status: 500, text: 'Running as a leader' };
    // The promise would rule out the takeover that this fault calls for.
    if (this.#options.suspectsLeader?.())
      return { status: 500, text: `${request.leader} has a sick network or is starved` };
    await this.#promises.give(request, settings().ttlMs);
    return null;
  }

  async end(): Promise<void> {
    this.#promises?.stop();
    await this.#rounds.end();
  }
}
