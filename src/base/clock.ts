/**
 * The daemon measures time in monotonic milliseconds that include system suspend (rules S1, S10).
 * Whatever the wall clock starts or ends uses an `AgreedClock`.
 */
import { uptime } from 'node:os';

export interface Clock {
  /** Monotonic ms, suspend included, unaffected by clock steps. */
  now(): number;
  /** Wall-clock time, for messages and for formats that require it. */
  wall(): Date;
  /** Resolves after `ms`, at most 24 days, or at once when `signal` aborts; never rejects. */
  wait(ms: number, signal?: AbortSignal): Promise<void>;
  /** Calls back once after `ms`, at most 24 days; the returned function cancels it. */
  after(ms: number, call: () => void): () => void;
  /**
   * Calls back once when `now()` reaches `instant`. If the machine is suspended then, the call comes within
   * 100 ms of the resume. The returned function cancels it.
   */
  at(instant: number, call: () => void): () => void;
}

/** Differences up to this size are the 10 ms steps of the boot clock, not a suspend. */
const BOOT_CLOCK_STEP_MS = 25;

/**
 * A reading of the boot clock costs several system calls, and one of the wall clock none. The kernel adds a suspend to
 * both, so the boot clock is read when the wall clock has moved this far against the timers' clock.
 */
const WALL_CLOCK_JUMP_MS = 5;

/** The boot clock is also read at this interval, in case a step of the wall clock has cancelled out a suspend. */
const BOOT_CLOCK_INTERVAL_MS = 1000;

/** Timers do not run during a suspend, so long waits check the clock at this interval. */
const LONGEST_TIMER_MS = 100;

/** The longest delay of a Node.js timer (24.8 days). A longer one would fire after 1 ms. */
const TIMER_LIMIT_MS = 2 ** 31 - 1;

function timerMs(ms: number): number {
  return Math.min(Math.max(0, ms), TIMER_LIMIT_MS);
}

export class RealClock implements Clock {
  readonly #onLate: ((ms: number) => void) | undefined;
  #suspendedMs = 0;
  #bootClockReadAt = Number.NEGATIVE_INFINITY;
  /** The wall clock less `performance.now()`, just before that reading. */
  #wallOffsetMs = 0;
  readonly #origin = uptime() * 1000 - performance.now();

  /** @param onLate is called after each completed wait, with how many ms late it ended */
  constructor(onLate?: (ms: number) => void) {
    this.#onLate = onLate;
  }

  now(): number {
    const fine = performance.now();
    const wallOffsetMs = Date.now() - fine;
    const hasJumped = Math.abs(wallOffsetMs - this.#wallOffsetMs) >= WALL_CLOCK_JUMP_MS;
    if (hasJumped || fine - this.#bootClockReadAt >= BOOT_CLOCK_INTERVAL_MS)
      this.#detectSuspend(fine, wallOffsetMs);
    return fine + this.#origin + this.#suspendedMs;
  }

  /**
   * Detects a suspend by comparing with the boot clock. If /proc/uptime is unreadable (no free descriptor,
   * or a container's lxcfs has died), Node.js returns the host's uptime in whole seconds. In a container
   * that can be months ahead and would expire every lease, so whole numbers are ignored. This also skips
   * one valid reading in a hundred, which the next call makes up for.
   */
  #detectSuspend(fine: number, wallOffsetMs: number): void {
    const seconds = uptime();
    if (Number.isInteger(seconds)) return;
    this.#bootClockReadAt = fine;
    this.#wallOffsetMs = wallOffsetMs;
    // Not `fine`: this process may have been preempted since that reading.
    const behind = seconds * 1000 - performance.now() - this.#origin - this.#suspendedMs;
    if (behind > BOOT_CLOCK_STEP_MS) this.#suspendedMs += behind;
  }

  wall(): Date {
    return new Date();
  }

  wait(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const done = (): void => {
        clearTimeout(timer);
        signal?.removeEventListener('abort', done);
        resolve();
      };
      const due = performance.now() + Math.max(1, ms);
      const timer = setTimeout(() => {
        this.#onLate?.(Math.max(0, performance.now() - due));
        done();
      }, timerMs(ms));
      signal?.addEventListener('abort', done, { once: true });
    });
  }

  after(ms: number, call: () => void): () => void {
    const timer = setTimeout(call, timerMs(ms));
    return () => clearTimeout(timer);
  }

  at(instant: number, call: () => void): () => void {
    let timer: NodeJS.Timeout;
    const check = (): void => {
      const left = instant - this.now();
      if (left > 0) timer = setTimeout(check, Math.min(left, untilTick(this, LONGEST_TIMER_MS)));
      else call();
    };
    timer = setTimeout(check, Math.max(0, Math.min(instant - this.now(), LONGEST_TIMER_MS)));
    return () => clearTimeout(timer);
  }
}

/** Timers fire up to this much early. */
const EARLY_MS = 2;

/** The time until the next multiple of `everyMs`. Loops that wait this long wake together, which saves CPU time. */
export function untilTick(clock: Pick<Clock, 'now'>, everyMs: number): number {
  return Math.min(everyMs, everyMs + EARLY_MS - ((clock.now() + EARLY_MS) % everyMs));
}

/** Work did not finish in time. It may still be running. */
export class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}

/**
 * Adds a timeout to a promise. The work itself is not cancelled.
 * @throws TimeoutError after `ms`
 */
export function within<T>(clock: Clock, ms: number, what: string, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const cancel = clock.after(ms, () =>
      reject(new TimeoutError(`${what}: no answer in ${Math.round(ms)} ms`)),
    );
    const settled =
      <V>(end: (value: V) => void) =>
      (value: V): void => {
        cancel();
        end(value);
      };
    work.then(settled(resolve), settled(reject));
  });
}

/** For commands and tenure-machine. Code that the simulator runs is given its clock instead. */
export const clock = new RealClock();
