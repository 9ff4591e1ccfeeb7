/**
 * Time. Inside the agent it is monotonic milliseconds that also count the machine's suspend
 * (rules S1, S10); wall time exists only in text for people.
 */
import { uptime } from 'node:os';

/** A thing that can cut a wait short. */
export interface Waker {
  /** Ends the wait in progress, or the next one when none is. */
  hint(reason: string): void;
}

export interface Clock {
  /** Monotonic ms, suspend included, unaffected by clock steps. */
  now(): number;
  /** For people and for wire formats that ask for it. */
  wall(): Date;
  /** Resolves after `ms`, at most 24 days, or at once when `signal` aborts; never rejects. */
  wait(ms: number, signal?: AbortSignal): Promise<void>;
  /** Calls back once after `ms`, at most 24 days; the returned function cancels it. */
  after(ms: number, call: () => void): () => void;
  /**
   * Calls back once when `now()` has reached `instant`, also when that happens while the machine is
   * suspended: then within 100 ms of its waking. The returned function cancels it.
   */
  at(instant: number, call: () => void): () => void;
}

/** Differences up to this size are the 10 ms steps of the boot clock, not a suspend. */
const BOOT_CLOCK_STEP_MS = 25;

/** The boot clock costs a system call or two: it is read again after this time at the earliest. */
const LOOK_EVERY_MS = 5;

/** Timers do not run while the machine is suspended: longer ones look at the clock this often. */
const LONGEST_TIMER_MS = 100;

/** What Node's timers can count, ms (24.8 days): a longer one would end after 1 ms. */
const TIMER_LIMIT_MS = 2 ** 31 - 1;

function timerMs(ms: number): number {
  return Math.min(Math.max(0, ms), TIMER_LIMIT_MS);
}

export class RealClock implements Clock {
  readonly #onLate: ((ms: number) => void) | undefined;
  #suspendedMs = 0;
  #lookedAt = Number.NEGATIVE_INFINITY;
  readonly #origin = uptime() * 1000 - performance.now();

  /** @param onLate told of every wait that ran its full time: by how many ms it ended late */
  constructor(onLate?: (ms: number) => void) {
    this.#onLate = onLate;
  }

  now(): number {
    const fine = performance.now();
    if (fine - this.#lookedAt >= LOOK_EVERY_MS) this.#look(fine);
    return fine + this.#origin + this.#suspendedMs;
  }

  /**
   * Where /proc/uptime cannot be read (no descriptor is left, a container's lxcfs has died) Node gives the
   * machine's own time in whole seconds. In a container that may be ahead by months, and no lease would be good any
   * more. One reading in a hundred looks like that by chance: the next one tells.
   */
  #look(fine: number): void {
    const seconds = uptime();
    if (Number.isInteger(seconds)) return;
    this.#lookedAt = fine;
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
    const look = (): void => {
      const left = instant - this.now();
      if (left > 0) timer = setTimeout(look, Math.min(left, LONGEST_TIMER_MS));
      else call();
    };
    timer = setTimeout(look, Math.max(0, Math.min(instant - this.now(), LONGEST_TIMER_MS)));
    return () => clearTimeout(timer);
  }
}

/** Rejects with `TimeoutError` when `work` has not settled after `ms`; the work itself goes on. */
export class TimeoutError extends Error {
  override readonly name = 'TimeoutError';
}

/**
 * Bounds a promise. The only way in this code base to put a deadline on work that has none.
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
