/**
 * The agent's hands on the simulated PostgreSQL: the same interface as the real ones, with the same
 * order of effects on disk. All waiting is on the daemon's own clock, so that work dies with it.
 */

import type { Clock } from '../../../src/base/clock.ts';
import type { Activity } from '../../../src/core/model/activity.ts';
import type { PostgresFacts, Upstream, UpstreamFacts } from '../../../src/core/model/model.ts';
import { CHANGE_MS, SerialQueue } from '../../../src/postgres/conf/queue.ts';
import {
  type BootstrapOutcome,
  type HintListener,
  type Postgres,
  PostgresError,
  type Progress,
  type ServerSettings,
  type UpstreamQueryOptions,
} from '../../../src/postgres/postgres.ts';
import { SynchronousNames } from '../../../src/postgres/replication/standby-names.ts';
import type { DaemonProcess } from '../process.ts';
import type { Random } from '../random.ts';
import { stillAfter } from '../waiting.ts';
import type { Machine, World } from '../world.ts';
import { abandoned } from './disk.ts';
import { senderOf } from './facts.ts';
import { watchLogins } from './logins.ts';
import { watchPace } from './pace.ts';
import { ASK_MS, SimLooker } from './probe.ts';
import { promote } from './promotion.ts';
import { changeSlots } from './recycling.ts';
import { askServer } from './remote-queries.ts';
import { removePassed, removeStrangers, removeStubs } from './stubs.ts';
import { cloneDirectory, initialise, rewindDirectory, type Tools } from './tools.ts';

const [LOOK_MS, LEFTOVERS_MS, SLOT_MS] = [20, 5000, 1000];

export class SimPostgres implements Postgres {
  readonly #world: World;
  readonly #machine: Machine;
  readonly #process: DaemonProcess;
  readonly #clock: Clock;
  readonly #chance: Random;
  /** The server that this daemon has suspended or adopted. */
  readonly #suspended = { generation: -1 };
  readonly #looker: SimLooker;
  readonly #pace: ReturnType<typeof watchPace>;
  readonly #withLogins: ReturnType<typeof watchLogins>;
  readonly #listeners: HintListener[] = [];
  readonly #queue: SerialQueue;
  #working = false;
  #tidied = false;

  readonly #names = new SynchronousNames();
  #settings: ServerSettings;

  constructor(
    world: World,
    machine: Machine,
    process: DaemonProcess,
    clock: Clock,
    settings: ServerSettings,
  ) {
    this.#settings = settings;
    this.#world = world;
    this.#machine = machine;
    this.#process = process;
    this.#clock = clock;
    this.#queue = new SerialQueue(clock);
    this.#chance = world.random(`hands ${machine.name}`);
    this.#looker = new SimLooker(machine, clock, this.#chance);
    const wake = (why: string): void => {
      for (const listener of this.#listeners) listener(why);
    };
    this.#withLogins = watchLogins(machine, clock, wake);
    this.#pace = watchPace(machine, clock, wake);
    machine.server.onEnd = (why) => {
      world.scheduler.after(this.#chance.between(1, 5), () =>
        process.deliver(() => {
          for (const listener of this.#listeners) listener(why, 'session-end');
        }),
      );
    };
  }

  /** This daemon has seen its server as a primary. */
  get sawPrimary(): boolean {
    return this.#looker.sawPrimary;
  }

  get suspension() {
    const { server } = this.#machine;
    const own = this.#suspended;
    return {
      get active() {
        return server.suspended && own.generation === server.generation;
      },
      begin() {
        server.suspend();
        own.generation = server.generation;
      },
      adopt() {
        if (server.suspended) this.begin();
      },
      end: () => server.resume(),
    };
  }

  async observe({ searchWalEnd }: { readonly searchWalEnd: boolean }): Promise<PostgresFacts> {
    this.#tidy();
    const facts = await this.#looker.look({ searchWalEnd, working: this.#working });
    return { ...this.#withLogins(facts), ...this.#pace() };
  }

  pace(): PostgresFacts['pace'] {
    return this.#pace().pace;
  }

  commitsWereHeld(): boolean {
    return this.#machine.server.commits.held.wereHeld(this.#world.scheduler.now);
  }

  async activity(): Promise<Activity | null> {
    const facts = await this.#looker.look({ searchWalEnd: false, working: this.#working });
    const { sql, silent, dataDirectory, diskPendingSince } = facts;
    if (!sql.known || sql.value.inRecovery || silent !== undefined) return null;
    if (dataDirectory.kind !== 'cluster') return null;
    return { ...sql.value, ...(diskPendingSince !== undefined && { diskPendingSince }) };
  }

  async askUpstream(
    upstream: Upstream,
    timeoutMs: number,
    { walAt, walEnd }: UpstreamQueryOptions = {},
  ): Promise<UpstreamFacts> {
    return this.#tools().ask(upstream, timeoutMs, { walAt, walEnd });
  }

  /** The real one has two questions on one connection: its own slot is there before a standby asks for it. */
  async #makeSlot(upstream: Upstream): Promise<UpstreamFacts | null> {
    if (upstream.host === '') return null;
    return await this.#tools()
      .ask(upstream, SLOT_MS, { createsSlot: upstream.remote === undefined })
      .catch(() => null);
  }

  onHint(listener: HintListener): void {
    this.#listeners.push(listener);
  }

  async configure(settings: ServerSettings): Promise<void> {
    this.#settings = settings;
    await this.#clock.wait(1);
    await this.#queue.take('new settings', CHANGE_MS, async () => {
      await this.#looker.written();
      if (this.#machine.disk.kind === 'cluster' && this.#write()) this.#reload();
    });
  }

  /** Writes postgresql.conf. False: it is as it was. */
  #write(): boolean {
    const { disk, server } = this.#machine;
    const role = disk.standbySignal && server.state !== 'primary' ? 'standby' : 'primary';
    const { synchronous_standby_names: names = '' } = this.#names.parameters(
      this.#settings,
      role,
      disk.conf === '' ? null : disk.conf,
    );
    const before = disk.conf;
    disk.conf = `synchronous_standby_names = '${names}'\n`;
    return disk.conf !== before;
  }

  /** SIGHUP; every process has read the file a little later, whatever becomes of the daemon. */
  #reload(): void {
    const { server, disk } = this.#machine;
    const { generation } = server;
    this.#machine.later(this.#chance.between(1, 20), () => {
      if (server.generation !== generation) return;
      server.whenItHears(() => server.commits.reload(disk.synchronousNames));
    });
  }

  async bootstrap(progress: Progress, signal: AbortSignal): Promise<BootstrapOutcome> {
    this.#tidy();
    return this.#work(() => initialise(this.#tools(), progress, signal));
  }

  async start(
    as: 'primary' | 'standby',
    upstream: Upstream | null,
    timeoutMs: number,
    progress: Progress,
    signal: AbortSignal,
    door = false,
  ): Promise<void> {
    this.#refuseUnfinished();
    const { server, disk } = this.#machine;
    const deadline = this.#clock.now() + timeoutMs;
    if (server.alive) throw new PostgresError('PostgreSQL is already running');
    if (disk.kind === 'empty') throw new PostgresError('there is no data directory');
    progress('ending processes without a postmaster');
    await this.killOrphans(LEFTOVERS_MS);
    await this.#clock.wait(this.#chance.between(2, 20));
    await this.#queue.next(() => this.#looker.written());
    if (as === 'standby') {
      disk.standbySignal = true;
      disk.upstream = upstream?.host || null;
      removeStubs(disk);
      const facts = upstream === null ? null : await this.#makeSlot(upstream);
      if (facts === null || (facts.inRecovery && !this.#settings.standbyLeader)) removePassed(disk);
      else {
        const ancestors = facts.history.map(({ timeline }) => timeline);
        removeStrangers(disk, [facts.timeline, ...ancestors]);
      }
      this.#names.startsAsStandby();
    } else disk.standbySignal = false;
    this.#write();
    this.#world.trap('permitted', this.#machine);
    await this.#clock.wait(this.#chance.between(2, 8));
    if (signal.aborted) throw new PostgresError('the start was cancelled');
    if (server.alive) throw new PostgresError('PostgreSQL is already running');
    const slow = this.#chance.chance(0.1);
    server.start(as, slow ? this.#chance.between(1000, 8000) : this.#chance.between(50, 500));
    server.doorShut = door;
    const { generation } = server;
    const starting = (): boolean => server.generation === generation && server.state === 'starting';
    const goesOn = (): boolean => starting() && !signal.aborted;
    if (await stillAfter(this.#clock, LOOK_MS, deadline - this.#clock.now(), goesOn))
      throw new PostgresError('it is not up in time');
    if (starting()) {
      server.kill();
      throw new PostgresError('the start was cancelled');
    }
    if (server.generation !== generation)
      throw new PostgresError('PostgreSQL exited during startup');
  }

  /** SIGHUP; in force a little later, whatever becomes of the daemon. */
  async openClientGate(): Promise<void> {
    const { server } = this.#machine;
    await this.#clock.wait(this.#chance.between(1, 5));
    const { generation } = server;
    this.#machine.later(this.#chance.between(1, 20), () => {
      if (server.generation === generation) server.doorShut = false;
    });
  }

  async stop(mode: 'fast' | 'immediate', options: Parameters<Postgres['stop']>[1]): Promise<void> {
    const { server, disk } = this.#machine;
    const deadline = this.#clock.now() + options.timeoutMs;
    await this.#clock.wait(this.#chance.between(0.5, 3));
    if (options.becomeStandby) await this.#markStandby(mode);
    const { generation } = server;
    const primary = server.state === 'primary';
    server.signalStop(mode);
    let told = false;
    const tell = (): void => {
      if (told || mode !== 'fast' || !primary || !server.shutDown) return;
      told = true;
      options.onShutDown?.({ timeline: disk.wal.timeline, lsn: disk.wal.end });
    };
    while (server.alive && server.generation === generation) {
      if (this.#clock.now() >= deadline) {
        if (mode === 'fast') throw new PostgresError('PostgreSQL did not stop in time');
        server.kill();
        break;
      }
      tell();
      await this.#clock.wait(LOOK_MS);
    }
    tell();
    await this.killOrphans(LEFTOVERS_MS);
  }

  /** A fast stop is not begun without it; one that is carried through goes on (S8). */
  async #markStandby(mode: 'fast' | 'immediate'): Promise<void> {
    const { disk } = this.#machine;
    if (disk.hangs === null) disk.standbySignal = true;
    else if (mode === 'fast') {
      await this.#looker.answers('standby.signal', true);
      disk.standbySignal = true;
    }
  }

  async checkpoint(timeoutMs: number): Promise<void> {
    const { server, disk } = this.#machine;
    const { generation } = server;
    const takes = this.#chance.between(20, 300) * server.slowness;
    const until = this.#clock.now() + timeoutMs - takes;
    const hangs = (): boolean => server.deaf || disk.hangs !== null;
    while (hangs() && this.#clock.now() < until) await this.#clock.wait(5 * LOOK_MS);
    await this.#clock.wait(Math.min(takes, timeoutMs));
    if (takes > timeoutMs || hangs()) throw new PostgresError('checkpoint: no answer in time');
    if (!server.alive || server.generation !== generation || server.stopping !== null)
      throw new PostgresError('checkpoint: the connection was lost');
    server.checkpoint();
  }

  async promote(...asked: Parameters<Postgres['promote']>): Promise<number> {
    const [world, machine, clock] = [this.#world, this.#machine, this.#clock];
    return await promote(
      { world, machine, clock, chance: this.#chance, looker: this.#looker },
      ...asked,
    );
  }

  async follow(upstream: Upstream | null): Promise<boolean> {
    const { server, disk } = this.#machine;
    await this.#clock.wait(this.#chance.between(1, 5));
    return await this.#queue.take('following', CHANGE_MS, async () => {
      if (!server.alive) throw new PostgresError('follow: PostgreSQL does not run');
      await this.#looker.written();
      if (disk.upstream === (upstream?.host || null)) {
        server.replication.endFormerReceiver();
        return false;
      }
      if (upstream !== null) await this.#makeSlot(upstream);
      disk.upstream = upstream?.host || null;
      if (this.#write()) this.#reload();
      server.whenItHears(() => server.replication.reload());
      return true;
    });
  }

  async disconnect(): Promise<void> {
    await this.follow(null);
    await this.#looker.answers('disconnecting');
    if (this.#machine.server.replication.source !== null)
      throw new PostgresError('the walreceiver does not exit');
  }

  async terminateConflicts(): Promise<void> {
    const { replay } = this.#machine.server;
    await this.#looker.query('ending conflicts');
    if (replay.blocked) replay.change({ conflict: false });
  }

  async resumeReplay(): Promise<void> {
    await this.#looker.query('resuming replay');
    this.#machine.server.replay.change({ paused: false });
  }

  async clone(from: Upstream, progress: Progress, signal: AbortSignal): Promise<void> {
    this.#tidy();
    await this.#work(() =>
      cloneDirectory(this.#tools(), { ...from, name: from.host }, progress, signal),
    );
  }

  async rewind(from: Upstream, progress: Progress, signal?: AbortSignal): Promise<void> {
    this.#refuseUnfinished();
    await this.#work(() =>
      rewindDirectory(this.#tools(), { ...from, name: from.host }, progress, signal),
    );
  }

  async slots(change: Parameters<Postgres['slots']>[0]): Promise<void> {
    await this.#clock.wait(this.#chance.between(1, 5));
    await this.#looker.answers('slots', true);
    this.#mayFail('slots');
    changeSlots(this.#machine, change);
  }

  async setSynchronousNames(
    names: string | null,
    timeoutMs: number,
  ): ReturnType<Postgres['setSynchronousNames']> {
    const { server, disk } = this.#machine;
    const deadline = this.#clock.now() + timeoutMs;
    await this.#clock.wait(this.#chance.between(1, 5));
    if (!server.alive) throw new PostgresError('synchronous_standby_names: not running');
    this.#mayFail('names');
    await this.#queue.take('the names', CHANGE_MS, async () => {
      this.#names.set(names);
      await this.#looker.written();
      this.#write();
    });
    const wanted = disk.synchronousNames;
    const { generation } = server;
    if (server.commits.names !== wanted) this.#reload();
    if (server.namesTakeMs > 0) await this.#clock.wait(Math.min(server.namesTakeMs, timeoutMs));
    if (server.namesTakeMs > timeoutMs)
      throw new PostgresError(`synchronous_standby_names: no answer in ${timeoutMs} ms`);
    // Looked at on a new connection only.
    while (server.commits.names !== wanted || server.deaf) {
      if (this.#clock.now() >= deadline || server.generation !== generation)
        throw new PostgresError('synchronous_standby_names: not in force in time');
      await this.#clock.wait(LOOK_MS / 2);
    }
    await this.#clock.wait(this.#chance.between(1, 5));
    if (!server.alive || server.generation !== generation || server.stopping !== null)
      throw new PostgresError('synchronous_standby_names: the connection was lost');
    return { names: wanted, flushedLsn: server.inRecovery ? null : disk.wal.end };
  }

  async terminateWalSender(pid: number, startedAt: string): Promise<void> {
    await this.#clock.wait(1);
    await this.#looker.answers('ending a walsender');
    for (const follower of this.#machine.server.followers())
      if (senderOf(follower).pid === pid && senderOf(follower).startedAt === startedAt)
        follower.disconnect();
  }

  async history(timeline: number): ReturnType<Postgres['history']> {
    return this.#looker.history(timeline);
  }

  killEverything(): { readonly signalled: number } {
    return { signalled: this.#machine.server.kill() };
  }

  freezeEverything(): { readonly signalled: number } {
    return { signalled: this.#machine.server.freeze() };
  }

  async markStandby(): Promise<void> {
    const { disk } = this.#machine;
    await this.#clock.wait(disk.hangs === null ? this.#chance.between(0.5, 3) : ASK_MS);
    if (disk.hangs === null) disk.standbySignal = true;
  }

  isStandbyOnDisk = async (): Promise<boolean> => await this.#looker.standsBy();
  signalStop(mode: 'fast' | 'immediate'): void {
    this.#machine.server.signalStop(mode);
  }

  async killOrphans(_timeoutMs: number): Promise<number> {
    const ended = this.#machine.server.endOrphans();
    if (ended > 0) await this.#clock.wait(this.#chance.between(5, 30));
    return ended;
  }

  async close(): Promise<void> {}

  #tools(): Tools {
    const shared = { world: this.#world, process: this.#process, clock: this.#clock };
    const asking = { ...shared, name: this.#machine.name };
    return {
      ...shared,
      machine: this.#machine,
      chance: this.#chance,
      ask: (upstream, timeoutMs, how) => askServer(asking, upstream, timeoutMs, how),
    };
  }

  async #work<T>(work: () => Promise<T>): Promise<T> {
    if (this.#working) throw new PostgresError('other work on the data directory is in progress');
    this.#working = true;
    try {
      await this.#looker.written();
      return await work();
    } finally {
      this.#working = false;
    }
  }

  #mayFail(step: 'names' | 'slots'): void {
    const { failingStep, inRecovery } = this.#machine.server;
    if (inRecovery && failingStep === step) throw new PostgresError(`cannot set the ${step}`);
  }

  #refuseUnfinished(): void {
    this.#tidy();
    const marker = abandoned(this.#machine.disk.marker);
    if (marker !== null) throw new PostgresError(`a ${marker.kind} was begun and never finished`);
  }

  /** What a former agent left of a clone beside the data directory goes; the directory is whole. */
  #tidy(): void {
    if (this.#tidied) return;
    this.#tidied = true;
    const { disk } = this.#machine;
    disk.marker = abandoned(disk.marker);
  }
}
