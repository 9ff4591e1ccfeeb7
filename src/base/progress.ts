/**
 * Waits for slow work as long as it advances (rule S11). The wait ends when progress stops, when the
 * operator's limit is reached, or when the operator cancels it.
 */
import { type Clock, TimeoutError } from './clock.ts';

/** Default of `tenure.stall_timeout`. */
export const DEFAULT_STALL_MS = 60_000;

/** Any value that changes when the work advances. Null: unknown, which never counts as progress. */
export type ProgressMark = string | number | null;

export interface ProgressLimits {
  /** Longest time without progress, ms. */
  readonly stallMs: number;
  /** The operator's limit for the whole work, ms; absent: none. */
  readonly limitMs?: number | undefined;
}

export class CancelledError extends Error {
  override readonly name = 'CancelledError';
}

/** For a loop that polls anyway; {@link whileProgressing} is the same for a promise. */
export class ProgressWatch {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #limits: ProgressLimits;
  readonly #startedAt: number;
  #advancedAt: number;
  #mark: ProgressMark = null;

  constructor(clock: Pick<Clock, 'now'>, limits: ProgressLimits) {
    this.#clock = clock;
    this.#limits = limits;
    this.#startedAt = clock.now();
    this.#advancedAt = this.#startedAt;
  }

  /** Returns whether `mark` shows progress. The first known mark does. */
  note(mark: ProgressMark): boolean {
    if (mark === null || mark === this.#mark) return false;
    this.#mark = mark;
    this.#advancedAt = this.#clock.now();
    return true;
  }

  /** Returns why the wait must end, as text to follow the name of the work, or null to keep waiting. */
  expired(): string | null {
    const { stallMs, limitMs } = this.#limits;
    const now = this.#clock.now();
    if (limitMs !== undefined && now - this.#startedAt >= limitMs)
      return `did not finish within its limit of ${limitMs / 1000} s`;
    return now - this.#advancedAt >= stallMs ? `made no progress for ${stallMs / 1000} s` : null;
  }
}

export interface ProgressWait extends ProgressLimits {
  /** The work, as the subject of a message. */
  readonly what: string;
  /** A call that fails or hangs counts as no progress; calls never overlap. */
  readonly measure: () => ProgressMark | Promise<ProgressMark>;
  readonly onProgress?: (() => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

const LONGEST_INTERVAL_MS = 1000;

/**
 * Waits for `work` while it advances. The caller stops the work after a rejection.
 * @throws TimeoutError it stalled or reached its limit
 * @throws CancelledError
 */
export async function whileProgressing<T>(
  clock: Clock,
  wait: ProgressWait,
  work: Promise<T>,
): Promise<T> {
  const { what, signal, stallMs, limitMs = stallMs } = wait;
  const watch = new ProgressWatch(clock, wait);
  const intervalMs = Math.min(LONGEST_INTERVAL_MS, stallMs / 4, limitMs / 4);
  const settled = new AbortController();
  const settle = (): void => settled.abort();
  work.then(settle, settle);
  const wake = signal === undefined ? settled.signal : AbortSignal.any([settled.signal, signal]);
  let measuring = false;
  const measure = async (): Promise<void> => {
    if (measuring) return;
    measuring = true;
    try {
      if (watch.note(await wait.measure()) && !wake.aborted) wait.onProgress?.();
    } finally {
      measuring = false;
    }
  };
  await clock.wait(intervalMs, wake);
  while (!wake.aborted) {
    // Measured before it is judged, so that a pause of this daemon is not taken for a stall.
    const interval = clock.wait(intervalMs, wake);
    await Promise.race([measure().catch(() => undefined), interval]);
    const expired = wake.aborted ? null : watch.expired();
    if (expired !== null) throw new TimeoutError(`${what} ${expired}`);
    await interval;
  }
  if (!settled.signal.aborted) throw new CancelledError(`${what} was cancelled`);
  return await work;
}
