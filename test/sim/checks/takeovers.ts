/**
 * Rule S13. A deposed primary may run beside its successor until its lease ends. Whether fenced or
 * not, it must acknowledge no commit that the successor lacked when it took the leader key.
 */
import type { SimNode } from '../node.ts';
import type { WalRecord } from '../postgres/wal.ts';
import type { Machine } from '../world.ts';
import type { Watched } from './watched.ts';

/** Longer than a vote and its transaction can be delayed by etcd, ms. */
const UNDISTURBED_MS = 30_000;

export class Takeovers {
  count = 0;
  readonly #watched: Watched;
  readonly #enabled: boolean;
  /** By the name of the deposed leader: its timeline, and where the winner's WAL ended. */
  readonly #deposed = new Map<string, { readonly timeline: number; readonly end: number }>();

  constructor(watched: Watched, enabled: boolean) {
    this.#enabled = enabled;
    this.#watched = watched;
  }

  /** Called before `truth.leader` changes. */
  elected(name: string): void {
    const { nodes, truth, violate } = this.#watched;
    this.#deposed.delete(name);
    const old = nodes.find((node) => node.name === truth.leader);
    const winner = nodes.find((node) => node.name === name);
    if (old === undefined || winner === undefined) return;
    this.count += 1;
    // Without the setting nothing is excused.
    if (!this.#enabled) return;
    this.#deposed.set(old.name, { timeline: old.disk.wal.timeline, end: winner.disk.wal.end });
    // A winner outside /sync goes by the votes of those in it, without whom the primary cannot commit.
    const listed = nodes.filter((node) => truth.sync?.standbys.includes(node.name));
    const voters = listed.includes(winner) ? [winner] : [winner, ...listed];
    if (voters.every((voter) => this.#wasReachable(old, voter)))
      violate('needless takeover', `${name} deposed ${old.name}, whose daemon it could reach`);
  }

  isDeposed({ name, disk }: Machine): boolean {
    return this.#deposed.size > 0 && this.#deposed.get(name)?.timeline === disk.wal.timeline;
  }

  acknowledged(machine: Machine, { end, write }: WalRecord): void {
    if (this.isDeposed(machine) && end > (this.#deposed.get(machine.name)?.end ?? 0))
      this.#watched.violate(
        'deposed commit',
        `${machine.name} acknowledges write ${write} after a takeover`,
      );
  }

  /** In a schedule with a sickness, sickness.ts judges the moves. */
  #wasReachable({ name, daemon, server }: SimNode, winner: SimNode): boolean {
    const { network, scheduler } = this.#watched.world;
    if (daemon?.process.runs !== true || server.pace.watched) return false;
    // A winner that was stopped after its decision acts on what it knew before.
    const { stoppedAt = 0, resumedAt = 0 } = winner.daemon?.process ?? {};
    const decidedAt = scheduler.now - resumedAt < UNDISTURBED_MS ? stoppedAt : scheduler.now;
    const changedAt = Math.max(
      daemon.process.startedAt,
      daemon.process.resumedAt,
      network.changedAt(name, winner.name),
    );
    return network.connected(name, winner.name) && decidedAt - changedAt > UNDISTURBED_MS;
  }
}
