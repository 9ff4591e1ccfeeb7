/**
 * What Patroni does to its PostgreSQL. Unlike Tenure it has no mark of unfinished work,
 * makes no slot of its own on the leader, and leaves histories in pg_wal as they are.
 */
import type { Clock } from '../../../src/base/clock.ts';
import type { Upstream, UpstreamFacts } from '../../../src/core/model/model.ts';
import { slotName } from '../../../src/core/model/names.ts';
import { PORT } from '../postgres/facts.ts';
import { changeSlots } from '../postgres/recycling.ts';
import { askServer } from '../postgres/remote-queries.ts';
import { cloneDirectory, rewindDirectory, type Tools } from '../postgres/tools.ts';
import { SHUTDOWN_RECORD } from '../postgres/wal.ts';
import type { DaemonProcess } from '../process.ts';
import type { Random } from '../random.ts';
import type { Machine, World } from '../world.ts';
import type { View } from './view.ts';

/** From look to look at a server that starts, stops or is promoted, ms. */
const LOOK_MS = 100;
const ASK_MS = 3000;
const NEVER = new AbortController().signal;

export function upstreamOf(name: string): Upstream {
  return { name, host: name, port: PORT };
}

export class PatroniHands {
  readonly #tools: Tools;

  constructor(world: World, machine: Machine, process: DaemonProcess, clock: Clock) {
    const asking = { world, process, clock, name: machine.name };
    this.#tools = {
      world,
      machine,
      process,
      clock,
      chance: world.random(`patroni ${machine.name}`),
      ask: (upstream, timeoutMs, how) => askServer(asking, upstream, timeoutMs, how),
    };
  }

  get #chance(): Random {
    return this.#tools.chance;
  }

  /** Until it is up, or has ended. Of a standby `upstream` is whom it follows. */
  async start(as: 'primary' | 'standby', upstream: string | null): Promise<void> {
    const { machine, clock } = this.#tools;
    const { disk, server } = machine;
    if (server.alive) return;
    server.endOrphans();
    await clock.wait(this.#chance.between(5, 30));
    disk.standbySignal = as === 'standby';
    disk.upstream = as === 'standby' ? upstream : null;
    disk.conf = "synchronous_standby_names = ''\n";
    server.start(as, this.#chance.between(50, 500));
    while (server.state === 'starting') await clock.wait(LOOK_MS);
  }

  /** Until it has ended. `shutDown` is told once, when pg_control says so. */
  async stop(mode: 'fast' | 'immediate', shutDown: () => Promise<void> = async () => undefined) {
    const { machine, clock } = this.#tools;
    const { server } = machine;
    const { generation } = server;
    server.signalStop(mode);
    let told = false;
    while (server.alive && server.generation === generation) {
      await clock.wait(LOOK_MS);
      if (server.shutDown && !told) {
        told = true;
        await shutDown();
      }
    }
    if (!told && mode === 'fast' && machine.disk.control.state === 'shut down') await shutDown();
  }

  async promote(): Promise<boolean> {
    const { machine, clock } = this.#tools;
    const { server } = machine;
    server.promote();
    while (server.inRecovery) await clock.wait(LOOK_MS);
    return server.serves;
  }

  async checkpoint(): Promise<void> {
    const { machine, clock } = this.#tools;
    await clock.wait(this.#chance.between(50, 500));
    machine.server.checkpoint();
  }

  /** primary_conninfo is written and reloaded. */
  follow(upstream: string | null): void {
    const { disk, server } = this.#tools.machine;
    if (disk.upstream === upstream) return;
    disk.upstream = upstream;
    server.whenItHears(() => server.replication.reload());
  }

  /** Whether the server must be rewound before it can follow. Null if the leader does not answer. */
  async needsRewind(leader: string): Promise<boolean | null> {
    const facts = await this.ask(leader);
    if (facts === null || facts.inRecovery) return null;
    const { wal, control } = this.#tools.machine.disk;
    const { server } = this.#tools.machine;
    server.replication.advance();
    const { timeline, end } = wal;
    if (timeline > facts.timeline) return true;
    if (timeline === facts.timeline) return false;
    const left = facts.history.find((entry) => entry.timeline === timeline);
    if (left === undefined) return true;
    const standby = server.inRecovery || control.minRecoveryEndLsn > 0;
    if (standby) return end > left.switchLsn;
    // A primary that was shut down in order may have been left right after its last record.
    return control.checkpointLsn >= left.switchLsn || end !== left.switchLsn;
  }

  async ask(member: string): Promise<UpstreamFacts | null> {
    return await this.#tools.ask(upstreamOf(member), ASK_MS).catch(() => null);
  }

  /** After a crash: `postgres --single`, so that there is an end that can be compared. */
  async recoverAlone(): Promise<void> {
    const { machine, clock } = this.#tools;
    const { control, wal } = machine.disk;
    machine.disk.standbySignal = false;
    await clock.wait(this.#chance.between(100, 800));
    control.state = 'shut down';
    control.timeline = wal.timeline;
    control.checkpointLsn = wal.end;
    control.minRecoveryEndLsn = 0;
    control.minRecoveryEndTimeline = 0;
    wal.append(wal.timeline, SHUTDOWN_RECORD, null, this.#tools.world.scheduler.now);
  }

  async rewind(leader: string): Promise<boolean> {
    return await rewindDirectory(this.#tools, upstreamOf(leader), () => undefined).then(
      () => true,
      () => false,
    );
  }

  async clone(leader: string): Promise<boolean> {
    return await cloneDirectory(this.#tools, upstreamOf(leader), () => undefined, NEVER).then(
      () => true,
      () => false,
    );
  }

  /** Keeps a slot for every member that is present or may return, and advances it with the leader's. */
  slots({ members, slots, retainSlots }: View, paused: boolean): void {
    const { machine } = this.#tools;
    if (machine.server.state !== 'standby' && !machine.server.serves) return;
    const others = members.filter(({ name, leaseId }) => name !== machine.name && leaseId !== null);
    const wanted = new Set([...others.map(({ name }) => slotName(name)), ...retainSlots]);
    wanted.delete(slotName(machine.name));
    const present = [...machine.disk.slots.keys()];
    changeSlots(machine, {
      create: [...wanted].filter((name) => !present.includes(name)),
      drop: paused ? [] : present.filter((name) => !wanted.has(name)),
      advance: machine.server.inRecovery ? slots : {},
    });
  }
}
