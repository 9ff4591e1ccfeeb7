/**
 * The HA loop. Cycles (also called ticks) run one at a time, and each has five parts:
 *
 * 1. Observe: read etcd and query the local PostgreSQL.
 * 2. Update the memory, the fence and the state files, then query other members if the decision needs them.
 * 3. Decide: the pure function `decide` turns the observation into steps.
 * 4. Act: run the steps in order. Long work, such as a promotion, runs as a job while the cycles continue.
 * 5. Publish this member's state in etcd.
 *
 * The loop then waits as long as the decision says. An outside event, such as a change in etcd, is only a "hint"
 * that ends the wait early. The lease is renewed separately, in lease/renewal.ts.
 */

import type { Clock } from '../base/clock.ts';
import { messageOf, orElse } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import type { Measures } from '../base/measures.ts';
import { decide } from '../core/decide.ts';
import { rememberFastForward } from '../core/election/fast-forward.ts';
import { onlyWatches } from '../core/leader/between-cycles.ts';
import { wonByTenure } from '../core/leader/leading.ts';
import { mayStillPromote } from '../core/leader/pending-promotion.ts';
import { levelOf } from '../core/log-level.ts';
import { remember, rememberAnswer } from '../core/memory/memory.ts';
import {
  type MemoryEvent,
  rememberEvent,
  rememberPersisted,
  rememberWithdrawal,
} from '../core/memory/transitions.ts';
import type { Memory } from '../core/model/memory.ts';
import type { Decision, JobKind, JobState, Observation, Step } from '../core/model/model.ts';
import { formerLeases } from '../core/model/node-record.ts';
import type { Settings } from '../core/model/settings.ts';
import { leaseDeadline } from '../core/model/timing.ts';
import { loggedReason } from '../core/patroni-phrases.ts';
import { perhapsPrimary } from '../core/replica/identity.ts';
import { sameReason } from '../core/situation.ts';
import { remoteServersOf } from '../core/standby-cluster/remote.ts';
import type { Fence } from '../fence/fence.ts';
import type { DecisionLog, NodeState } from '../state/state.ts';
import type { Status } from '../status/status.ts';
import { StoreRefused } from '../store/keyvalue.ts';
import { type Act, StepRefused } from './act/act.ts';
import { isTimeCritical, type Jobs } from './act/jobs.ts';
import { watchPrimary } from './between-cycles.ts';
import type { Failsafe } from './failsafe/failsafe.ts';
import type { Fencing } from './fencing.ts';
import { FirstCheckpoint } from './first-checkpoint.ts';
import { type HintCode, Incidents } from './incidents.ts';
import type { LeaseKeeper } from './lease/renewal.ts';
import { decisionFields } from './log-fields.ts';
import { beginObservation, completeObservation, type Sources } from './observe/observe.ts';
import type { PartialObservation } from './observe/partial-observation.ts';
import { recordElected, recordPromotion, recordSuccessor } from './promotion-record.ts';
import { checkpointDone, type Publisher } from './publish.ts';
import type { Requests } from './requests.ts';

/** The rule id reported for a cycle that threw an error. */
const ERROR_RULE = 'loop.error';
/** Delay before the next cycle after a step has failed. */
const AFTER_FAILURE_MS = 250;
/** No later step depends on these, so their failure must not hold up replication or commits. */
const MAINTENANCE_STEPS: readonly Step['do'][] = [
  'writeInitialize',
  'writeConfig',
  'writeHistory',
  'slots',
];
/** The longest wait between cycles while hints are deferred. */
const CRITICAL_JOB_INTERVAL_MS = 250;

/** Follows the HA loop without influencing it: each method returns at once and never throws. */
export interface LoopObserver {
  /** Before the decision is carried out. */
  decided(observation: Observation, decision: Decision): void;
  /** After its steps, so that the observer's own writes do not compete with them. */
  cycleEnded(): void;
}

/**
 * Runs in place of an HA cycle, for a major upgrade or a restore in place. It calls `onProgress` to keep the lease, and
 * never rejects.
 * @returns whether the daemon must start again
 */
export type ExclusiveWork = (onProgress: () => void) => Promise<boolean>;

export interface LoopOptions {
  readonly sources: Sources;
  readonly clock: Clock;
  readonly name: string;
  readonly lease: LeaseKeeper;
  readonly fence: Pick<Fence, 'limit' | 'watchdog'>;
  readonly fencing: Pick<Fencing, 'handle'>;
  readonly jobs: Jobs;
  readonly requests: Requests;
  readonly failsafe: Pick<Failsafe, 'standing'> & Partial<Pick<Failsafe, 'cascadePositions'>>;
  readonly act: Act;
  readonly status: Status;
  readonly publisher: Publisher;
  readonly nodeState: NodeState;
  readonly decisions: DecisionLog;
  readonly memory: Memory;
  readonly measures: Measures;
  readonly settings: () => Settings;
  /** Applies the configuration just read. Returns a reason if the daemon must exit, otherwise null. */
  readonly onSeen: (observation: PartialObservation) => Promise<string | null>;
  readonly exclusiveWork?:
    | ((observation: PartialObservation) => Promise<ExclusiveWork | null>)
    | undefined;
  /** Called with the settings that this cycle's decision will use. */
  readonly beforeDecision?: (observation: PartialObservation, settings: Settings) => void;
  readonly unreachable?: () => Observation['unreachable'];
  readonly unreachableStandbys?: () => Observation['unreachableStandbys'];
  readonly reachesStandbys?: () => boolean;
  readonly awaitsVotes?: () => boolean;
  readonly observer?: LoopObserver | undefined;
  readonly log: Log;
}

export interface Exit {
  readonly code: number;
  readonly message: string;
  /** The process is to replace itself with a new daemon. */
  readonly restarts?: true;
}

interface Cycle {
  readonly exit: Exit | null;
  readonly waitMs: number;
  readonly decision: Pick<Decision, 'rule' | 'why'>;
  /** Set if a steady primary only needs to poll its standbys until the next cycle. */
  readonly steady?: { readonly observation: Observation; readonly decision: Decision };
}

export class Loop {
  readonly #options: LoopOptions;
  #memory: Memory;
  #wake = new AbortController();
  #stopping = false;
  #lastDecision: Decision | null = null;
  /** The errors of the previous cycle's steps, so that a repeated error is logged once. */
  #stepFailures: readonly string[] = [];
  #etcdRejection = '';
  readonly #checkpoint: FirstCheckpoint;
  readonly #incidents: Incidents;
  #lastTick: number;
  /** The earlier lease from which a running primary has already received a deadline. */
  #inheritedLeaseId: string | null = null;

  constructor(options: LoopOptions) {
    this.#options = options;
    this.#memory = options.memory;
    this.#incidents = new Incidents(options.log);
    this.#lastTick = options.clock.now();
    this.#checkpoint = new FirstCheckpoint(options, () =>
      this.hint('the checkpoint after the promotion is done'),
    );
  }

  /** Cuts the wait in progress short, or skips the next one. */
  hint(why: string, code?: HintCode): void {
    this.#options.log('debug', `waking the HA loop: ${why}`);
    this.#incidents.hinted(why, code);
    // Passing a reason avoids the cost of creating an Error with a stack trace for every hint.
    if (!this.#defersHints()) this.#wake.abort(why);
  }

  /**
   * Hints are ignored while clients wait for a switchover or promotion, because more cycles would only slow it
   * down. A promotion that has lost the leader key does need a decision at once.
   */
  #defersHints(): boolean {
    const { jobs, lease, clock } = this.#options;
    if (!isTimeCritical(jobs.state, clock.now())) return false;
    return jobs.state?.kind !== 'promote' || lease.leadership !== null;
  }

  /** Asks the following cycles to shut the daemon down. */
  stop(): void {
    this.#stopping = true;
    this.hint('shutdown requested');
  }

  /** When the last cycle ended, in monotonic ms. A failed cycle counts only while the primary is serving. */
  get lastTick(): number {
    return this.#lastTick;
  }

  /** A bug in the loop may affect every member, so it must not cost a working primary its lease. */
  #primaryIsServing(): boolean {
    const sql = orElse(() => this.#options.status.snapshot().postgres?.sql, undefined);
    return sql?.known === true && !sql.value.inRecovery;
  }

  /** Runs cycles until a decision says to exit. Never rejects. */
  async run(): Promise<Exit> {
    const { clock, status, measures } = this.#options;
    for (;;) {
      // Reset before the cycle: a hint that arrives during it may report a change that the cycle missed.
      if (this.#wake.signal.aborted) this.#wake = new AbortController();
      const startedAt = clock.now();
      const { exit, waitMs, decision, steady } = await this.#guardedCycle();
      if (exit !== null) return exit;
      if (decision.rule !== ERROR_RULE || this.#primaryIsServing()) this.#lastTick = clock.now();
      measures.ticks.observe(clock.now() - startedAt);
      status.decided(decision, clock.now() + waitMs);
      const defersHints = this.#defersHints();
      // Drop the hints from the cycle that started the job: they report this member's own write of the leader key.
      if (defersHints) this.#wake = new AbortController();
      if (steady) await this.#watchPrimary(steady);
      else
        await clock.wait(
          defersHints ? Math.min(waitMs, CRITICAL_JOB_INTERVAL_MS) : waitMs,
          this.#wake.signal,
        );
    }
  }

  /** Never rejects: the next HA cycle runs the same rules, and reports an error in them. */
  async #watchPrimary({ observation, decision }: NonNullable<Cycle['steady']>): Promise<void> {
    const { clock, sources, status, fence, lease } = this.#options;
    const options = {
      clock,
      postgres: sources.postgres,
      lease: () => fence.limit(lease.facts()),
      onActivity: ({ memory, postgres }: Observation, since: number): void => {
        this.#memory = memory;
        status.observedPostgres(postgres, since);
        status.decided(decision, clock.now() + decision.wakeInMs);
      },
    };
    const last = { ...observation, memory: this.#memory };
    await watchPrimary(options, last, decision, this.#wake.signal).catch(() => undefined);
  }

  async #guardedCycle(): Promise<Cycle> {
    try {
      return await this.#cycle();
    } catch (error) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#options.log(
        'error',
        `unexpected error in the HA loop, please report it as a bug: ${text}`,
      );
      return { exit: null, waitMs: 1000, decision: { rule: ERROR_RULE, why: String(error) } };
    }
  }

  async #cycle(): Promise<Cycle> {
    const { sources, lease, jobs } = this.#options;
    const leadership = lease.leadership;
    // Read the job first, because the observation may not include what the job does in the meantime.
    const job = jobs.state;
    const ended = jobs.takeEnded();
    let partial = await beginObservation(sources, this.#options.settings());
    const fatalReason = await this.#options.onSeen(partial);
    if (fatalReason !== null) {
      const decision = { rule: 'start.refused', why: fatalReason } as const;
      return { exit: { code: 1, message: fatalReason }, waitMs: 0, decision };
    }
    // The leadership changed during the read, so the view may predate this member's own write (S3).
    if (lease.leadership !== leadership)
      partial = await beginObservation(sources, this.#options.settings());
    // Only a decision ends a suspension.
    const { exclusiveWork } = this.#options;
    const work = exclusiveWork && !partial.suspended && (await exclusiveWork(partial));
    if (work) return await this.#runExclusively(work);
    return await this.#decideAndAct(partial, job, ended);
  }

  async #runExclusively(work: ExclusiveWork): Promise<Cycle> {
    const { clock, status } = this.#options;
    const decision = { rule: 'busy.wait', why: 'an upgrade or a restore is in progress' } as const;
    status.decided(decision, clock.now());
    const restarts = await work(() => {
      this.#lastTick = clock.now();
    });
    const message = 'starting again with another data directory';
    if (restarts && !this.#stopping)
      return { exit: { code: 0, message, restarts }, waitMs: 0, decision };
    // A running job may still have a server to start and stop.
    const stops = this.#stopping && (restarts || !this.#options.jobs.running);
    const exit = stops ? { code: 0, message: 'stopped during an upgrade or a restore' } : null;
    return { exit, waitMs: 0, decision };
  }

  async #decideAndAct(
    partial: PartialObservation,
    job: JobState | null,
    ended: JobState | null,
  ): Promise<Cycle> {
    const { sources, lease, status, name } = this.#options;
    const settings = this.#options.settings();
    const memory = remember(this.#memory, {
      ...partial,
      name,
      ttlMs: settings.ttlMs,
      standbyTimeoutMs: settings.standbyTimeoutMs,
      paused: settings.paused,
      remoteServers: remoteServersOf(settings),
      lease: lease.facts(),
      job,
      ended,
    });
    const { node, slots } = this.#options.nodeState;
    this.#memory = rememberPersisted(memory, node, slots?.track(partial, settings.permanentSlots));
    status.observedPostgres(partial.postgres, partial.since);
    status.observedCluster(partial.cluster, this.#memory);
    const { postgres, since } = partial;
    this.#options.fencing.handle({ kind: 'observation', postgres, since });
    this.#options.beforeDecision?.(partial, settings);
    recordPromotion(this.#options, partial.postgres);
    recordElected(this.#options, this.#memory);
    const recorded = recordSuccessor(this.#options, this.#memory);
    if (this.#stopping) await recorded;
    await this.#recordLease(partial);
    await this.#inheritLeaseDeadline(partial);
    const frame = {
      name,
      settings,
      lease: this.#options.fence.limit(lease.facts()),
      job,
      request: this.#options.requests.waiting,
      scheduledRestart: this.#options.requests.scheduled,
      promise: this.#options.failsafe.standing,
      cascadePositions: this.#options.failsafe.cascadePositions,
      unreachable: this.#options.unreachable?.(),
      unreachableStandbys: this.#options.unreachableStandbys?.(),
      reachesStandbys: partial.suspended && this.#options.reachesStandbys?.(),
      awaitsVotes: partial.suspended && this.#options.awaitsVotes?.(),
      stopping: this.#stopping,
      watchdogFailure: this.#options.fence.watchdog.failure,
      memory: this.#memory,
    };
    const announced = this.#options.publisher.announce(partial, frame.lease.leaseId);
    const observation = await completeObservation(sources, partial, frame, this.#wake.signal);
    this.#memory = rememberAnswer(this.#memory, observation);
    const decision = this.#decide(observation);
    this.#memory = rememberFastForward(this.#memory, decision, observation.now);
    this.#updateWithdrawal(decision);
    this.#incidents.observed(observation, decision);
    this.#logDecision(decision, observation);
    this.#options.observer?.decided(observation, decision);
    return this.#carryOut(decision, observation, announced);
  }

  /** The second half of an HA cycle: act and publish. */
  async #carryOut(
    decision: Decision,
    observation: Observation,
    announced: Promise<void>,
  ): Promise<Cycle> {
    const { clock, status } = this.#options;
    status.decided(decision, clock.now() + decision.wakeInMs);
    const done = await this.#runSteps(decision, observation);
    const exit = done ? exitOf(decision) : null;
    await announced;
    // Publishing waits until the promotion has finished, so that etcd's write does not compete for the disk.
    const published = !startsJob(decision, 'promote') && (await this.#publish(observation, exit));
    this.#checkpoint.startIfDue(this.#memory);
    this.#options.observer?.cycleEnded();
    const finished = done && published && checkpointDone(status);
    return {
      exit,
      waitMs: done ? decision.wakeInMs : AFTER_FAILURE_MS,
      decision,
      ...(finished && onlyWatches(decision, observation) && { steady: { observation, decision } }),
    };
  }

  #decide(observation: Observation): Decision {
    const { clock, measures } = this.#options;
    const startedAt = clock.now();
    const decision = decide(observation);
    measures.decisions.observe(clock.now() - startedAt);
    return decision;
  }

  /** Records the lease on disk in advance, so that clients need not wait for that write after an election (F3). */
  async #recordLease({ cluster }: PartialObservation): Promise<void> {
    const { lease, nodeState, log } = this.#options;
    const { leaseId } = lease.facts();
    if (leaseId === null || leaseId === nodeState.node.leaseId || !cluster.known) return;
    // While the key is on a previous run's lease, keep that lease on record, even if this member was renamed.
    // Otherwise the next run would mistake its own key for another primary's.
    if (formerLeases(nodeState.node).includes(cluster.value.leader?.leaseId ?? '')) return;
    await nodeState
      .recordLease(leaseId)
      .catch((error: unknown) =>
        log('warning', `could not record the lease in node.record: ${String(error)}`),
      );
  }

  /**
   * Gives a running primary time to move a leader key that Patroni or a previous run left on another lease. No
   * other member can lead until that lease expires. Each lease counts once, or a lease that is still being
   * renewed would extend the deadline forever. The lease of another daemon with the same name does not count
   * (field D3).
   */
  async #inheritLeaseDeadline({ cluster, postgres }: PartialObservation): Promise<void> {
    const { sources, lease, name, settings } = this.#options;
    const leader = cluster.known ? cluster.value.leader : null;
    const leaseId = leader?.name === name ? leader.leaseId : null;
    if (leaseId === null || leaseId === this.#inheritedLeaseId || !cluster.known) return;
    const { formerLeaseIds, rebooted } = this.#memory;
    if (wonByTenure(cluster.value) && (!formerLeaseIds.includes(leaseId) || rebooted)) return;
    // The first login may take longer than the time that an adopted primary is given.
    const serves = postgres.ready === 'accepting' && perhapsPrimary(postgres);
    if (lease.facts().holdsLeaderKey || settings().paused || !serves) return;
    const askedAt = sources.clock.now();
    const remaining = await sources.store.leaseRemaining(leaseId).catch(() => null);
    if (remaining === null) return;
    this.#inheritedLeaseId = leaseId;
    // Subtract a second, because the remaining time is rounded up.
    lease.allow(leaseDeadline(askedAt, remaining.leftMs - 1000));
  }

  /** Tracks whether the decisions ask this member to withdraw, and updates the status before any step runs. */
  #updateWithdrawal(decision: Decision): void {
    const { jobs, clock, status } = this.#options;
    this.#memory = rememberWithdrawal(this.#memory, decision, jobs.running, clock.now());
    status.withdrawing = this.#memory.withdrawingSince !== null;
  }

  /** Logs a decision only if its reason or level differs from the previous one. */
  #logDecision(decision: Decision, observation: Observation): void {
    const last = this.#lastDecision;
    this.#lastDecision = decision;
    const level = levelOf(decision);
    if (last !== null && sameReason(last, decision) && levelOf(last) === level) return;
    this.#options.status.decisionChanged(decision, level);
    this.#options.log(
      level,
      `${loggedReason(decision, observation)} [${decision.rule}]`,
      decisionFields(decision, observation.job),
    );
    this.#options.decisions.append({
      at: this.#options.clock.wall().toISOString(),
      decision,
      observation,
    });
  }

  /** Returns false if a step failed. A failure skips the remaining steps, unless it is that of a maintenance step. */
  async #runSteps(decision: Decision, observation: Observation): Promise<boolean> {
    const failures: string[] = [];
    const events: MemoryEvent[] = [];
    for (const step of decision.steps) {
      try {
        await this.#options.act.carryOut(step, observation, events);
        this.#incidents.carriedOut(step, observation);
      } catch (error) {
        const text = `step ${step.do} failed: ${messageOf(error)}`;
        if (!this.#stepFailures.includes(text))
          this.#options.log(error instanceof StepRefused ? 'info' : 'warning', text, {
            event: 'step.failed',
            rule: decision.rule,
          });
        failures.push(text);
        if (MAINTENANCE_STEPS.includes(step.do)) continue;
        if (startsJob(decision, 'promote') && this.#options.lease.leadership !== null)
          events.push({ kind: 'promotion-failed', why: text, at: this.#options.clock.now() });
        await this.#clearUnrequestedPromotion(decision, observation);
        break;
      }
    }
    this.#memory = events.reduce(rememberEvent, this.#memory);
    this.#stepFailures = failures;
    return failures.length === 0;
  }

  /**
   * Winning the leader key records a pending promotion. If a step fails before the job starts, PostgreSQL was
   * never asked to promote, so the record is cleared.
   */
  async #clearUnrequestedPromotion({ steps }: Decision, observation: Observation): Promise<void> {
    if (this.#options.jobs.running || mayStillPromote(observation)) return;
    for (const step of steps) {
      if (step.do !== 'startJob' || step.job.kind !== 'promote') continue;
      await this.#options.nodeState
        .promotionNotRequested(step.job.claim)
        .catch((error: unknown) => this.#options.log('warning', String(error)));
    }
  }

  /** Returns false if etcd may lack some of this member's state. */
  async #publish(observation: Observation, exit: Exit | null): Promise<boolean> {
    if ((exit !== null && exit.code !== 0) || !observation.cluster.known) return false;
    try {
      await this.#options.publisher.publish(observation);
      // Success does not prove that a full etcd accepts writes: there may have been nothing to write, or no lease.
      if (observation.cluster.value.full) return false;
      if (this.#etcdRejection !== '')
        this.#options.log('info', 'etcd accepts writes again', { event: 'etcd.writes_resumed' });
      this.#etcdRejection = '';
      return true;
    } catch (error) {
      this.#logPublishFailure(error);
      return false;
    }
  }

  /** An unreachable etcd is reported elsewhere. One that only rejects writes would otherwise appear healthy. */
  #logPublishFailure(error: unknown): void {
    const text = messageOf(error);
    this.#options.log('debug', `could not publish this member's state: ${text}`);
    if (!(error instanceof StoreRefused) || text === this.#etcdRejection) return;
    this.#etcdRejection = text;
    this.#options.log('error', `etcd rejects writes, so no failover is possible: ${text}`, {
      event: 'etcd.writes_rejected',
    });
  }
}

function startsJob({ steps }: Decision, kind: JobKind): boolean {
  return steps.some((step) => step.do === 'startJob' && step.job.kind === kind);
}

function exitOf(decision: Decision): Exit | null {
  const step = decision.steps.find((candidate) => candidate.do === 'exit');
  return step?.do === 'exit' ? { code: step.code, message: step.message } : null;
}
