/**
 * Servers and disks that hang, and how long a leader may keep its place with one (docs/design/guarantees.md).
 * Some last until the agent has done something about it:
 * a leader that never does is not well in the end.
 */
import type { SimNode } from '../node.ts';
import type { Timing } from '../schedule.ts';
import type { StoreTruth } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';
import type { World } from '../world.ts';

export type HangKind = 'server' | 'postmaster' | 'disk';

/** From look to look while anything hangs, ms. */
const LOOK_MS = 250;
/** Shortest silence that counts (core/memory/unresponsive.ts), ms. */
const LEAST_SILENCE_MS = 10_000;
/** Looks that hear nothing, the last of which may just have begun; and the time of the act itself, ms. */
const LOOKS_MS = 2 * 2300 + 500;
const SLACK_MS = 2000;
/** For a change of the configuration that was begun on the disk before the first look without an answer, ms. */
const CHANGE_MS: Readonly<Record<HangKind, number>> = { server: 0, postmaster: 0, disk: 5000 };
/** Until the next knock, or the next write to the disk, that can find it out, ms. */
const NOTICE_MS: Readonly<Record<HangKind, number>> = { server: 0, postmaster: 4000, disk: 5000 };

interface Hang {
  readonly node: SimNode;
  readonly kind: HangKind;
  /** The daemon that had heard the server before, and which server that was; null: it had no time to. */
  readonly daemon: SimNode['daemon'];
  readonly generation: number;
  /** Not before the agent has done something, if it is its turn. */
  readonly forGood: boolean;
  readonly end: () => void;
  /** Its fault is over. */
  over: boolean;
  /** Since when nothing excuses a leader that keeps its place, virtual ms; null: something does. */
  since: number | null;
}

export interface HangsOptions {
  readonly world: World;
  readonly nodes: readonly SimNode[];
  readonly truth: StoreTruth;
  readonly timing: Timing;
  readonly synchronous: boolean;
  /** `tenure.hang_timeout` is set, to {@link LEAST_SILENCE_MS}. */
  readonly hangTimeout?: boolean;
  /** Nothing else is disturbed, nor has been for a while. */
  readonly calm: () => boolean;
  readonly disturbed: (name: string) => void;
  readonly violate: (kind: string, text: string) => void;
}

export class Hangs {
  readonly #options: HangsOptions;
  readonly #hangs = new Set<Hang>();
  #looking = false;

  constructor(options: HangsOptions) {
    this.#options = options;
  }

  /** The returned function is the end of the fault. */
  begin(node: SimNode, kind: HangKind, lasting: boolean, writesOnly: boolean): () => void {
    const { server, disk } = node;
    if (!node.up || server.deaf || disk.hangs !== null) return () => undefined;
    if (kind !== 'disk' && !server.alive) return () => undefined;
    server.replication.advance();
    if (kind === 'server') server.hang();
    else if (kind === 'postmaster') server.postmasterStopped = true;
    else disk.hangs = writesOnly ? 'writes' : 'all';
    const { generation } = server;
    const end = (): void => {
      if (kind === 'disk') {
        disk.hangs = null;
        disk.hungUntil = this.#options.world.scheduler.now;
        server.diskGoesOn();
      } else if (server.generation !== generation) return;
      else if (kind === 'server') server.goOn();
      else server.postmasterGoesOn();
    };
    const daemon = this.#hasHeard(node) ? node.daemon : null;
    const forGood = lasting && this.#leads(node);
    const hang: Hang = {
      ...{ node, kind, daemon, generation, forGood, end },
      over: false,
      since: null,
    };
    this.#hangs.add(hang);
    if (!this.#looking) this.#look();
    return () => {
      hang.over = true;
      if (!forGood || !this.#agentsTurn(hang)) this.#end(hang);
    };
  }

  /** Only what an agent has to do something about goes on. */
  quiet(): void {
    for (const hang of this.#hangs) if (!this.#agentsTurn(hang)) this.#end(hang);
  }

  #look(): void {
    const { scheduler } = this.#options.world;
    this.#looking = true;
    scheduler.after(LOOK_MS, () => {
      for (const hang of this.#hangs) this.#lookAt(hang, scheduler.now);
      this.#looking = false;
      if (this.#hangs.size > 0) this.#look();
    });
  }

  #lookAt(hang: Hang, now: number): void {
    const { node, kind } = hang;
    // Another fault has stopped it as well, and let it go on at its own end; or it is another server.
    if (kind !== 'disk' && (node.server.generation !== hang.generation || !node.server.deaf)) {
      this.#hangs.delete(hang);
      return;
    }
    const turn = this.#agentsTurn(hang);
    if (hang.over && !turn) {
      this.#end(hang);
      return;
    }
    const excused = !turn || !this.#options.calm() || node.daemon?.policy.settings.paused === true;
    hang.since = excused ? null : (hang.since ?? now);
    if (hang.since === null || now - hang.since <= this.#bound(hang)) return;
    const seconds = Math.round((now - hang.since) / 1000);
    this.#options.violate(
      'hung leader',
      `${node.name} still leads, ${seconds} s after its ${kind} began to hang`,
    );
    hang.since = null;
  }

  #bound({ kind }: Hang): number {
    const { ttl, loop_wait } = this.#options.timing;
    const silence = Math.max(this.#options.hangTimeout ? 0 : ttl * 1000, LEAST_SILENCE_MS);
    return silence + loop_wait * 1000 + LOOKS_MS + NOTICE_MS[kind] + CHANGE_MS[kind] + SLACK_MS;
  }

  /** Nobody but the agent, which knew the server before and is not busy with it, ends this. */
  #agentsTurn({ node, daemon, generation }: Hang): boolean {
    if (daemon === null || node.daemon !== daemon) return false;
    if (node.server.generation !== generation) return false;
    if (!daemon.process.runs || !this.#leads(node) || node.server.stopping !== null) return false;
    const { job } = daemon.runtime.status.snapshot();
    if (job !== null && job.outcome === null) return false;
    return node.disk.hangs === null || this.#another(node);
  }

  /**
   * A daemon cannot know that a hung server ever answered if it started later, or was frozen all along. See
   * test/sim/found/hang-beside-a-stopped-daemon.json.
   */
  #hasHeard({ daemon, server, thawedAt }: SimNode): boolean {
    if (daemon === null) return false;
    const { world, timing } = this.#options;
    const { startedAt, resumedAt, stoppedAt, runs } = daemon.process;
    const latest = Math.max(startedAt, resumedAt, thawedAt, server.startedAt);
    return (runs ? world.scheduler.now : stoppedAt) - latest > 2000 * timing.loop_wait;
  }

  #leads(node: SimNode): boolean {
    return this.#options.truth.leader === node.name && node.server.serves && !node.frozen;
  }

  /** Another member can lead, by what it has published for a while: only then a disk is given up. */
  #another(leader: SimNode): boolean {
    const { nodes, truth, timing, world, synchronous } = this.#options;
    const settled = world.scheduler.now - 2000 * timing.loop_wait;
    const ready = ({ name, up, frozen, daemon, server, disk }: SimNode): boolean =>
      up &&
      disk.hangs === null &&
      !disk.full &&
      !frozen &&
      daemon?.process.runs === true &&
      daemon.process.startedAt < settled &&
      truth.isMember(name) &&
      server.state === 'standby' &&
      !server.deaf &&
      server.since < settled;
    const others = nodes.filter((node) => node !== leader);
    const heirs = others.filter((node) => !neverLeads(node));
    if (!synchronous) return heirs.some(ready);
    const { sync } = truth;
    if (sync === null || sync.leader !== leader.name) return false;
    if (heirs.filter(({ name }) => sync.standbys.includes(name)).length <= sync.quorum)
      return false;
    return others.every((node) => !sync.standbys.includes(node.name) || ready(node));
  }

  #end(hang: Hang): void {
    const { world, disturbed } = this.#options;
    if (!this.#hangs.delete(hang)) return;
    const { node, kind } = hang;
    world.scheduler.entered = true;
    disturbed(node.name);
    world.witness.note('FAULT', `the ${kind} of ${node.name} does not hang any more`);
    hang.end();
  }
}
