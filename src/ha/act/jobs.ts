/** Runs long operations on the local PostgreSQL as jobs, one at a time (rule S9). */
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { TimeLeft } from '../../base/time-left.ts';
import { purposeOf, STAGE_TEXT } from '../../core/model/job-texts.ts';
import type { Job, JobStage, JobState } from '../../core/model/model.ts';
import { GuardError } from '../../fence/guard.ts';
import { PromotionRefused } from '../../postgres/exec/scripts.ts';
import { NotBegun, type Progress } from '../../postgres/postgres.ts';

/** A longer promotion is replaying a backlog of WAL or waiting for the operator's script. */
const USUAL_PROMOTION_MS = 2000;

/**
 * True while clients wait for the job: from the shutdown in a switchover, and early in a promotion. The job
 * watches the server itself and wakes the HA loop when it ends, so nothing needs deciding meanwhile (F4).
 */
export function isTimeCritical(job: JobState | null, now: number): boolean {
  if (job === null || job.outcome !== null) return false;
  if (job.kind === 'promote') return now - job.startedAt < USUAL_PROMOTION_MS;
  return job.kind === 'handover' && job.stoppingSince !== undefined;
}

export type JobBody = (progress: Progress, signal: AbortSignal) => Promise<string>;

/** Reports a stage that has a fixed text. */
export function reportStage(progress: Progress, stage: keyof typeof STAGE_TEXT): void {
  progress(STAGE_TEXT[stage], undefined, stage);
}

const clones = (kind: Job['kind']): boolean => kind === 'clone' || kind === 'reinitialize';

export class Jobs {
  readonly #clock: Clock;
  readonly #onEnd: (job: JobState) => void;
  readonly #onStopping: () => void;
  readonly #onBegin: (job: JobState) => void;
  #state: JobState | null = null;
  #abort: AbortController | null = null;
  #ended: JobState | null = null;
  #cloneError: string | undefined;
  #fencedAt = Number.NEGATIVE_INFINITY;
  #current: Promise<void> = Promise.resolve();

  constructor(
    clock: Clock,
    onEnd: (job: JobState) => void,
    onStopping: () => void = () => undefined,
    onBegin: (job: JobState) => void = () => undefined,
  ) {
    this.#clock = clock;
    this.#onEnd = onEnd;
    this.#onStopping = onStopping;
    this.#onBegin = onBegin;
  }

  /** The job in progress, or the last one that ended. */
  get state(): JobState | null {
    return this.#state;
  }

  /** Why the latest clone failed. It outlasts `state`, because a start on the former data follows at once. */
  get cloneError(): string | undefined {
    return this.#cloneError;
  }

  get running(): boolean {
    return this.#state !== null && this.#state.outcome === null;
  }

  /** Returns the job that has ended since the last call, if any. */
  takeEnded(): JobState | null {
    const ended = this.#ended;
    this.#ended = null;
    const outcome = ended?.outcome ?? null;
    if (ended === null || outcome === null || ended.startedAt > this.#fencedAt) return ended;
    return { ...ended, outcome: { ...outcome, fenced: true } };
  }

  /**
   * Begins `work`; does not wait for it. What it returns or throws becomes the outcome.
   * @throws Error when another job is in progress
   */
  begin(job: Job, work: JobBody): void {
    const { kind } = job;
    if (this.running)
      throw new Error(`${this.#state?.kind ?? 'a job'} is in progress, ${kind} cannot begin`);
    const abort = new AbortController();
    this.#abort = abort;
    if (clones(kind)) this.#cloneError = undefined;
    const startedAt = this.#clock.now();
    const first = { stage: 'beginning', phase: STAGE_TEXT.beginning } as const;
    this.#state = { kind, ...purposeOf(job), startedAt, outcome: null, ...first };
    this.#onBegin(this.#state);
    const timeLeft = new TimeLeft();
    const progress: Progress = (phase, percent, stage = 'other') =>
      this.#progress(timeLeft.describe(phase, percent, this.#clock.now()), percent, stage);
    this.#current = work(progress, abort.signal).then(
      (why) => this.#end(true, why),
      (error: unknown) =>
        this.#end(false, messageOf(error), {
          ...(error instanceof PromotionRefused ? { refused: true as const } : {}),
          ...(error instanceof GuardError || error instanceof NotBegun
            ? { notBegun: true as const }
            : {}),
        }),
    );
  }

  cancel(): void {
    this.#abort?.abort();
  }

  /** Notes that PostgreSQL was fenced, so that the resulting error does not count as a failure of the job. */
  fenced(): void {
    this.#fencedAt = this.#clock.now();
  }

  /** Resolves when the present job has ended. */
  idle(): Promise<void> {
    return this.#current;
  }

  #progress(phase: string, percent: number | undefined, stage: JobStage): void {
    if (this.#state === null || this.#state.outcome !== null) return;
    const heardAt = this.#clock.now();
    const stops = stage === 'stopping' && this.#state.stoppingSince === undefined;
    const stopping = stops ? { stoppingSince: heardAt } : {};
    this.#state = { ...this.#state, stage, phase, percent, heardAt, ...stopping };
    // Publish at once that this member now refuses clients (field D7).
    if (stops) this.#onStopping();
  }

  #end(ok: boolean, why: string, how: { refused?: true; notBegun?: true } = {}): void {
    if (this.#state === null) return;
    const outcome = { ok, why, endedAt: this.#clock.now(), ...how };
    this.#state = { ...this.#state, outcome };
    this.#ended = this.#state;
    if (!ok && clones(this.#state.kind)) this.#cloneError = why;
    this.#onEnd(this.#state);
  }
}
