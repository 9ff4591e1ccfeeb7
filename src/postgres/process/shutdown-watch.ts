/** Tracks whether a fast shutdown makes progress, and what it waits for (rule S11). */
import type { Clock } from '../../base/clock.ts';
import { ProgressWatch } from '../../base/progress.ts';
import { type Postgres, PostgresError } from '../postgres.ts';
import type { ControlHeader } from '../wal/controlfile.ts';
import { activityOf, ioOf, wakeupsOf } from './activity.ts';
import type { Children } from './children.ts';

type StopOptions = Parameters<Postgres['stop']>[1];

/** In the order in which PostgreSQL waits for them. */
const AWAITED = ['backend', 'startup', 'checkpointer', 'walsender', 'archiver'] as const;

export class ShutdownWatch {
  /** The end of the limit for the whole stop, monotonic ms. */
  readonly deadline: number;
  readonly #clock: Clock;
  readonly #request: StopOptions;
  readonly #watch: ProgressWatch;
  #children: Children | null = null;

  constructor(clock: Clock, request: StopOptions) {
    const { timeoutMs: stallMs, limitMs } = request;
    this.deadline = clock.now() + (limitMs ?? Number.POSITIVE_INFINITY);
    this.#clock = clock;
    this.#request = request;
    this.#watch = new ProgressWatch(clock, { stallMs, limitMs });
  }

  /**
   * The postmaster and the logger do not count, as refusing connections keeps them busy. Nor does
   * a backend's CPU time: one that ignores SIGTERM in a loop would prolong the outage for ever.
   */
  note(glance: ControlHeader | null, children: Children): void {
    this.#children = children;
    const checkpointer = children.ofKind('checkpointer');
    // Inside the shutdown checkpoint it polls for nothing, so each wake-up is a finished system call.
    const calls =
      glance?.state === 'shutting down' ? checkpointer.map(({ pid }) => wakeupsOf(pid)) : [];
    const others = ioOf(children.ofKind('backend', 'startup', 'walsender'));
    if (this.#watch.note(`${activityOf(checkpointer)} ${calls} ${others}`))
      this.#request.onProgress?.();
  }

  /** How long a step that shows no progress may take from now, ms. */
  get patienceMs(): number {
    return Math.min(this.#request.timeoutMs, this.deadline - this.#clock.now());
  }

  /** Resets the stall timer, for a step that has a limit of its own. */
  resetStallTimer(): void {
    this.#watch.note(this.#clock.now());
  }

  /** @throws PostgresError it has stalled, or reached its limit */
  check(): void {
    if (this.#watch.expired() === null) return;
    const { timeoutMs, limitMs = timeoutMs } = this.#request;
    const why =
      this.#clock.now() >= this.deadline
        ? `${Math.round(limitMs)} ms, the limit for this shutdown`
        : `${Math.round(timeoutMs)} ms with no progress (tenure.stall_timeout)`;
    const [first] = AWAITED.flatMap((kind) =>
      (this.#children?.ofKind(kind) ?? []).map(({ pid }) => `; it is waiting for ${kind} ${pid}`),
    );
    throw new PostgresError(`PostgreSQL did not stop in ${why}${first ?? ''}`);
  }
}
