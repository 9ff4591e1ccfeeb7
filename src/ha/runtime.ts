/**
 * Wires the HA loop, the lease, fencing, jobs and the status together. etcd, PostgreSQL and the state
 * files are interfaces, which the daemon and the simulator implement.
 */

import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import { Measures } from '../base/measures.ts';
import { SingleFlight } from '../base/single-flight.ts';
import { THIS_RELEASE } from '../base/version.ts';
import { WarnOnce } from '../base/warn-once.ts';
import { newMemory } from '../core/memory/memory.ts';
import type { CallbackEvent } from '../core/model/events.ts';
import type { JobState, RequestAnswer, SqlFacts } from '../core/model/model.ts';
import { startRefusal } from '../core/model/release.ts';
import type { Settings } from '../core/model/settings.ts';
import type { LeaderReport } from '../core/model/takeover.ts';
import { longestCycleMs } from '../core/model/timing.ts';
import { isPrimaryStopping } from '../core/operations/switchover.ts';
import { loggedOutcome } from '../core/patroni-phrases.ts';
import { isOurs } from '../core/replica/identity.ts';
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
import { ActionLog } from '../status/actions.ts';
import { type Identity, Status } from '../status/status.ts';
import type { Store } from '../store/store.ts';
import { Act } from './act/act.ts';
import { Jobs } from './act/jobs.ts';
import type { PoolerControl } from './act/poolers.ts';
import { ConfigurationApplier } from './apply-configuration.ts';
import { CallbackTracker } from './callbacks.ts';
import { checkDuplicateName } from './duplicate-name.ts';
import { type FailoverHistory, failoverHistory } from './failovers/list.ts';
import { FailoverRecorder, type FailoverStorage } from './failovers/recorder.ts';
import { Failsafe } from './failsafe/failsafe.ts';
import { Fencing } from './fencing.ts';
import { JobActions } from './job-actions.ts';
import { LeaseKeeper } from './lease/renewal.ts';
import { jobFields } from './log-fields.ts';
import { type Exit, Loop, type LoopOptions } from './loop.ts';
import type { PartialObservation } from './observe/partial-observation.ts';
import type { PolicySource } from './policy-source.ts';
import { Publisher } from './publish.ts';
import { Requests } from './requests.ts';
import { TakeoverExpiry } from './takeover/expiry.ts';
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
  /** The operator's scripts around promotions and stops; absent: none. */
  readonly scripts?: Scripts;
  /** Paused around a planned stop of the primary; undefined: none. */
  readonly poolers?: () => PoolerControl | undefined;
  /** Receives the events for the operator's callbacks. Must not block. */
  readonly onCallbackEvent?: (event: CallbackEvent) => void;
  readonly log: Log;
  /** Removes secrets from texts that are shown outside the log. */
  readonly mask?: ((text: string) => string) | undefined;
  /** Where changes of the primary are recorded; absent: they are not. */
  readonly failovers?: FailoverStorage;
  /** Receives timings and counts; absent: the runtime creates its own. */
  readonly measures?: Measures;
  /** Called in every HA cycle that finds this cluster's data directory. */
  readonly onSeen?: () => Promise<void>;
  /** Called in every HA cycle in which PostgreSQL answers and no job runs, also while etcd is unreachable. */
  readonly onServerSeen?: (sql: SqlFacts) => void;
  readonly exclusiveWork?: LoopOptions['exclusiveWork'];
  /** Awaited before anything is done with an observation. */
  readonly beforeCycle?: BeforeCycle | undefined;
}

export type BeforeCycle = (
  seen: Pick<PartialObservation, 'cluster' | 'postgres'>,
  loopWaitMs: number,
) => Promise<void>;

export class Runtime {
  readonly status: Status;
  readonly requests: Requests;
  readonly actions: ActionLog;
  readonly failsafe: Failsafe;
  readonly #options: RuntimeOptions;
  readonly #jobs: Jobs;
  readonly #jobActions: JobActions;
  readonly #lease: LeaseKeeper;
  readonly #fence: Fence;
  readonly #fencing: Fencing;
  readonly #configuration: ConfigurationApplier;
  readonly #measures: Measures;
  readonly #recorder: FailoverRecorder | undefined;
  readonly #watches: TakeoverWatches;
  readonly #takeoverExpiry: TakeoverExpiry;
  #loop: Loop | null = null;
  readonly #freshProbe = new SingleFlight(() => this.#probePostgres());
  #stopRequested = false;
  #whileStopped: (() => Promise<void>) | undefined;
  /** The check for another daemon with this name has passed. It runs at the first successful read of etcd. */
  #isAdmitted = false;
  readonly #problems = new WarnOnce((text) => this.#options.log('warning', text));
  readonly #callbacks: CallbackTracker;

  constructor(options: RuntimeOptions) {
    this.#options = options;
    const { clock, store, policy, identity, log } = options;
    this.#callbacks = new CallbackTracker((event) => options.onCallbackEvent?.(event));
    this.#measures = options.measures ?? new Measures();
    this.requests = new Requests((why) => this.hint(why));
    const onEnd = (job: JobState): void => this.#jobEnded(job);
    const onStopping = (): void => {
      this.status.changed();
      this.hint('PostgreSQL is being stopped');
    };
    this.actions = new ActionLog(identity.name, clock, options.mask);
    this.#jobActions = new JobActions(identity.name, this.actions);
    this.#jobs = new Jobs(clock, onEnd, onStopping, (job) => this.#jobActions.began(job));
    this.#lease = new LeaseKeeper({
      store,
      clock,
      name: identity.name,
      log,
      onChange: (why) => this.hint(why),
      onDeadline: (deadline, ttlMs, proven) =>
        this.#fencing.handle({ kind: 'deadline-moved', deadline, ttlMs, proven }),
      healthy: () => this.#healthy(),
      onMissed: () => {
        this.#measures.renewalsMissed += 1;
        this.failsafe.missed();
      },
      onReplaced: () => this.#jobs.running || this.#watches.replaced(),
      onSettled: () => this.failsafe.settled(),
      onMove: (from, to) => options.nodeState.recordLeaseMove(from, to),
      measures: this.#measures,
    });
    this.failsafe = new Failsafe({
      ...options,
      lease: this.#lease,
      settings: () => policy.settings,
      snapshot: () => this.status.snapshot(),
      healthy: () => this.#healthy(),
      // Without etcd there can be no takeover, and a sick primary is better than none.
      suspectsLeader: () => this.#watches.suspectsLeader && !this.status.clusterUnreadable,
      hint: (why) => this.hint(why),
      log,
    });
    this.#fence = this.#newFence();
    this.#watches = this.#newWatches();
    this.#takeoverExpiry = new TakeoverExpiry(clock, store);
    const job = (): ReturnType<Status['snapshot']>['job'] => this.#jobs.state;
    this.status = new Status(identity, policy.settings, {
      clock,
      lease: this.#lease,
      job,
      cloneError: () => this.#jobs.cloneError,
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
    const parts = { ...options, lease: this.#lease, jobs: this.#jobs, status: this.status };
    this.#fencing = new Fencing({ ...parts, fence: this.#fence });
    this.status.writesUnbounded = () => this.#fencing.writesUnbounded;
    this.#configuration = new ConfigurationApplier({
      ...parts,
      name: identity.name,
      fencing: this.#fencing,
      onApplied: () => this.#callbacks.reloaded(),
      hint: (why) => this.hint(why),
    });
  }

  /**
   * Observes PostgreSQL and sets up fencing, before the daemon acts or answers requests.
   * @throws GuardError no guard runs, and none can be started
   */
  async observeAtStartup(): Promise<void> {
    const { policy, postgres } = this.#options;
    // These include the saved copy of /config: etcd may be unreachable while the cluster is paused.
    this.status.settings = policy.settings;
    this.failsafe.load();
    await this.#fencing.start();
    // The previous daemon may have died while it had the primary suspended.
    const { takeover, paused } = policy.settings;
    if (takeover && !paused && this.status.postgres?.standbySignal === false)
      postgres.suspension?.adopt();
  }

  /** Runs the HA loop until it exits. Rejects only on an unexpected error. */
  async run(): Promise<Exit> {
    const { store, postgres } = this.#options;
    const loop = this.#assemble();
    this.#loop = loop;
    void this.#recorder?.load();
    postgres.onHint((why, code) => {
      if (code !== undefined) this.status.serverGone(why);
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
      await this.#lease.stopRenewals();
      this.#fencing.handle({ kind: 'daemon-exits', paused: this.status.snapshot().paused });
    }
  }

  /** As last read from etcd, or from the local copy before that. */
  failovers(): FailoverHistory {
    return this.#recorder?.history() ?? failoverHistory(null, []);
  }

  get holdsLeaderKey(): boolean {
    return this.#lease.facts().holdsLeaderKey;
  }

  /** See {@link LeaseKeeper.expectRestore}. */
  expectRestore(expected: boolean): void {
    this.#lease.expectRestore(expected);
  }

  /** Wakes the HA loop. */
  hint(why: string): void {
    this.#loop?.hint(why);
  }

  /** The guard has killed PostgreSQL, which must no longer be shown as running. */
  guardKilledPostgres(why: string): void {
    this.status.serverGone(why, 'fenced');
    this.#jobs.fenced();
    this.hint(why);
  }

  /** Begins the shutdown, on SIGTERM or SIGINT. */
  stop(): void {
    this.#stopRequested = true;
    this.requests.close('the daemon is shutting down');
    this.#loop?.stop();
  }

  /** Restarts the primary as `POST /restart` does, with all its WAL archived before `whileStopped` runs. */
  async restartPrimary(whileStopped: () => Promise<void>): Promise<RequestAnswer> {
    this.#whileStopped = whileStopped;
    const filter = { role: 'primary', olderThan: null, pendingOnly: false } as const;
    const request = { do: 'restart', filter, timeoutMs: null } as const;
    return await this.requests.submit(request, new AbortController().signal).finally(() => {
      this.#whileStopped = undefined;
    });
  }

  get hasJob(): boolean {
    return this.#jobs.running;
  }

  /** Cancels the running job, if it can be cancelled, and resolves when it has ended. */
  endJob(): Promise<void> {
    this.#jobs.cancel();
    return this.#jobs.idle();
  }

  /** After a reload. Returns false if a part could not be applied yet. */
  applyPolicy(): Promise<boolean> {
    return this.#configuration.apply();
  }

  /**
   * Updates the status from a probe of PostgreSQL that begins now or later. Peers in a leader race compare its LSN.
   * That of a probe that has already begun could be stale, and the member with the most WAL could lose the race.
   */
  freshen(): Promise<void> {
    return this.#freshProbe.run();
  }

  /** A standby, given by its slot name, still reaches this daemon. */
  probedBy(standby: string): LeaderReport {
    return this.#watches.probedBy(standby);
  }

  #jobEnded(job: JobState): void {
    const ok = job.outcome?.ok !== false;
    this.#measures.jobFinished(job);
    this.#jobActions.ended(job);
    this.#options.log(
      ok ? 'info' : 'warning',
      `${jobName(job)}: ${loggedOutcome(job)}`,
      jobFields(job),
    );
    this.hint(`${job.kind} has ended`);
  }

  #newFence(): Fence {
    const { clock, postgres, guard, watchdog, log } = this.#options;
    return new Fence({
      clock,
      postgres,
      guard,
      ...(watchdog && { watchdog }),
      observePostgres: () => this.freshen(),
      mayTakeWrites: () => this.#fencing.mayTakeWrites(),
      log,
      onFenced: (stage) => {
        this.status.serverGone(`PostgreSQL was fenced: ${stage}`, 'fenced');
        this.#jobs.fenced();
        // If this process was frozen, a pending start as primary would run after the fencing.
        this.#jobs.cancel();
        this.#loop?.hint(`PostgreSQL was fenced: ${stage}`, 'fenced');
      },
    });
  }

  #newWatches(): TakeoverWatches {
    return new TakeoverWatches({
      ...this.#options,
      name: this.#options.identity.name,
      holdsLeaderKey: () => this.#lease.facts().holdsLeaderKey,
      starvation: () => this.status.starvation(this.#options.postgres.pace?.()),
      runsJob: () => this.#jobs.running,
      needsSuspension: () => this.#fencing.mayTakeWrites() && !this.failsafe.active,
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
      whileStopped: () => this.#whileStopped,
      policy,
      log,
      lastView: () => this.status.snapshot().cluster,
      isPaused: () => policy.settings.paused,
      timeouts: () => policy.server.timeouts,
      onReleased: () => this.#fencing.handle({ kind: 'leader-key-released' }),
      onWritable: (timeline) => {
        this.#recorder?.writable(timeline);
        if (this.status.promoted(timeline)) return;
        this.#probePostgres().then(
          () => this.status.changed(),
          () => undefined,
        );
      },
    });
    return new Loop({
      ...common,
      sources: { clock, store, postgres, peers },
      act,
      fencing: this.#fencing,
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
          this.#jobActions.observed(observation);
        },
        cycleEnded: () => this.#recorder?.cycleEnded(),
      },
      memory: newMemory(clock.now(), nodeState.node, nodeState.boot),
      settings: () => policy.settings,
      beforeDecision: (observation, settings) => this.#reviewTakeover(observation, settings),
      unreachable: () => this.#watches.unreachable,
      unreachableStandbys: () => this.#watches.standbys.unreachable,
      reachesStandbys: () => this.#watches.reachesStandbys,
      awaitsVotes: () => this.#watches.awaitsVotes,
      onSeen: (observation) => this.#onSeen(observation),
      exclusiveWork: this.#options.exclusiveWork,
      log,
    });
  }

  /** Returns why the daemon must exit, or null. */
  async #onSeen({
    cluster,
    postgres,
  }: Pick<PartialObservation, 'cluster' | 'postgres'>): Promise<string | null> {
    const { beforeCycle, policy } = this.#options;
    if (beforeCycle) await beforeCycle({ cluster, postgres }, policy.settings.loopWaitMs);
    this.#callbacks.see(postgres, this.#jobs.state, {
      holdsLeaderKey: this.#lease.facts().holdsLeaderKey,
      standbyCluster: this.#options.policy.settings.standbyCluster,
    });
    if (postgres.sql.known && !this.#jobs.running) this.#options.onServerSeen?.(postgres.sql.value);
    if (!cluster.known) return null;
    const { identity, peers, nodeState, log } = this.#options;
    if (!this.#isAdmitted) {
      const stopped = postgres.postmaster.kind === 'none' && !this.status.postgres?.sql.known;
      const duplicate = await checkDuplicateName(
        cluster.value,
        peers,
        identity,
        nodeState,
        stopped,
      );
      const mayRunPrimary = postgres.postmaster.kind !== 'none' && !postgres.standbySignal;
      const own = { ...THIS_RELEASE, name: identity.name, mayRunPrimary };
      const refusal = duplicate ?? startRefusal(cluster.value, own);
      if (refusal !== null) return refusal;
      this.#isAdmitted = true;
      const plan = this.requests.adopt(cluster.value, identity.name);
      if (plan !== null) log('info', `a restart is scheduled for ${plan.at}`);
    }
    const streams = postgres.sql.known && postgres.sql.value.walReceiver?.status === 'streaming';
    if (streams && isPrimaryStopping(cluster.value)) this.#options.postgres.expectSwitchover?.();
    const idle = postgres.sql.known ? idleSlots(postgres.sql.value, cluster.value) : [];
    this.#problems.see(...cluster.value.problems, ...idle);
    await this.#configuration.update(cluster.value, postgres);
    if (isOurs(postgres, cluster.value)) await this.#options.onSeen?.();
    return null;
  }

  #reviewTakeover({ cluster }: PartialObservation, settings: Settings): void {
    if (!cluster.known) return;
    const { identity, postgres } = this.#options;
    this.#watches.see(cluster.value, settings);
    this.#takeoverExpiry.observe(cluster.value);
    const { takeovers } = cluster.value;
    if (takeovers === undefined) return;
    postgres.noteTakeover?.(Math.max(...takeovers.map(({ timeline }) => timeline)));
    // The lease keeper learns only from a renewal that the key is lost.
    if (this.#lease.leadership !== null && wasDeposed(identity.name, cluster.value))
      this.#lease.renewNow();
  }

  /** A member whose HA loop is stuck must not keep the leader lease (rule F2). */
  #healthy(): boolean {
    const now = this.#options.clock.now();
    return now - (this.#loop?.lastTick ?? now) < longestCycleMs(this.#options.policy.settings);
  }

  async #probePostgres(): Promise<void> {
    const since = this.#options.clock.now();
    const facts = await this.#options.postgres.observe({ searchWalEnd: false });
    this.status.observedPostgres(facts, since);
  }
}
