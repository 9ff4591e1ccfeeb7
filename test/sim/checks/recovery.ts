/**
 * When all is well after the last disturbance: one primary that takes writes, everybody else streaming from where they
 * should, and what operators asked for in force. A cluster that merely looks right may have given up on any of it.
 */
import { parseRequirement } from '../../../src/core/sync/quorum.ts';
import { isPrimary } from '../clients.ts';
import type { SimNode } from '../node.ts';
import type { SlotChecks } from '../slots/checks.ts';
import type { StoreTruth } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';
import { sourceOf } from './tags.ts';
import type { Watched } from './watched.ts';

/** Clients write several times a second, and a standby may take 300 ms to confirm, ms. */
const ANSWERED_MS = 2000;

export class Wellness {
  readonly #options: Omit<Watched, 'violate'>;
  readonly #slots: SlotChecks | undefined;

  constructor(options: Omit<Watched, 'violate'>, slots?: SlotChecks) {
    this.#slots = slots;
    this.#options = options;
  }

  /** What is not well, empty when all is. */
  degradations(): string {
    const { nodes, truth } = this.#options;
    const leader = nodes.find(({ name }) => name === truth.leader);
    if (leader === undefined) return 'nobody leads';
    if (!isPrimary(leader) && !this.#waitsByDesign(leader))
      return `${leader.name} leads, but is not a primary`;
    if (!leader.server.accepts) return `${leader.name} leads, and takes no connections`;
    if (leader.disk.hangs !== null) return `${leader.name} leads, and its disk hangs`;
    const lame = nodes.flatMap((node) => {
      if (node === leader) return [];
      const { server, name, daemonRuns } = node;
      if (!daemonRuns) return [`no daemon on ${name}`];
      if (server.state !== 'standby') return [`${name} is ${server.state}`];
      if (server.replay.paused) return [`${name} does not replay`];
      return notStreaming(node, this.#sourceOf(node, leader), leader);
    });
    lame.push(...this.#unrepaired());
    lame.push(...(this.#slots?.degradations() ?? []));
    if (lame.length > 0) return lame.join(', ');
    if (this.#waitsByDesign(leader)) return this.#unconfirmed(leader).join(', ');
    return [...this.#unconfirmed(leader), ...this.#unanswered(leader), ...this.#unsaid()].join(
      ', ',
    );
  }

  /** A damaged member stays as it is while strict mode needs it, or while tags leave it no successor. */
  #unrepaired(): readonly string[] {
    const { nodes, truth } = this.#options;
    const mayStay =
      truth.config.synchronous_mode_strict === true ||
      nodes.some(
        ({ tags }) => neverLeads({ tags }) || tags.nosync || tags.nostream || tags.replicatefrom,
      );
    return nodes
      .filter(({ disk }) => disk.controlDamaged || (disk.damage !== null && !mayStay))
      .map(({ name }) => `${name} has damaged data`);
  }

  #sourceOf(node: SimNode, leader: SimNode): SimNode | null {
    return this.#stays(node, leader) ? leader : sourceOf(node, leader, this.#options.nodes);
  }

  /** In strict mode whom `/sync` names streams from the leader, unless another's tags put that one there to confirm. */
  #stays(node: SimNode, leader: SimNode): boolean {
    const { nodes, truth } = this.#options;
    const { synchronous_mode: mode = 'off', synchronous_mode_strict: strict } = truth.config;
    if (mode === 'off' || strict !== true) return false;
    const willing = nodes.filter((one) => one !== leader && !one.tags.nosync && !one.tags.nostream);
    const relieved = willing.some(
      ({ tags }) => (tags.replicatefrom ?? leader.name) === leader.name,
    );
    const named = ownPromise(truth, leader)?.standbys.includes(node.name) === true;
    return named && willing.includes(node) && !relieved;
  }

  /** As many standbys confirm each commit as were asked for, and may lead for that. */
  #unconfirmed(leader: SimNode): readonly string[] {
    const { nodes, truth } = this.#options;
    const { synchronous_mode: mode = 'off', synchronous_node_count: count = 1 } = truth.config;
    const { names } = leader.server.commits;
    if (mode === 'off')
      return names === '' ? [] : [`${leader.name} waits for ${names} in asynchronous mode`];
    const able = nodes.filter((node) => mayConfirm(node, leader, nodes));
    const least = Math.min(Number(count), able.length);
    const asked = parseRequirement(names)?.count ?? 0;
    if (asked < least) return [`${leader.name} waits for ${asked} standbys ("${names}")`];
    const { standbys, quorum } = ownPromise(truth, leader) ?? { standbys: [], quorum: 0 };
    return standbys.length - quorum >= least
      ? []
      : [`of ${standbys.join(', ') || 'nobody'} in /sync ${quorum} may lack a commit`];
  }

  /** Strict mode without a standby that could confirm commits. The client gate then stays closed. */
  #waitsByDesign(leader: SimNode): boolean {
    const { nodes, truth } = this.#options;
    const { synchronous_mode: mode = 'off', synchronous_mode_strict: strict } = truth.config;
    return (
      mode !== 'off' &&
      strict === true &&
      !nodes.some((node) => mayConfirm(node, leader, nodes) || this.#stays(node, leader))
    );
  }

  #unanswered(leader: SimNode): readonly string[] {
    const silentMs = this.#options.world.scheduler.now - leader.server.commits.acknowledgedAt;
    return silentMs <= ANSWERED_MS ? [] : [`${leader.name} answers no client`];
  }

  /** The next race holds members against the position in `/status`. */
  #unsaid(): readonly string[] {
    const { truth, world } = this.#options;
    const agoMs = world.scheduler.now - truth.statusAt;
    const allowedMs = 2000 * Number(truth.config.loop_wait ?? 10);
    return agoMs <= allowedMs ? [] : [`/status is ${Math.round(agoMs)} ms old`];
  }
}

/** Where a backup brought the leader's own back, it need not write it again. */
function ownPromise({ sync, backupSync }: StoreTruth, { name }: SimNode): StoreTruth['sync'] {
  return [sync, backupSync].find((one) => one?.leader === name) ?? null;
}

/** Whoever streams from another standby confirms nothing to the leader. */
function mayConfirm(node: SimNode, leader: SimNode, nodes: readonly SimNode[]): boolean {
  const { nosync, nostream } = node.tags;
  if (node === leader || nosync === true || nostream === true) return false;
  return sourceOf(node, leader, nodes) === leader;
}

/** Empty when it has what it should; `from` is null for a member that streams from nobody. */
function notStreaming(
  { name, server: { replication }, disk }: SimNode,
  from: SimNode | null,
  leader: SimNode,
): readonly string[] {
  const { head, end, timeline } = disk.wal;
  if (from === null) {
    const shared = head === null || leader.disk.wal.holds(head);
    return shared ? [] : [`${name} has diverged from ${leader.name}`];
  }
  if (replication.source === from.server && replication.streaming) return [];
  const theirs = from.disk.wal;
  return [
    `${name} (at ${end} of timeline ${timeline}, following ${disk.upstream}) does not stream from ${from.name} (at ${theirs.end} of timeline ${theirs.timeline})`,
  ];
}
