/**
 * The tick: look, decide, act, publish; then wait for a hint or for the time that the decision
 * named. One tick at a time; everything from outside is only a hint to look again.
 */

import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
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
import type { Decision, JobKind, Observation, Step } from '../core/model/model.ts';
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
import { isHurried, type Jobs } from './act/jobs.ts';
import { watchPrimary } from './between-cycles.ts';
import type { Failsafe } from './failsafe/failsafe.ts';
import type { Fencing } from './fencing.ts';
import { FirstCheckpoint } from './first-checkpoint.ts';
import { type HintCode, Incidents } from './incidents.ts';
import type { LeaseKeeper } from './lease/renewal.ts';
import { decisionFields } from './log-fields.ts';
import { complete, look, type Sources } from './observe/observe.ts';
import type { PartialObservation } from './observe/partial-observation.ts';
import { recordElected, recordPromotion, recordSuccessor } from './promotion-record.ts';
import { checkpointDone, type Publisher } from './publish.ts';
import type { Requests } from './requests.ts';

/** The rule of a tick that came to no decision. */
const FAILED = 'loop.error';
/** After a step that failed, look again this soon, ms. */
const AFTER_FAILURE_MS = 250;
/** Nothing builds on these: one that fails keeps neither commits from their standbys nor a standby from its leader. */
const UPKEEP: readonly Step['do'][] = ['writeInitialize', 'writeConfig', 'writeHistory', 'slots'];
/** Between two looks while clients wait for a job, ms. */
const HURRIED_MS = 250;

/** Follows the HA loop without influencing it: each method returns at once and never throws. */
export interface LoopObserver {
  /** Before the decision is carried out. */
  decided(observation: Observation, decision: Decision): void;
  /** After its steps, so that the observer's own writes do not compete with them. */
  cycleEnded(): void;
}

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
  /** Effective policy may have changed with what was read. A text: the daemon must not go on. */
  readonly onSeen: (observation: PartialObservation) => Promise<string | null>;
  /** Called with the settings that this cycle's decision will use. */
  readonly beforeDecision?: (observation: PartialObservation, settings: Settings) => void;
  readonly unreachable?: () => Observation['unreachable'];
  readonly unreachableStandbys?: () => Observation['unreachableStandbys'];
  readonly observer?: LoopObserver | undefined;
  readonly log: Log;
}

export interface Exit {
  readonly code: number;
  readonly message: string;
}

interface Cycle {
  readonly exit: Exit | null;
  readonly waitMs: number;
  readonly decision: Pick<Decision, 'rule' | 'why'>;
  /** Present if nothing is left to do but to watch the standbys. */
  readonly steady?: { readonly observation: Observation; readonly decision: Decision };
}

export class Loop {
  readonly #options: LoopOptions;
  #memory: Memory;
  #wake = new AbortController();
  #stopping = false;
  #told: Decision | null = null;
  /** Of the last decision's steps: each is told once. */
  #failures: readonly string[] = [];
  #refused = '';
  readonly #checkpoint: FirstCheckpoint;
  readonly #incidents: Incidents;
  #lastTick: number;
  /** The foreign lease that a primary was given time by. */
  #inherited: string | null = null;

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
    // Without a reason an error is made for it, with its stack, at every hint.
    if (!this.#hurried()) this.#wake.abort(why);
  }

  /** There is nothing to decide, and clients wait; without the key there is much to decide about a promotion. */
  #hurried(): boolean {
    const { jobs, lease, clock } = this.#options;
    if (!isHurried(jobs.state, clock.now())) return false;
    return jobs.state?.kind !== 'promote' || lease.leadership !== null;
  }

  /** The agent has been told to stop. */
  stop(): void {
    this.#stopping = true;
    this.hint('shutdown requested');
  }

  /** When the last tick came to its end, monotonic ms. One that failed counts only while a primary serves. */
  get lastTick(): number {
    return this.#lastTick;
  }

  /** What fails here may fail everywhere: that is no reason to stop the one server that works. */
  #serves(): boolean {
    try {
      const sql = this.#options.status.snapshot().postgres?.sql;
      return sql?.known === true && !sql.value.inRecovery;
    } catch {
      return false;
    }
  }

  /** Ticks until a decision says to exit. Never rejects. */
  async run(): Promise<Exit> {
    const { clock, status, measures } = this.#options;
    for (;;) {
      // Hints that come while the tick runs are about things it may have missed.
      if (this.#wake.signal.aborted) this.#wake = new AbortController();
      const begun = clock.now();
      const { exit, waitMs, decision, steady } = await this.#guardedTick();
      if (exit !== null) return exit;
      if (decision.rule !== FAILED || this.#serves()) this.#lastTick = clock.now();
      measures.ticks.observe(clock.now() - begun);
      status.decided(decision, clock.now() + waitMs);
      const hurried = this.#hurried();
      // What came while the tick began the job is the news of the key that it took.
      if (hurried) this.#wake = new AbortController();
      if (steady) await this.#watchPrimary(steady);
      else await clock.wait(hurried ? Math.min(waitMs, HURRIED_MS) : waitMs, this.#wake.signal);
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
        status.sawPostgres(postgres, since);
        status.decided(decision, clock.now() + decision.wakeInMs);
      },
    };
    const last = { ...observation, memory: this.#memory };
    await watchPrimary(options, last, decision, this.#wake.signal).catch(() => undefined);
  }

  async #guardedTick(): Promise<Cycle> {
    try {
      return await this.#tick();
    } catch (error) {
      const text = error instanceof Error ? (error.stack ?? error.message) : String(error);
      this.#options.log(
        'error',
        `unexpected error in the HA loop, please report it as a bug: ${text}`,
      );
      return { exit: null, waitMs: 1000, decision: { rule: FAILED, why: String(error) } };
    }
  }

  async #tick(): Promise<Cycle> {
    const { sources, lease, jobs, status, name } = this.#options;
    const leadership = lease.leadership;
    // As it was before the look: what a job does while the look goes on may not be in it.
    const job = jobs.state;
    const ended = jobs.takeEnded();
    let partial = await look(sources, this.#options.settings());
    const obstacle = await this.#options.onSeen(partial);
    if (obstacle !== null) {
      const decision = { rule: 'start.refused', why: obstacle } as const;
      return { exit: { code: 1, message: obstacle }, waitMs: 0, decision };
    }
    // The leader key was moved meanwhile: the view is older than this node's own write (S3).
    if (lease.leadership !== leadership) partial = await look(sources, this.#options.settings());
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
    status.sawPostgres(partial.postgres, partial.since);
    status.looked(partial.cluster, this.#memory);
    const { postgres, since } = partial;
    this.#options.fencing.handle({ kind: 'observation', postgres, since });
    this.#options.beforeDecision?.(partial, settings);
    recordPromotion(this.#options, partial.postgres);
    recordElected(this.#options, this.#memory);
    const recorded = recordSuccessor(this.#options, this.#memory);
    if (this.#stopping) await recorded;
    await this.#recordLease(partial);
    await this.#inherit(partial);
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
      stopping: this.#stopping,
      watchdogFailure: this.#options.fence.watchdog.failure,
      memory: this.#memory,
    };
    const announced = this.#options.publisher.announce(partial, frame.lease.leaseId);
    const observation = await complete(sources, partial, frame, this.#wake.signal);
    this.#memory = rememberAnswer(this.#memory, observation);
    const decision = this.#decide(observation);
    this.#memory = rememberFastForward(this.#memory, decision, observation.now);
    this.#withdraw(decision);
    this.#incidents.observed(observation, decision);
    this.#tell(decision, observation);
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
    const done = await this.#act(decision, observation);
    const exit = done ? exitOf(decision) : null;
    await announced;
    // What a promotion changes is published when it is over; until then it would only use the disk.
    const published = !begins(decision, 'promote') && (await this.#publish(observation, exit));
    this.#checkpoint.look(this.#memory);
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
    const begun = clock.now();
    const decision = decide(observation);
    measures.decisions.observe(clock.now() - begun);
    return decision;
  }

  /** Long before a leader key is bound to it: after a campaign clients would wait for the disk (F3). */
  async #recordLease({ cluster }: PartialObservation): Promise<void> {
    const { lease, nodeState, log } = this.#options;
    const { leaseId } = lease.facts();
    if (leaseId === null || leaseId === nodeState.node.leaseId || !cluster.known) return;
    // Until the key is moved from an earlier life's lease, the next life has to know that one.
    // Also under a former name of this member: else its own key looks like another primary's.
    if (formerLeases(nodeState.node).includes(cluster.value.leader?.leaseId ?? '')) return;
    await nodeState
      .leading(leaseId)
      .catch((error: unknown) =>
        log('warning', `could not record the lease in node.record: ${String(error)}`),
      );
  }

  /**
   * Whoever looked after a running primary before, Patroni or an earlier life, has left the key on a lease of its own.
   * Until its end nobody else leads, and the primary may take the key over; once, or one that is still renewed keeps
   * it alive. A lease that another daemon of this name has won gives nothing (field D3).
   */
  async #inherit({ cluster, postgres }: PartialObservation): Promise<void> {
    const { sources, lease, name, settings } = this.#options;
    const leader = cluster.known ? cluster.value.leader : null;
    const leaseId = leader?.name === name ? leader.leaseId : null;
    if (leaseId === null || leaseId === this.#inherited || !cluster.known) return;
    const { formerLeaseIds, rebooted } = this.#memory;
    if (wonByTenure(cluster.value) && (!formerLeaseIds.includes(leaseId) || rebooted)) return;
    // The first login may take longer than the time that an adopted primary is given.
    const serves = postgres.ready === 'accepting' && perhapsPrimary(postgres);
    if (lease.facts().holdsLeaderKey || settings().paused || !serves) return;
    const askedAt = sources.clock.now();
    const life = await sources.store.leaseRemaining(leaseId).catch(() => null);
    if (life === null) return;
    this.#inherited = leaseId;
    // What is left is rounded up to seconds.
    lease.allow(leaseDeadline(askedAt, life.leftMs - 1000));
  }

  /** Asked as long as decisions say so; published before anything else is done. */
  #withdraw(decision: Decision): void {
    const { jobs, clock, status } = this.#options;
    this.#memory = rememberWithdrawal(this.#memory, decision, jobs.running, clock.now());
    status.withdrawing = this.#memory.withdrawingSince !== null;
  }

  #tell(decision: Decision, observation: Observation): void {
    const last = this.#told;
    this.#told = decision;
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

  /** False when a step failed; but for upkeep the rest was not carried out then. */
  async #act(decision: Decision, observation: Observation): Promise<boolean> {
    const failures: string[] = [];
    const events: MemoryEvent[] = [];
    for (const step of decision.steps) {
      try {
        await this.#options.act.carryOut(step, observation, events);
        this.#incidents.carriedOut(step, observation);
      } catch (error) {
        const text = `step ${step.do} failed: ${messageOf(error)}`;
        if (!this.#failures.includes(text))
          this.#options.log(error instanceof StepRefused ? 'info' : 'warning', text, {
            event: 'step.failed',
            rule: decision.rule,
          });
        failures.push(text);
        if (UPKEEP.includes(step.do)) continue;
        if (begins(decision, 'promote') && this.#options.lease.leadership !== null)
          events.push({ kind: 'promotion-failed', why: text, at: this.#options.clock.now() });
        await this.#forgetUnasked(decision, observation);
        break;
      }
    }
    this.#memory = events.reduce(rememberEvent, this.#memory);
    this.#failures = failures;
    return failures.length === 0;
  }

  /**
   * The key was won, and with it the promotion recorded, but the tick did not come to it: a server that was
   * never told is not one that may still be promoted.
   */
  async #forgetUnasked({ steps }: Decision, observation: Observation): Promise<void> {
    if (this.#options.jobs.running || mayStillPromote(observation)) return;
    for (const step of steps) {
      if (step.do !== 'startJob' || step.job.kind !== 'promote') continue;
      await this.#options.nodeState
        .notAsked(step.job.claim)
        .catch((error: unknown) => this.#options.log('warning', String(error)));
    }
  }

  /** False: etcd may lack something that this member has to publish. */
  async #publish(observation: Observation, exit: Exit | null): Promise<boolean> {
    if ((exit !== null && exit.code !== 0) || !observation.cluster.known) return false;
    try {
      await this.#options.publisher.publish(observation);
      // There may have been nothing to write, or no lease to write it with.
      if (observation.cluster.value.full) return false;
      if (this.#refused !== '')
        this.#options.log('info', 'etcd accepts writes again', { event: 'etcd.writes_resumed' });
      this.#refused = '';
      return true;
    } catch (error) {
      this.#complain(error);
      return false;
    }
  }

  /** A store that is away is told of elsewhere; one that says no to every write looks healthy otherwise. */
  #complain(error: unknown): void {
    const text = messageOf(error);
    this.#options.log('debug', `could not publish this member's state: ${text}`);
    if (!(error instanceof StoreRefused) || text === this.#refused) return;
    this.#refused = text;
    this.#options.log('error', `etcd rejects writes, so no failover is possible: ${text}`, {
      event: 'etcd.writes_rejected',
    });
  }
}

function begins({ steps }: Decision, kind: JobKind): boolean {
  return steps.some((step) => step.do === 'startJob' && step.job.kind === kind);
}

function exitOf(decision: Decision): Exit | null {
  const step = decision.steps.find((candidate) => candidate.do === 'exit');
  return step?.do === 'exit' ? { code: step.code, message: step.message } : null;
}
