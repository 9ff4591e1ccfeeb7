/** One node of the cluster: its machine, its PostgreSQL, and one daemon after the other. */

import type { Clock } from '../../src/base/clock.ts';
import type { Config } from '../../src/config/index.ts';
import type { Policy } from '../../src/daemon/policy.ts';
import { noGuard } from '../../src/fence/guard.ts';
import { noWatchdog } from '../../src/fence/watchdog.ts';
import type { Exit } from '../../src/ha/loop.ts';
import { Runtime } from '../../src/ha/runtime.ts';
import { type GuardProcess, SimGuard } from './guard.ts';
import { SimNodeState } from './journal.ts';
import { Patroni } from './patroni/patroni.ts';
import { type Answering, type Api, SimPeers } from './peers.ts';
import { SimPolicy } from './policy.ts';
import { Disk, keptSync } from './postgres/disk.ts';
import { PORT } from './postgres/facts.ts';
import { SimPostgres } from './postgres/local.ts';
import { PrePromote } from './postgres/pre-promote.ts';
import { Server } from './postgres/server.ts';
import { DaemonProcess, SimClock } from './process.ts';
import type { SlotChecks } from './slots/checks.ts';
import { SlotPostgres } from './slots/postgres.ts';
import { StoreClient } from './store-client.ts';
import { type MemberTags, neverLeads } from './tags.ts';
import { SimWatchdog } from './watchdog.ts';
import type { Setup } from './watchdog-setups.ts';
import { WatchedStore } from './watched-store.ts';
import type { Machine, World } from './world.ts';

export const SCOPE = 'demo';
export const NAMESPACE = 'service';
/** Clocks that run slow, and the first look: what retry_timeout means at the most. */
const ADOPTION_SLACK = 1.01;
const ADOPTION_MS = 100;
/** Writes that waited for a suspended machine: their number, and how soon after its end they are done, ms. */
const QUEUED = -2;
const QUEUED_MS = [1, 3, 6];
/** Before the supervisor starts a daemon that ended again, ms. */
const SUPERVISOR_MS = 1000;
/** From a reset by the watchdog to the next daemon, ms. */
const REBOOT_MS = 5000;

export interface NodeOptions {
  readonly config: Config;
  /** Of this machine's clock: 1 is right. */
  readonly clockRate: number;
  readonly narrow: boolean;
  readonly unguarded?: boolean;
  /** The version of its C library. Absent: the data use no collation. */
  readonly libc?: string | undefined;
  readonly watchdog?: Setup | null;
  /** Absent: the daemon maintains no logical slots. */
  readonly slots?: SlotChecks | undefined;
}

interface Daemon extends Api {
  readonly runtime: Runtime;
  readonly policy: Policy;
  readonly client: StoreClient;
  readonly guard: SimGuard;
  readonly postgres: SimPostgres;
}

export class SimNode implements Machine {
  readonly name: string;
  readonly disk = new Disk();
  readonly server: Server;
  readonly narrow: boolean;
  readonly #world: World;
  readonly #options: NodeOptions;
  up = true;
  frozen = false;
  wallOffset = 0;
  suspendedMs = 0;
  #frozenAt = 0;
  /**
   * When the machine's last suspend ended, by a resume or a crash. See
   * test/sim/found/crash-during-a-suspend.json.
   */
  thawedAt = Number.NEGATIVE_INFINITY;
  guard: GuardProcess | null = null;
  readonly watchdog: SimWatchdog | null;
  /** Told before its watchdog resets it, with the time of the last keep-alive. */
  onReset: (heardAt: number) => void = () => undefined;
  readonly prePromote = new PrePromote();
  /** Until when a primary that was found running without an armed guard may be proven (S8); not found yet: for ever. */
  adoptedUntil = Number.NEGATIVE_INFINITY;
  /** Daemons that did not end by themselves. */
  kills = 0;
  /** The supervisor starts it again when it ends. */
  supervised = true;
  /** The local configuration file as it stands. */
  #config: Config;
  /** The server was started by hand as a second primary. Standbys that followed it have silently diverged. */
  besideLeader = false;
  /** The generation of the server that an operator has told to promote. */
  promotedByHand: number | null = null;
  /** When its tags last changed, virtual ms. */
  taggedAt = Number.NEGATIVE_INFINITY;
  #daemon: Daemon | null = null;
  /** What the supervisor starts here. */
  installed: 'tenure' | 'patroni' = 'tenure';
  #patroni: Patroni | null = null;
  /** Patroni has run here. */
  changedOver = false;
  #life = 0;
  #held: (() => void)[] = [];

  constructor(world: World, name: string, options: NodeOptions) {
    this.#world = world;
    this.name = name;
    this.#options = options;
    this.#config = options.config;
    this.narrow = options.narrow;
    this.server = new Server(world, () => this);
    this.watchdog = options.watchdog
      ? new SimWatchdog(world.scheduler, this, options.watchdog, (heardAt) => this.#reset(heardAt))
      : null;
  }

  /** This machine's monotonic clock, as its daemons read it, ms. */
  get clockNow(): number {
    return 1_000_000 + this.#world.scheduler.now * this.#options.clockRate;
  }

  get api(): Answering | null {
    return this.#daemon ?? this.#patroni;
  }

  /** Runs here in place of our own daemon. */
  get patroni(): Patroni | null {
    return this.#patroni;
  }

  get daemon(): Daemon | null {
    return this.#daemon;
  }

  /** The daemon is there and its timers run. */
  get daemonRuns(): boolean {
    return this.api?.process.runs === true;
  }

  later(ms: number, call: () => void): () => void {
    const life = this.#life;
    const due = (): void => {
      if (this.#life !== life) return;
      if (this.frozen) this.#held.push(due);
      else call();
    };
    return this.#world.scheduler.after(ms, due);
  }

  startDaemon(): void {
    if (!this.up || this.api !== null) return;
    if (this.frozen) {
      this.later(0, () => this.startDaemon());
      return;
    }
    const { scheduler } = this.#world;
    const process = new DaemonProcess(scheduler);
    const clock = new SimClock(process, scheduler, this.#options.clockRate, this);
    // Operators change over where a member has its data: Patroni does not know what Tenure has not finished.
    const whole = this.disk.kind === 'cluster' && (this.disk.broken ?? this.disk.marker) === null;
    if (this.installed === 'patroni' && whole) {
      this.#startPatroni(process, clock);
      return;
    }
    const daemon = this.#assemble(process, clock);
    this.#adopt(daemon);
    this.#daemon = daemon;
    this.#world.witness.note(this.name, 'daemon starts');
    process.deliver(() => void this.#run(daemon));
  }

  /** SIGKILL: at whatever await it was. */
  killDaemon(): void {
    if (this.#daemon !== null) this.kills += 1;
    this.watchdog?.abandon();
    this.api?.process.end();
    this.#daemon = null;
    this.#patroni = null;
  }

  /** SIGKILL; nobody but the daemon looks after it. */
  killGuard(): void {
    this.guard?.end();
    this.guard = null;
    this.#daemon?.guard.noticed();
  }

  /** SIGSTOP; the returned function is SIGCONT. */
  stopGuard(): () => void {
    const { guard } = this;
    guard?.stop();
    this.#daemon?.guard.noticed();
    return () => {
      if (this.guard === guard) guard?.goOn();
    };
  }

  /** SIGTERM. */
  terminateDaemon(): void {
    const daemon = this.#daemon;
    daemon?.process.deliver(() => daemon.runtime.stop());
    const patroni = this.#patroni;
    patroni?.process.deliver(() => patroni.terminate());
  }

  get tags(): MemberTags {
    return this.#config.tags;
  }

  /** The configuration file is changed, and SIGHUP sent. */
  retag(tags: MemberTags): void {
    // A member that never leads has kept no slots for the others, so it answers for their WAL only from now on.
    if (neverLeads(this) && !neverLeads({ tags })) this.disk.slotless = true;
    this.#config = { ...this.#config, tags };
    this.taggedAt = this.#world.scheduler.now;
    this.#world.witness.note(this.name, `tagged ${JSON.stringify(tags)}`);
    const daemon = this.#daemon;
    daemon?.process.deliver(() => {
      daemon.policy.reload(this.#config);
      void daemon.runtime.applyPolicy().then(() => daemon.runtime.hint('reload'));
    });
  }

  freeze(): void {
    if (this.frozen || !this.up) return;
    this.server.replication.advance();
    this.frozen = true;
    this.#frozenAt = this.#world.scheduler.now;
    this.api?.process.stop('machine');
  }

  thaw(): void {
    if (!this.frozen) return;
    this.frozen = false;
    this.thawedAt = this.#world.scheduler.now;
    this.suspendedMs += this.thawedAt - this.#frozenAt;
    this.api?.process.goOn('machine');
    for (const due of this.#held.splice(0)) this.#world.scheduler.after(0, due);
    // What clients had sent before lies in the sockets.
    for (const ms of QUEUED_MS) this.later(ms, () => this.server.commit(QUEUED, 128));
  }

  crash(): void {
    this.killDaemon();
    this.killGuard();
    this.watchdog?.turnOff();
    this.server.powerOff();
    this.up = false;
    if (this.frozen) this.thawedAt = this.#world.scheduler.now;
    this.frozen = false;
    this.#life += 1;
    this.#held = [];
  }

  boot(): void {
    if (this.up) return;
    this.up = true;
    this.startDaemon();
  }

  #reset(heardAt: number): void {
    this.onReset(heardAt);
    this.#world.witness.note(this.name, 'the watchdog resets the machine');
    this.crash();
    this.#world.scheduler.after(REBOOT_MS, () => this.boot());
  }

  #adopt({ policy }: Daemon): void {
    const { server, guard } = this;
    const { now } = this.#world.scheduler;
    const quiet = server.state !== 'primary' && server.orphans === 0;
    const left = policy.settings.retryTimeoutMs * ADOPTION_SLACK + ADOPTION_MS;
    if (quiet || (guard?.runs === true && guard.state !== 'disarmed'))
      this.adoptedUntil = Math.min(this.adoptedUntil, now);
    else this.adoptedUntil = now + left;
  }

  /** As the manual has it: a guard that its daemon has left behind is ended first. */
  #startPatroni(process: DaemonProcess, clock: Clock): void {
    const world = this.#world;
    const { name } = this;
    this.killGuard();
    const patroni = new Patroni({
      world,
      machine: this,
      process,
      clock,
      client: new StoreClient(world, name, process, clock, 'patroni'),
      peers: this.#peers(process, clock),
      prefix: [NAMESPACE, SCOPE],
    });
    this.#patroni = patroni;
    this.changedOver = true;
    world.witness.note(name, 'Patroni starts');
    process.deliver(() => {
      void patroni.run().then(() => {
        process.end();
        if (this.#patroni === patroni) this.#patroni = null;
        world.witness.note(name, 'Patroni ends');
        if (this.supervised) this.later(SUPERVISOR_MS, () => this.startDaemon());
      });
    });
  }

  #peers(process: DaemonProcess, clock: Clock): SimPeers {
    const world = this.#world;
    return new SimPeers(world, this.name, { process, clock }, (other) => {
      const machine = world.machine(other);
      return machine instanceof SimNode ? machine.api : null;
    });
  }

  async #run(daemon: Daemon): Promise<void> {
    const { process } = daemon;
    // A daemon that is killed meanwhile never comes back from here.
    const exit = await this.#live(daemon);
    process.end();
    if (this.#daemon === daemon) this.#daemon = null;
    this.#world.witness.note(this.name, `daemon exits with ${exit.code}: ${exit.message}`);
    if (this.supervised) this.later(SUPERVISOR_MS, () => this.startDaemon());
  }

  async #live({ runtime }: Daemon): Promise<Exit> {
    try {
      await runtime.observeAtStartup();
      return await runtime.run();
    } catch (error) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#world.witness.said(this, 'crash', text);
      return { code: 1, message: text };
    }
  }

  #assemble(process: DaemonProcess, clock: Clock): Daemon {
    const world = this.#world;
    const { name } = this;
    const say = (level: string, text: string): void => world.witness.said(this, level, text);
    const policy = new SimPolicy(this.#config, this.disk, say);
    const client = new StoreClient(world, name, process, clock, 'tenure');
    const sync = keptSync(this.disk, clock);
    const apiUrl = `http://${name}:8008/patroni`;
    const connUrl = `postgres://${name}:${PORT}/postgres`;
    const store = new WatchedStore(client, {
      namespace: NAMESPACE,
      scope: SCOPE,
      clock,
      retryTimeoutMs: policy.settings.retryTimeoutMs,
      before: world.known,
      written: sync,
      apiUrl,
      connUrl,
    });
    store.onRead = () => {
      const begun = world.scheduler.now;
      return ({ revision }) => world.witness.viewed(name, revision, client.writtenBefore(begun));
    };
    let told: (why: string) => void = () => undefined;
    const guard = new SimGuard({
      world,
      machine: this,
      process,
      clock,
      onShot: (why) => told(why),
    });
    const { slots } = this.#options;
    const postgres = slots
      ? new SlotPostgres(slots, world, this, process, clock, policy.server)
      : new SimPostgres(world, this, process, clock, policy.server);
    const ttlMs = (): number => policy.settings.ttlMs;
    const onChange = (why: string): void => runtime.hint(why);
    const runtime = new Runtime({
      identity: {
        scope: SCOPE,
        name,
        connUrl,
        apiUrl,
      },
      clock,
      store,
      postgres,
      peers: this.#peers(process, clock),
      nodeState: new SimNodeState({
        disk: this.disk,
        clock,
        chance: world.random(`journal ${name}`),
        name,
        boot: `boot ${this.#life}`,
        sync,
      }),
      decisions: {
        append: ({ decision, observation }) => world.witness.decided(this, decision, observation),
      },
      policy,
      guard: this.#options.unguarded ? noGuard : guard,
      watchdog: this.watchdog?.keeper({ clock, ttlMs, log: say, onChange }) ?? noWatchdog,
      scripts: this.prePromote.scripts(world.scheduler, clock),
      log: say,
    });
    const { libc } = this.#options;
    if (libc !== undefined)
      runtime.status.sortOrder.read(
        { used: [{ name: 'libc', recorded: 'old' }], provided: { libc } },
        '',
      );
    told = (why) => runtime.guardKilledPostgres(why);
    return { process, clock, runtime, policy, client, guard, postgres };
  }
}
