/**
 * One life of a daemon as the operating system sees it: it can be stopped (SIGSTOP, or with its
 * whole machine), go on, and end at any await. Everything that reaches agent code comes in here.
 */
import type { Clock } from '../../src/base/clock.ts';
import type { Scheduler } from './scheduler.ts';

export class DaemonProcess {
  readonly startedAt: number;
  readonly #scheduler: Scheduler;
  #alive = true;
  readonly #stops = new Set<string>();
  #waiting: (() => void)[] = [];
  /** When it was last stopped, and when it last went on. */
  stoppedAt = Number.NEGATIVE_INFINITY;
  resumedAt = Number.NEGATIVE_INFINITY;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
    this.startedAt = scheduler.now;
  }

  get alive(): boolean {
    return this.#alive;
  }

  get runs(): boolean {
    return this.#alive && this.#stops.size === 0;
  }

  /** Enters agent code: now, when it goes on, or never. */
  deliver(call: () => void): void {
    if (!this.#alive) return;
    if (this.#stops.size > 0) {
      this.#waiting.push(call);
      return;
    }
    this.#scheduler.entered = true;
    call();
  }

  stop(why: string): void {
    if (this.#stops.size === 0) this.stoppedAt = this.#scheduler.now;
    this.#stops.add(why);
  }

  /** What became due meanwhile happens now, each with what follows from it before the next. */
  goOn(why: string): void {
    if (!this.#stops.delete(why) || this.#stops.size > 0) return;
    this.resumedAt = this.#scheduler.now;
    for (const call of this.#waiting.splice(0)) {
      this.#scheduler.after(0, () => this.deliver(call));
    }
  }

  /** One thing that became due meanwhile happens, unless something else stops it too. False: it has ended. */
  step(): boolean {
    const call = this.#stops.size > 1 ? undefined : this.#waiting.shift();
    if (call !== undefined && this.#alive) {
      this.#scheduler.entered = true;
      call();
    }
    return this.#alive;
  }

  end(): void {
    this.#alive = false;
    this.#waiting = [];
  }
}

/** What the clocks of one machine have in common. */
export interface MachineTime {
  /** How long it has been suspended in all, ms. */
  readonly suspendedMs: number;
  /** How far its wall clock is off, ms. */
  readonly wallOffset: number;
}

/** The latest that the real clock notices an instant which passed during a suspend, ms. */
const LATE_MS = 90;

/** More than what is lost when an instant is converted from one clock to another. */
const ROUNDING_MS = 1e-6;

/** From one question for the time to the next, ms. */
const TICK_MS = 1e-7;

/** A machine's clock as one daemon reads it: counts suspend, may run a little fast or slow. */
export class SimClock implements Clock {
  readonly #process: DaemonProcess;
  readonly #scheduler: Scheduler;
  readonly #rate: number;
  readonly #machine: MachineTime;
  #last = 0;

  constructor(process: DaemonProcess, scheduler: Scheduler, rate: number, machine: MachineTime) {
    this.#process = process;
    this.#scheduler = scheduler;
    this.#rate = rate;
    this.#machine = machine;
  }

  /** Later each time, as the real one: what was seen after a piece of work ended began after it. */
  now(): number {
    const now = this.#now();
    this.#last = now > this.#last ? now : this.#last + TICK_MS;
    return this.#last;
  }

  wall(): Date {
    return new Date(1_795_000_000_000 + Math.floor(this.#scheduler.now) + this.#machine.wallOffset);
  }

  wait(ms: number, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      if (signal?.aborted) return resolve();
      const done = (): void => {
        cancel();
        signal?.removeEventListener('abort', done);
        resolve();
      };
      const cancel = this.after(ms, done);
      signal?.addEventListener('abort', done, { once: true });
    });
  }

  /** As the real one: looks at the clock every 100 ms, so it may be that late after a suspend. */
  at(instant: number, call: () => void): () => void {
    const before = this.#machine.suspendedMs;
    const due = (): void => {
      if (this.#machine.suspendedMs !== before) cancel = this.#deliver(LATE_MS, call);
      else if (this.#now() < instant) cancel = this.#deliver(ROUNDING_MS, due);
      else call();
    };
    let cancel = this.#deliver(instant - this.#now(), due);
    return () => cancel();
  }

  /**
   * As the real one: a timer of the operating system does not run while the machine is suspended, and those of
   * Node.js count whole ms, one at least, from the last whole one: they come up to 2 ms early.
   */
  after(ms: number, call: () => void): () => void {
    const began = Math.floor(this.#now());
    const whole = Math.max(1, Math.trunc(ms));
    const before = this.#machine.suspendedMs;
    const due = (): void => {
      const slept = (this.#machine.suspendedMs - before) * this.#rate;
      const left = slept === 0 ? 0 : whole - (this.#now() - began - slept);
      // What is left after a suspend is no whole number of anything.
      if (left > 1e-6) cancel = this.#deliver(left, due);
      else call();
    };
    let cancel = this.#deliver(began + whole - this.#now(), due);
    return () => cancel();
  }

  #now(): number {
    return 1_000_000 + this.#scheduler.now * this.#rate;
  }

  #deliver(ms: number, call: () => void): () => void {
    let cancelled = false;
    const cancel = this.#scheduler.after(Math.max(0, ms) / this.#rate, () =>
      this.#process.deliver(() => {
        if (!cancelled) call();
      }),
    );
    return () => {
      cancelled = true;
      cancel();
    };
  }
}
