/** Starts the job that a decision names, checking the lease again before it creates a primary. */

import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import type { ProcessIdentity } from '../../base/proc.ts';
import { DEFAULT_STALL_MS } from '../../base/progress.ts';
import { requestedFailover } from '../../core/election/requested-candidate.ts';
import { successors, switchoverPreference } from '../../core/election/successors.ts';
import { archiveWaitMs } from '../../core/leader/archive-wait.ts';
import { mayStillPromote } from '../../core/leader/pending-promotion.ts';
import { PROMOTION_TRIES } from '../../core/memory/job-results.ts';
import { validHandover } from '../../core/memory/last-leader.ts';
import { stepTimeoutMs } from '../../core/memory/slow-cluster.ts';
import { NOT_RESTARTED } from '../../core/model/job-texts.ts';
import type { Memory } from '../../core/model/memory.ts';
import type { ClusterView, Job, Observation, Upstream } from '../../core/model/model.ts';
import { promotionMarginMs } from '../../core/model/timing.ts';
import { STILL_STARTING } from '../../core/operations/restart-reinit.ts';
import { commitsNeed, writesNeed } from '../../core/operations/stop-blocks-writes.ts';
import { isDownAfterFailedJob, memberNamed, upstreamOf } from '../../core/situation.ts';
import { slotsAtShutdown } from '../../core/slots/slots.ts';
import type { Fence } from '../../fence/fence.ts';
import type { Scripts } from '../../postgres/exec/scripts.ts';
import {
  NotBegun,
  type Postgres,
  PostgresError,
  type Progress,
  StillStarting,
  type Timeouts,
} from '../../postgres/postgres.ts';
import type { NodeState } from '../../state/state.ts';
import type { Store } from '../../store/store.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';
import { freshView } from '../observe/fresh-view.ts';
import type { Requests } from '../requests.ts';
import { type Jobs, reportStage } from './jobs.ts';
import { type PoolerControl, withPoolers } from './poolers.ts';
import { checkpoint, type SwitchoverOptions, switchOver } from './switchover.ts';

export interface JobStarterOptions {
  readonly clock: Clock;
  readonly postgres: Postgres;
  readonly lease: LeaseKeeper;
  readonly store: Pick<Store, 'read'>;
  readonly jobs: Jobs;
  readonly nodeState: NodeState;
  readonly requests: Requests;
  readonly fence: Pick<Fence, 'ready' | 'readyToLead' | 'guardDuring' | 'limit'>;
  /** The operator's scripts, such as `pre_promote` and `before_stop`. */
  readonly scripts: Scripts;
  /** Undefined: no pooler is configured. */
  readonly poolers?: (() => PoolerControl | undefined) | undefined;
  /** What the next restart of the primary runs while PostgreSQL is stopped. Undefined: nothing. */
  readonly whileStopped?: () => (() => Promise<void>) | undefined;
  readonly name: string;
  /** The HA loop's latest view of etcd, which is also updated during a job. Null before the first read. */
  readonly lastView: () => ClusterView | null;
  /** Whether the cluster was paused at the HA loop's latest read. */
  readonly isPaused?: () => boolean;
  /** Called when a promoted server accepts writes, before the job ends. */
  readonly onWritable?: (timeline: number) => void;
  /** PostgreSQL is shut down and the leader key released; its postmaster may still be archiving. */
  readonly onReleased?: () => void;
  /** As configured now; absent: the defaults. */
  readonly timeouts?: () => Timeouts | undefined;
  readonly log: Log;
}

/** A step's precondition no longer holds. The remaining steps are skipped, and the next HA cycle decides again. */
export class StepRefused extends Error {
  override readonly name = 'StepRefused';
}

/** From SIGQUIT to SIGKILL, ms. An immediate stop saves nothing, so there is no progress to wait for. */
const IMMEDIATE_TIMEOUT_MS = 15_000;
/** For a starting standby that replays nothing, ms: it may be waiting for its primary. */
const STANDBY_START_MS = 3_600_000;
/** After the leader key is released, for the election and for archiving the last segment, ms. */
const ELECTION_MS = 5000;
/** How long a candidate that lacks the shutdown checkpoint may receive nothing, ms. */
const CANDIDATE_STALL_MS = 10_000;

interface StartLimit {
  readonly timeoutMs: number;
  /** `timeoutMs` counts from the last progress of recovery. */
  readonly whileAdvancing: boolean;
}

type JobOf<K extends Job['kind']> = Extract<Job, { kind: K }>;

export class JobStarter {
  readonly #options: JobStarterOptions;

  constructor(options: JobStarterOptions) {
    this.#options = options;
  }

  /** @throws StepRefused; Error when another job is in progress */
  begin(job: Job, observation: Observation): void {
    const { jobs, postgres, nodeState, fence } = this.#options;
    switch (job.kind) {
      case 'bootstrap':
        jobs.begin(job, async (progress, signal) => {
          await fence.ready();
          const { systemIdentifier } = await postgres.bootstrap(progress, signal);
          await nodeState.forgetPromotions();
          return `initialized with system identifier ${systemIdentifier}`;
        });
        break;
      case 'clone':
        jobs.begin(job, async (progress, signal) => {
          await fence.ready();
          const source = await postgres.clone(
            job.from,
            progress,
            signal,
            job.basebackup,
            job.oldData,
          );
          await nodeState.forgetPromotions();
          return `replica has been created from ${source ?? job.from.name}`;
        });
        break;
      case 'rewind':
        jobs.begin(job, async (progress, signal) => {
          await fence.ready();
          await postgres.rewind(job.from, progress, signal);
          return `rewound to ${job.from.name}: ${job.why}`;
        });
        break;
      case 'start':
        this.#beginStart(job, observation);
        break;
      case 'stop':
        if (job.why === 'cluster demotion') this.#beginDemotion(job, observation);
        else this.#beginStop(job, observation);
        break;
      case 'promote':
        this.#beginPromotion(job, observation);
        break;
      case 'handover':
        this.#beginHandover(job, observation);
        break;
      case 'restart':
        this.#beginRestart(job, observation);
        break;
      case 'reinitialize':
        this.#beginReinitialize(job, observation);
        break;
    }
  }

  get #stallMs(): number {
    return this.#options.timeouts?.()?.stallMs ?? DEFAULT_STALL_MS;
  }

  #checkpointLimits(): Pick<SwitchoverOptions, 'stallMs' | 'checkpointLimitMs'> {
    return { stallMs: this.#stallMs, checkpointLimitMs: this.#options.timeouts?.()?.stopMs };
  }

  /** As in Patroni, primary_stop_timeout applies only to a primary in synchronous mode. */
  #fastStopLimits({ settings, postgres }: Observation): {
    readonly timeoutMs: number;
    readonly limitMs: number | undefined;
  } {
    const limitMs = this.#options.timeouts?.()?.stopMs;
    const primary = postgres.sql.known && !postgres.sql.value.inRecovery;
    const bounded = settings.synchronousMode !== 'off' && settings.primaryStopTimeoutMs > 0;
    if (!primary || !bounded) return { timeoutMs: this.#stallMs, limitMs };
    const timeoutMs = Math.min(settings.primaryStopTimeoutMs, limitMs ?? Number.POSITIVE_INFINITY);
    return { timeoutMs, limitMs: timeoutMs };
  }

  /**
   * A primary must start within primary_start_timeout. A value of 0 is meant for crashes: after a `planned`
   * stop, the start may take as long as recovery makes progress, like that of a standby.
   */
  #startLimit(as: 'primary' | 'standby', { settings }: Observation, planned: boolean): StartLimit {
    if (as === 'standby') return { timeoutMs: STANDBY_START_MS, whileAdvancing: true };
    if (planned && settings.primaryStartTimeoutMs === 0)
      return { timeoutMs: this.#stallMs, whileAdvancing: true };
    return { timeoutMs: Math.max(1000, settings.primaryStartTimeoutMs), whileAdvancing: false };
  }

  #beginStop(job: JobOf<'stop'>, observation: Observation): void {
    const { mode, becomeStandby } = job;
    const { jobs, postgres, scripts, lastView } = this.#options;
    const awaitArchiver = (): boolean => {
      const cluster = observation.stopping ? lastView() : null;
      return cluster !== null && !writesNeed(observation, cluster);
    };
    jobs.begin(job, async (progress) => {
      const fast = mode === 'fast';
      if (fast && mayDelayStop(observation)) {
        // Without etcd the lease is running out, and the shutdown needs the time.
        if (observation.cluster.known && !awaitArchiver())
          await postgres.prepareStop?.({ stopArchiver: true });
        await scripts.beforeStop();
      }
      await postgres.stop(mode, {
        becomeStandby,
        ...(fast ? this.#fastStopLimits(observation) : { timeoutMs: IMMEDIATE_TIMEOUT_MS }),
        onProgress: () => reportStage(progress, 'stopping'),
        awaitArchiver,
      });
      return 'PostgreSQL is stopped';
    });
  }

  /** Walsenders get longer than in other stops: the other site may be far away. */
  #beginDemotion(job: JobOf<'stop'>, observation: Observation): void {
    const { clock, jobs, postgres, scripts, log } = this.#options;
    jobs.begin(job, async (progress) => {
      await checkpoint({ clock, postgres, log, canWait: false, ...this.#checkpointLimits() });
      await postgres.prepareStop?.({});
      await scripts.beforeStop();
      reportStage(progress, 'stopping');
      let sendUntil = Number.NEGATIVE_INFINITY;
      await postgres.stop('fast', {
        ...this.#fastStopLimits(observation),
        becomeStandby: true,
        onProgress: () => reportStage(progress, 'stopping'),
        onShutDown: () => {
          sendUntil = clock.now() + CANDIDATE_STALL_MS;
        },
        holdSenders: () => clock.now() < sendUntil,
      });
      return 'PostgreSQL is stopped';
    });
  }

  #beginStart(job: JobOf<'start'>, observation: Observation): void {
    const { jobs, postgres, fence } = this.#options;
    if (job.as === 'primary') this.#mustHoldLease(observation.settings.ttlMs);
    const { timeoutMs, whileAdvancing } = this.#startLimit(
      job.as,
      observation,
      isDownAfterFailedJob(observation),
    );
    jobs.begin(job, async (progress, signal) => {
      await (job.as === 'primary' ? fence.readyToLead() : fence.ready());
      if (job.as === 'primary') this.#mustHoldLease(observation.settings.ttlMs);
      const upstream = job.as === 'standby' ? job.upstream : null;
      const door = job.door === true;
      await postgres.start(job.as, upstream, timeoutMs, progress, signal, door, whileAdvancing);
      return `PostgreSQL is up as ${job.as}`;
    });
  }

  #beginPromotion(job: JobOf<'promote'>, observation: Observation): void {
    const { claim } = job;
    const { jobs, postgres, nodeState, fence, scripts } = this.#options;
    this.#mustHoldLease(observation.settings.ttlMs);
    // An fsync shows no progress. On a hung disk all tries together fail in about stall_timeout.
    const recordMs = this.#stallMs / PROMOTION_TRIES;
    let asked = mayStillPromote(observation);
    const promoted = async (progress: Progress, signal: AbortSignal): Promise<number> => {
      await scripts.prePromote(signal);
      progress('promoting');
      // The record must be on disk before the promotion is requested. The write overlaps the preparation.
      const record = nodeState.promoting(claim, postmasterOf(observation), recordMs);
      const recorded = Promise.all([record, fence.readyToLead()]);
      recorded.catch(() => undefined);
      const permission = async (server: ProcessIdentity): Promise<void> => {
        await recorded;
        // PostgreSQL may have been restarted during pre_promote, so record the postmaster that is really asked
        // (S1).
        await nodeState.promoting(claim, server, recordMs);
        this.#mustHoldLease(observation.settings.ttlMs);
        asked = true;
      };
      const cluster = clusterOf(observation);
      return postgres.promote(claim, this.#stallMs, permission, this.#options.onWritable, {
        onProgress: () => progress('promoting'),
        queryMs: stepTimeoutMs(observation),
        archiveWaitMs: archiveWaitMs(observation, cluster),
        expectsRewind: (validHandover({ observation, cluster })?.floorLsn ?? null) === null,
      });
    };
    jobs.begin(job, async (progress, signal) => {
      const timeline = await promoted(progress, signal).catch(async (error: unknown) => {
        // A promotion that was never requested cannot complete later, so its record is cleared.
        if (!asked) await nodeState.promotionNotRequested(claim).catch(() => undefined);
        throw error;
      });
      if (timeline !== claim) {
        this.#options.log(
          'warning',
          `promoted to timeline ${timeline}, although ${claim} was reserved`,
        );
        await nodeState.promoting(timeline, null, recordMs);
      }
      return `promoted to timeline ${timeline}`;
    });
  }

  /** Checks, at the moment of acting, that this member leads and its deadline is far enough away (S1, field D6). */
  #mustHoldLease(ttlMs: number): void {
    const { holdsLeaderKey, deadline } = this.#options.fence.limit(this.#options.lease.facts());
    const left = deadline === null ? 0 : deadline - this.#options.clock.now();
    if (!holdsLeaderKey || left < promotionMarginMs(ttlMs)) {
      throw new StepRefused(
        `the leader lease is not held or expires too soon (${Math.round(left)} ms left)`,
      );
    }
  }

  #beginHandover(job: JobOf<'handover'>, observation: Observation): void {
    const { jobs, postgres, lease, clock, name, log, scripts, lastView } = this.#options;
    const cluster = clusterOf(observation);
    const candidates = upstreamsOf(cluster, job.candidates);
    const { timeoutMs, limitMs } = this.#fastStopLimits(observation);
    // Without a candidate, clients would wait for a primary that does not come.
    const control = candidates.length > 0 ? this.#poolersOf(observation) : undefined;
    const work = withPoolers(control, async (progress, _signal, poolers) => {
      // Unreachable candidates must not be treated as no candidates, which releases the key without waiting (F4).
      if (candidates.length === 0 && job.candidates.length > 0)
        throw new NotBegun(`no usable conn_url for ${job.candidates.join(', ')}`);
      return switchOver(
        {
          clock,
          postgres,
          lease,
          name,
          candidates,
          latecomers: () => this.#latecomers(observation),
          priorityOf: (candidate) => switchoverPreference(candidate, lastView() ?? cluster),
          named: job.named,
          canWait: job.request !== null && requestedFailover(cluster) === null,
          hurries: job.degradation !== undefined && observation.settings.synchronousMode !== 'off',
          patienceMs: CANDIDATE_STALL_MS,
          ...this.#checkpointLimits(),
          stopTimeoutMs: timeoutMs,
          stopLimitMs: limitMs,
          pausePoolers: poolers?.pause,
          onReleased: () => {
            this.#options.onReleased?.();
            poolers?.release();
          },
          keepsArchiver: () => this.#keepsArchiver(job, observation),
          isNeeded: (afterMs) =>
            afterMs >= ELECTION_MS && writesNeed(observation, lastView() ?? cluster),
          whyCancelled: () => this.#whyCancelled(job, observation),
          beforeStop: () => scripts.beforeStop(),
          systemIdentifier: observation.postgres.sql.known
            ? observation.postgres.sql.value.systemIdentifier
            : '',
          // The HA loop goes on writing `/status` during the job, and the release must not undo that.
          kept: (onDisk) => {
            const latest = { known: true, value: lastView() ?? cluster } as const;
            return slotsAtShutdown({ ...observation, cluster: latest }, onDisk);
          },
          log,
        },
        progress,
      );
    });
    jobs.begin(job, work);
  }

  /** Only a running primary has clients to hold. */
  #poolersOf({ postgres: { sql } }: Observation): PoolerControl | undefined {
    return sql.known && !sql.value.inRecovery ? this.#options.poolers?.() : undefined;
  }

  /** Whether the shutdown waits for the archiver: only if the daemon cannot archive instead, and writes can wait. */
  async #keepsArchiver(job: JobOf<'handover'>, observation: Observation): Promise<boolean> {
    const { postgres, lastView, log } = this.#options;
    const archiver = await postgres.archiver?.();
    if (!archiver) return true;
    if (job.thenStandby && !archiver.library) return false;
    const needed =
      job.candidates.length === 0 || commitsNeed(observation, lastView() ?? clusterOf(observation));
    // An archiver that keeps up gets the segment that the shutdown completes.
    if (!needed || archiver.backlog <= 1) return true;
    log(
      'warning',
      `stopping PostgreSQL with ${archiver.backlog} WAL files not archived, because writes depend on this member; archiving resumes when it runs again`,
    );
    return false;
  }

  #whyCancelled({ request }: JobOf<'handover'>, observation: Observation): string | null {
    const { lastView, isPaused } = this.#options;
    if (request === null) return null;
    if (!observation.settings.paused && isPaused?.()) return 'the cluster was paused';
    const { failover } = lastView() ?? clusterOf(observation);
    return failover?.modRevision === request ? null : 'the failover key was removed or replaced';
  }

  async #latecomers(observation: Observation): Promise<readonly Upstream[]> {
    const { clock, store } = this.#options;
    const cluster = await freshView(clock, store).catch((cause: unknown) => {
      const text = `cannot read the members from etcd (${String(cause)}); keeping the lease`;
      throw new PostgresError(text, { cause });
    });
    const names = successors(cluster, observation.name, observation.settings);
    const upstreams = upstreamsOf(cluster, names);
    if (upstreams.length === 0 && names.length > 0)
      throw new PostgresError(`no usable conn_url for ${names.join(', ')}; keeping the lease`);
    return upstreams;
  }

  /** The lease is renewed during the restart, and checked again before PostgreSQL starts as a primary (S1). */
  #beginRestart(job: JobOf<'restart'>, observation: Observation): void {
    const { clock, jobs, postgres, log, fence, scripts, lease } = this.#options;
    const primary = job.as === 'primary';
    if (primary) this.#mustHoldLease(observation.settings.ttlMs);
    const { timeoutMs, whileAdvancing } =
      job.timeoutMs === null
        ? this.#startLimit(job.as, observation, true)
        : { timeoutMs: job.timeoutMs, whileAdvancing: false };
    const before = { clock, postgres, log, canWait: primary, ...this.#checkpointLimits() };
    const whileStopped = primary ? this.#options.whileStopped?.() : undefined;
    const { cluster } = observation;
    const standbys = cluster.known ? cluster.value.members.map(({ name }) => name) : [];
    const work = withPoolers(this.#poolersOf(observation), (progress, signal, poolers) =>
      this.#runAndAnswer(job.request, 'restart', 'restarted successfully', async () => {
        if (observation.postgres.postmaster.kind !== 'none') {
          reportStage(progress, 'before-stop');
          // On a replica this is a restartpoint, which also shortens the replay after the start.
          await checkpoint(before).catch((error: unknown) => {
            throw new StepRefused(messageOf(error));
          });
          await postgres.prepareStop?.({ stopArchiver: whileStopped === undefined });
          await scripts.beforeStop();
          if (poolers) await poolers.pause();
        }
        if (signal.aborted) throw new PostgresError('the restart was cancelled');
        reportStage(progress, 'stopping');
        let sendUntil: number | undefined;
        // Write standby.signal, so that any later start yields a standby if this daemon dies now (S8).
        await postgres.stop('fast', {
          becomeStandby: true,
          ...this.#fastStopLimits(observation),
          onProgress: () => reportStage(progress, 'stopping'),
          awaitArchiver: () => whileStopped !== undefined,
          // A major upgrade fails unless the standby that keeps the old data has the shutdown checkpoint.
          holdSenders: () => {
            sendUntil ??= clock.now() + Math.min(CANDIDATE_STALL_MS, this.#stallMs / 2);
            return whileStopped !== undefined && clock.now() < sendUntil;
          },
          // The standbys must not be disconnected together with a consumer that delays the shutdown.
          ...(whileStopped && { failoverCandidates: standbys, awaitsConsumers: true }),
        });
        if (whileStopped) await whileStopped();
        if (signal.aborted) throw new PostgresError('the restart was cancelled');
        await (primary ? fence.readyToLead() : fence.ready());
        // In pause there is no deadline and no failover, and no later HA cycle would start the server.
        const { paused, ttlMs } = observation.settings;
        if (primary && !(paused && lease.leadership !== null)) this.#mustHoldLease(ttlMs);
        progress('starting');
        await postgres.start(
          job.as,
          job.upstream,
          timeoutMs,
          progress,
          signal,
          job.door,
          whileAdvancing,
        );
        return `PostgreSQL is up again as ${job.as}`;
      }),
    );
    jobs.begin(job, work);
    if (job.request !== null) this.#options.requests.begun(job.request);
  }

  #beginReinitialize(job: JobOf<'reinitialize'>, { postgres: before }: Observation): void {
    const { jobs, postgres, nodeState, requests } = this.#options;
    // A signal file would make an empty data directory non-empty, and the clone would refuse to replace it.
    const becomeStandby = !['absent', 'empty'].includes(before.dataDirectory.kind);
    jobs.begin(job, async (progress, signal) => {
      reportStage(progress, 'stopping');
      const timeoutMs = IMMEDIATE_TIMEOUT_MS;
      await postgres.stop('immediate', { becomeStandby, timeoutMs });
      await this.#options.fence.ready();
      const source = await postgres.clone(job.from, progress, signal, job.basebackup, 'discard');
      await nodeState.forgetPromotions();
      return `reinitialized from ${source ?? job.from.name}`;
    });
    requests.settle(job.request, { status: 200, text: 'reinitialize started', why: null });
  }

  /** Runs `work` and answers the REST request, if there is one, with the outcome. */
  async #runAndAnswer(
    request: number | null,
    what: string,
    success: string,
    work: () => Promise<string>,
  ): Promise<string> {
    const settle = (status: number, text: string, why: string): void => {
      if (request !== null) this.#options.requests.settle(request, { status, text, why });
    };
    try {
      const why = await work();
      settle(200, success, why);
      return why;
    } catch (error) {
      const why = messageOf(error);
      settle(503, error instanceof StillStarting ? STILL_STARTING : `${what} failed`, why);
      // A refusal is not a failed start, and must not lead to a failover.
      if (error instanceof StepRefused) return `${NOT_RESTARTED}: ${why}`;
      throw error;
    }
  }
}

/** A primary without the leader key must stop at once, without waiting for scripts (S1). */
function mayDelayStop({ postgres, lease }: Observation): boolean {
  return lease.holdsLeaderKey || (postgres.sql.known && postgres.sql.value.inRecovery);
}

/** Identifies the running postmaster for the promotion record; null if there is none. */
export function postmasterOf({ postgres }: Observation): Memory['promotionAsked'] {
  const { postmaster } = postgres;
  if (postmaster.kind !== 'alive') return null;
  return { pid: postmaster.pid, startTicks: postmaster.startTicks };
}

export function clusterOf(observation: Observation): ClusterView {
  if (!observation.cluster.known) throw new StepRefused('etcd is unreachable');
  return observation.cluster.value;
}

export function refuseUnless(done: boolean, why: string): void {
  if (!done) throw new StepRefused(why);
}

function upstreamsOf(cluster: ClusterView, names: readonly string[]): readonly Upstream[] {
  return names.flatMap((name) => {
    const member = memberNamed(cluster, name);
    return (member && upstreamOf(member)) ?? [];
  });
}
