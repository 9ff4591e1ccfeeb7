/**
 * The running agent over given interfaces: loop, lease keeper, fence, jobs and status, connected.
 * It knows neither etcd nor PostgreSQL nor files; the daemon gives it the real ones, the simulator
 * its own.
 */

import { type Clock, within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { Measures } from '../base/measures.ts';
import { WarnOnce } from '../base/warn-once.ts';
import { mayTakeWrites, promotionPending } from '../core/leader/pending-promotion.ts';
import { newMemory } from '../core/memory/memory.ts';
import type { CallbackEvent } from '../core/model/events.ts';
import type { JobState } from '../core/model/model.ts';
import type { Settings } from '../core/model/settings.ts';
import { longestTickMs } from '../core/model/timing.ts';
import { loggedOutcome } from '../core/patroni-phrases.ts';
import {
  followsStranger,
  isOurs,
  mayBeOurs,
  perhapsPrimary,
  standsBy,
} from '../core/replica/identity.ts';
import { jobName } from '../core/situation.ts';
import { idleSlots } from '../core/slots/idle-slots.ts';
import { wasDeposed } from '../core/takeover/deposed.ts';
import { Fence } from '../fence/fence.ts';
import type { Guard } from '../fence/guard.ts';
import type { Watchdog } from '../fence/watchdog.ts';
import type { Peers } from '../peers/peers.ts';
import { noScripts, type Scripts } from '../postgres/exec/scripts.ts';
import type { Postgres } from '../postgres/postgres.ts';
import type { DecisionLog, NodeState } from '../state/state.ts';
import { type Identity, Status } from '../status/status.ts';
import type { Store } from '../store/store.ts';
import { Act } from './act/act.ts';
import { Jobs } from './act/jobs.ts';
import type { PoolerControl } from './act/poolers.ts';
import { CallbackTracker } from './callbacks.ts';
import { checkDuplicateName } from './duplicate-name.ts';
import { type FailoverHistory, failoverHistory } from './failovers/list.ts';
import { FailoverRecorder, type FailoverStorage } from './failovers/recorder.ts';
import { Failsafe } from './failsafe/failsafe.ts';
import type { HintCode } from './incidents.ts';
import { LeaseKeeper } from './lease/renewal.ts';
import { jobFields } from './log-fields.ts';
import { type Exit, Loop } from './loop.ts';
import { FreshProbe } from './observe/fresh-probe.ts';
import type { PartialObservation } from './observe/partial-observation.ts';
import type { PolicySource } from './policy-source.ts';
import { Publisher } from './publish.ts';
import { Requests } from './requests.ts';
import { TakeoverWatches } from './takeover/watches.ts';

export interface RuntimeOptions {
  readonly identity: Identity;
  readonly clock: Clock;
  readonly store: Store;
  readonly postgres: Postgres;
  readonly peers: Peers;
  readonly nodeState: NodeState;
  readonly decisions: DecisionLog;
  readonly policy: PolicySource;
  /** Stops PostgreSQL when this process cannot. */
  readonly guard: Guard;
  /** Resets the machine when nothing else stops PostgreSQL; absent: none. */
  readonly watchdog?: Watchdog;
  /** The operator's own programs around promotions and stops; absent: none. */
  readonly scripts?: Scripts;
  /** Paused around a planned stop of the primary; undefined: none. */
  readonly poolers?: () => PoolerControl | undefined;
  /** Told of what becomes of PostgreSQL; returns at once. Absent: nobody is told. */
  readonly tell?: (event: CallbackEvent) => void;
  readonly log: Log;
  /** Removes secrets from texts that are shown outside the log. */
  readonly mask?: ((text: string) => string) | undefined;
  /** Where changes of the primary are recorded; absent: they are not. */
  readonly failovers?: FailoverStorage;
  /** Where times and counts go; absent: into new ones. */
  readonly measures?: Measures;
  /** After every look that found this cluster's data directory. */
  readonly onSeen?: () => Promise<void>;
}

/** After new settings: for the server to have read them and to say which need a restart, ms. */
const SETTLED_MS = 250;
/** A disk that hangs must not stop the HA loop, ms. */
const PERSIST_MS = 1000;

export class Runtime {
  readonly status: Status;
  readonly requests: Requests;
  readonly failsafe: Failsafe;
  readonly #options: RuntimeOptions;
  readonly #jobs: Jobs;
  readonly #lease: LeaseKeeper;
  readonly #fence: Fence;
  readonly #measures: Measures;
  readonly #recorder: FailoverRecorder | undefined;
  readonly #watches: TakeoverWatches;
  #loop: Loop | null = null;
  readonly #fresh = new FreshProbe(() => this.#lookAtPostgres());
  #stopRequested = false;
  /** No other daemon of this name was found when the store could first be read. */
  #unique = false;
  readonly #problems = new WarnOnce((text) => this.#options.log('warning', text));
  readonly #unapplied = new WarnOnce((text) => this.#options.log('warning', text));
  readonly #callbacks: CallbackTracker;
  /** The policy in force has been applied. */
  #applied = false;
  /** The store has been seen, and says nothing against it that this PostgreSQL gets our settings. */
  #adopted = false;
  /** A pause has ended, and no lease was proven since. */
  #pauseEnded = false;
  /** See {@link #reviewFence}. */
  #unfenced = false;

  constructor(options: RuntimeOptions) {
    this.#options = options;
    const { clock, store, postgres, policy, identity, log } = options;
    this.#callbacks = new CallbackTracker((event) => options.tell?.(event));
    this.#measures = options.measures ?? new Measures();
    this.requests = new Requests((why) => this.hint(why));
    const onEnd = (job: JobState): void => this.#jobEnded(job);
    this.#jobs = new Jobs(clock, onEnd, () => {
      this.status.changed();
      this.hint('PostgreSQL is being stopped');
    });
    this.#lease = new LeaseKeeper({
      store,
      clock,
      name: identity.name,
      log,
      onChange: (why) => this.hint(why),
      onDeadline: (deadline, ttlMs, proven) => {
        if (policy.settings.paused) return;
        if (proven) this.#pauseEnded = false;
        if (this.#unfenced) return;
        if (proven) this.#fence.extend(deadline, ttlMs);
        else this.#fence.arm(deadline, ttlMs);
      },
      healthy: () => this.#healthy(),
      onMissed: () => {
        this.#measures.renewalsMissed += 1;
        this.failsafe.missed();
      },
      onSettled: () => this.failsafe.settled(),
      onMove: (from, to) => options.nodeState.moving(from, to),
      measures: this.#measures,
    });
    this.failsafe = new Failsafe({
      ...options,
      lease: this.#lease,
      settings: () => policy.settings,
      snapshot: () => this.status.snapshot(),
      healthy: () => this.#healthy(),
      hint: (why) => this.hint(why),
      log,
    });
    this.#fence = new Fence({
      clock,
      postgres,
      guard: options.guard,
      ...(options.watchdog && { watchdog: options.watchdog }),
      look: () => this.freshen(),
      mayTakeWrites: () => this.#mayTakeWrites(),
      log,
      onShot: (stage) => {
        this.status.serverGone(`PostgreSQL was fenced: ${stage}`, 'fenced');
        this.#jobs.fenced();
        // A start as primary would only come after the shot, if this process stood still (simulator, z1-0-2794).
        this.#jobs.cancel();
        this.#loop?.hint(`PostgreSQL was fenced: ${stage}`, 'fenced');
      },
    });
    this.#watches = this.#newWatches();
    const job = (): ReturnType<Status['snapshot']>['job'] => this.#jobs.state;
    this.status = new Status(identity, policy.settings, {
      clock,
      lease: this.#lease,
      job,
      guard: () => this.#fence.guard,
      watchdog: () => this.#fence.watchdog,
      scheduledRestart: () => this.requests.scheduled,
      failsafe: this.failsafe,
      takeover: this.#watches,
      mask: options.mask,
      measures: this.#measures,
    });
    this.#recorder =
      options.failovers &&
      new FailoverRecorder({ ...options, ...options.failovers, name: identity.name, job });
    this.status.writesUnbounded = () => this.#pauseEnded && this.#mayTakeWrites();
  }

  /**
   * The first look, before anything is begun or shown. A primary found running gets its time to be
   * proven: what its guard still gives it, or a new guard's (S8).
   * @throws GuardError there is no guard and none can be started
   */
  async lookFirst(): Promise<void> {
    const { clock, postgres, policy } = this.#options;
    // By now it is what an earlier life had of /config: the store may be away, and the cluster paused.
    this.status.settings = policy.settings;
    this.failsafe.load();
    const inForce = await this.#fence.open();
    const startedAt = clock.now();
    const { ttlMs, retryTimeoutMs, paused } = policy.settings;
    const deadline = inForce ?? startedAt + retryTimeoutMs;
    const { promotionAsked, leaseId } = this.#options.nodeState.node;
    // What led in an earlier life may hang, and with it the look, while it goes on to serve clients.
    const mayServe = leaseId !== null && !paused && deadline > startedAt;
    if (mayServe && !(await postgres.standsBy())) this.#fence.arm(deadline, ttlMs);
    const facts = await postgres.observe({ searchWalEnd: false });
    this.status.sawPostgres(facts, startedAt);
    const guarded = perhapsPrimary(facts) || promotionPending(facts, promotionAsked);
    // Nothing that it does later would stand the fence down before it answers.
    if (!guarded && inForce === null && standsBy(facts)) this.#fence.disarm();
    this.#lease.begin(ttlMs, retryTimeoutMs, guarded ? deadline : null);
  }

  /** Ticks until told to stop, or until going on would be wrong. Never rejects for a known cause. */
  async run(): Promise<Exit> {
    const { store, postgres } = this.#options;
    const loop = this.#assemble();
    this.#loop = loop;
    void this.#recorder?.load();
    postgres.onHint((why, code?: HintCode) => {
      if (code !== 'server-late') this.status.serverGone(why);
      loop.hint(why, code);
    });
    const watch = store.watch((why) => {
      loop.hint(why);
      this.status.changed();
    });
    if (this.#stopRequested) loop.stop();
    try {
      return await loop.run();
    } finally {
      watch.stop();
      this.#watches.stop();
      await this.failsafe.end();
      await this.#lease.end();
      this.#fence.close(this.status.snapshot().paused || !this.#mayTakeWrites());
    }
  }

  /** As last read from etcd, or from the local copy before that. */
  failovers(): FailoverHistory {
    return this.#recorder?.history() ?? failoverHistory(null, []);
  }

  /** Look again. */
  hint(why: string): void {
    this.#loop?.hint(why);
  }

  /** What the guard has killed may not be shown as running. */
  guardShot(why: string): void {
    this.status.serverGone(why, 'fenced');
    this.#jobs.fenced();
    this.hint(why);
  }

  /** SIGTERM, SIGINT. */
  stop(): void {
    this.#stopRequested = true;
    this.requests.close('the daemon is shutting down');
    this.#loop?.stop();
  }

  /** The policy has changed: tells every part that depends on it. False: not all could follow; to be repeated. */
  async applyPolicy(): Promise<boolean> {
    const { policy, postgres } = this.#options;
    this.#heed(policy.settings);
    try {
      await this.#lease.configure(policy.settings.ttlMs, policy.settings.retryTimeoutMs);
      const { postgres: found } = this.status;
      if (!this.#adopted && found !== null && !perhapsPrimary(found)) return false;
      await postgres.configure(policy.server);
      // A changed ttl has moved the leader key to a new lease: the next life must know it as its own.
      const { holdsLeaderKey, leaseId } = this.#lease.facts();
      if (holdsLeaderKey) await this.#options.nodeState.leading(leaseId);
      this.#callbacks.reloaded();
      this.#unapplied.see();
      return true;
    } catch (error) {
      const text = messageOf(error);
      this.#unapplied.see(`could not apply the configuration: ${text}`);
      this.#applied = false;
      return false;
    }
  }

  /** What of the policy needs no server: a disk that hangs must not keep the fence from being armed. */
  #heed(settings: Settings): void {
    const { store } = this.#options;
    const resumed = this.status.snapshot().paused && !settings.paused;
    this.status.settings = settings;
    store.retryTimeoutMs = settings.retryTimeoutMs;
    // By then every deadline that was proven before is over (S3).
    store.forgetAfterMs = settings.ttlMs + settings.retryTimeoutMs;
    if (resumed) this.#endPause(settings);
  }

  /**
   * The deadline is in force again, and perhaps no renewal follows that would arm the fence (S1).
   * One that passed during the pause was not in force: as after a start, leadership is to be proven.
   */
  #endPause({ ttlMs, retryTimeoutMs }: Settings): void {
    const now = this.#options.clock.now();
    this.#pauseEnded = true;
    const { deadline } = this.#lease.facts();
    const until = deadline !== null && deadline > now ? deadline : now + retryTimeoutMs;
    this.#lease.allow(until);
    if (!this.#unfenced) this.#fence.arm(until, ttlMs);
    this.#lease.hurry();
  }

  /** A look at PostgreSQL that begins now or later. */
  freshen(): Promise<void> {
    return this.#fresh.take();
  }

  /** A standby, given by its slot name, still reaches this daemon. */
  probedBy(standby: string): void {
    this.#watches.probedBy(standby);
  }

  #jobEnded(job: JobState): void {
    const ok = job.outcome?.ok !== false;
    this.#measures.worked(job);
    this.#options.log(
      ok ? 'info' : 'warning',
      `${jobName(job)}: ${loggedOutcome(job)}`,
      jobFields(job),
    );
    this.hint(`${job.kind} has ended`);
  }

  #newWatches(): TakeoverWatches {
    return new TakeoverWatches({
      ...this.#options,
      name: this.#options.identity.name,
      onChange: (why) => {
        this.hint(why);
        this.status.changed();
      },
    });
  }

  #assemble(): Loop {
    const { identity, clock, store, postgres, peers, nodeState, policy, log } = this.#options;
    const { requests, failsafe } = this;
    const common = {
      clock,
      lease: this.#lease,
      jobs: this.#jobs,
      nodeState,
      name: identity.name,
      requests,
      failsafe,
      fence: this.#fence,
      measures: this.#measures,
    };
    const act = new Act({
      ...common,
      store,
      postgres,
      scripts: this.#options.scripts ?? noScripts,
      poolers: this.#options.poolers,
      policy,
      log,
      lastView: () => this.status.snapshot().cluster,
      isPaused: () => policy.settings.paused,
      timeouts: () => policy.server.timeouts,
      onReleased: () => this.#fence.disarm(),
      onWritable: (timeline) => {
        this.#recorder?.writable(timeline);
        if (this.status.promoted(timeline)) return;
        this.#lookAtPostgres().then(
          () => this.status.changed(),
          () => undefined,
        );
      },
      onHistoryWritten: (timeline) => this.#loop?.historyWritten(timeline),
      onSyncWrite: (state) => this.#loop?.syncWrite(state),
      onNamesInForce: (names) => this.#loop?.namesInForce(names),
    });
    return new Loop({
      ...common,
      sources: { clock, store, postgres, peers },
      act,
      status: this.status,
      publisher: new Publisher({
        clock,
        store,
        lease: this.#lease,
        status: this.status,
        failsafe,
        name: identity.name,
      }),
      decisions: this.#options.decisions,
      observer: {
        decided: (observation, decision) => {
          this.#callbacks.decided(observation, decision);
          this.#recorder?.decided(observation, decision);
        },
        cycleEnded: () => this.#recorder?.cycleEnded(),
      },
      memory: newMemory(clock.now(), nodeState.node, nodeState.boot),
      settings: () => policy.settings,
      beforeDecision: (observation, settings) => {
        this.#reviewFence(observation, settings);
        this.#reviewTakeover(observation, settings);
      },
      unreachable: () => this.#watches.unreachable,
      unreachableStandbys: () => this.#watches.standbys.unreachable,
      onSeen: (observation) => this.#onSeen(observation),
      log,
    });
  }

  /** What stops the daemon, null when nothing does. */
  async #onSeen({
    cluster,
    postgres,
  }: Pick<PartialObservation, 'cluster' | 'postgres'>): Promise<string | null> {
    this.#callbacks.see(postgres, this.#jobs.state, {
      holdsLeaderKey: this.#lease.facts().holdsLeaderKey,
      standbyCluster: this.#options.policy.settings.standbyCluster,
    });
    if (!cluster.known) return null;
    const { identity, peers, policy, postgres: local, nodeState, log } = this.#options;
    if (!this.#unique) {
      const stopped = postgres.postmaster.kind === 'none' && !this.status.postgres?.sql.known;
      const duplicate = await checkDuplicateName(
        cluster.value,
        peers,
        identity,
        nodeState,
        stopped,
      );
      if (duplicate !== null) return duplicate;
      this.#unique = true;
      const plan = this.requests.adopt(cluster.value, identity.name);
      if (plan !== null) log('info', `a restart is scheduled for ${plan.at}`);
    }
    const idle = postgres.sql.known ? idleSlots(postgres.sql.value, cluster.value) : [];
    this.#problems.see(...cluster.value.problems, ...idle);
    if (policy.see(cluster.value)) this.#applied = false;
    const saving = policy.persist?.() ?? null;
    if (saving !== null)
      await within(this.#options.clock, PERSIST_MS, 'state_dir', saving).catch(() => undefined);
    // A running server of another cluster must not get our configuration, nor our deadline.
    const ours = mayBeOurs(postgres, cluster.value);
    const found = { name: identity.name, postgres, job: this.#jobs.state };
    this.#adopted ||= ours && !followsStranger(found, cluster.value);
    const mute = postgres.dataDirectory.kind === 'unreadable';
    if (!this.#applied && (ours || mute)) this.#heed(policy.settings);
    if (!this.#applied && ours && this.#adopted) {
      // Before it, as a reload may fail meanwhile. On a full disk each try does, for hours perhaps.
      this.#applied = true;
      const soonMs = (await this.applyPolicy()) ? SETTLED_MS : 8 * SETTLED_MS;
      this.#options.clock.after(soonMs, () => this.hint('checking the new settings'));
    } else if (local.unjudged && ours)
      await local.configure(policy.server).catch(() => {
        this.#applied = false;
      });
    if (isOurs(postgres, cluster.value)) await this.#options.onSeen?.();
    return null;
  }

  /**
   * A standby leader accepts no writes, so neither the guard nor the watchdog may stop it when its lease ends. The fence
   * is armed again before any decision that could promote it (rule S1).
   */
  #reviewFence(
    { postgres }: PartialObservation,
    { standbyCluster, paused, ttlMs }: Settings,
  ): void {
    const mayWrite = perhapsPrimary(postgres);
    const unfenced = standbyCluster && !mayWrite && (this.#unfenced || !this.#mayTakeWrites());
    if (unfenced === this.#unfenced) return;
    this.#unfenced = unfenced;
    const { deadline } = this.#lease.facts();
    if (unfenced) this.#fence.disarm();
    else if (!paused && deadline !== null && (mayWrite || deadline > this.#options.clock.now()))
      this.#fence.extend(deadline, ttlMs);
  }

  #reviewTakeover({ cluster }: PartialObservation, settings: Settings): void {
    if (!cluster.known) return;
    const { identity, postgres } = this.#options;
    this.#watches.see(cluster.value, settings);
    const { takeovers } = cluster.value;
    if (takeovers === undefined) return;
    postgres.noteTakeover?.(Math.max(...takeovers.map(({ timeline }) => timeline)));
    // Only a renewal tells the lease keeper that the key is lost.
    if (this.#lease.leadership !== null && wasDeposed(identity.name, cluster.value))
      this.#lease.hurry();
  }

  /** A loop that is stuck decides nothing: its node must not keep the lease (rule F2). */
  #healthy(): boolean {
    const now = this.#options.clock.now();
    return now - (this.#loop?.lastTick ?? now) < longestTickMs(this.#options.policy.settings);
  }

  #mayTakeWrites(): boolean {
    const { postgres, seenSince } = this.status;
    const { promotionAsked } = this.#options.nodeState.node;
    return mayTakeWrites({ postgres, job: this.#jobs.state, seenSince, promotionAsked });
  }

  async #lookAtPostgres(): Promise<void> {
    const since = this.#options.clock.now();
    const facts = await this.#options.postgres.observe({ searchWalEnd: false });
    this.status.sawPostgres(facts, since);
  }
}
