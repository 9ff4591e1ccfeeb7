/**
 * The fence: whatever stops PostgreSQL before the lease can expire. This process does it in stages,
 * the guard beside it at the last moment and without being asked; both know one deadline (rule S1).
 * A hardware watchdog, where there is one, resets the machine when neither does; an outage of the
 * store alone must not come to that, so PostgreSQL is stopped before it.
 */
import type { GuardFacts, LeaseFacts, WatchdogFacts } from '../core/model/model.ts';
import { fenceStages } from '../core/model/timing.ts';
import { stopBefore } from '../core/model/watchdog.ts';
import type { Guard } from './guard.ts';
import { SelfFence, type FenceOptions as SelfFenceOptions } from './self-fence.ts';
import { noWatchdog, type Watchdog } from './watchdog.ts';

export interface FenceOptions extends Omit<SelfFenceOptions, 'onStage'> {
  readonly guard: Guard;
  /** Absent: none. */
  readonly watchdog?: Watchdog;
  /** One look at PostgreSQL, after which `mayTakeWrites` knows. Bounded; never rejects. */
  readonly look?: () => Promise<void>;
}

/** How long the lease allows writes. */
interface Term {
  /** Monotonic ms. */
  readonly until: number;
  readonly ttlMs: number;
}

/** For the guard to confirm what it was told, ms. It takes one; more when it has to be replaced. */
const READY_MS = 1000;
/** From look to look for the end of a PostgreSQL that was stopped, ms: the watchdog is counting. */
const LOOK_MS = 100;

export class Fence {
  readonly #options: FenceOptions;
  readonly #guard: Guard;
  readonly #watchdog: Watchdog;
  readonly #self: SelfFence;
  #turningOff = false;
  /** Null: the fence is down. */
  #term: Term | null = null;
  /** What the last stage has found; null: none has come since the deadline was set. */
  #found: 'nothing' | 'a primary' | null = null;

  constructor(options: FenceOptions) {
    this.#options = options;
    this.#guard = options.guard;
    this.#watchdog = options.watchdog ?? noWatchdog;
    this.#self = new SelfFence({ ...options, onStage: (may) => this.#stage(may) });
  }

  /** Instant before which PostgreSQL may take writes, monotonic ms; null when the fence is down. */
  get deadline(): number | null {
    return this.#self.deadline;
  }

  get guard(): GuardFacts {
    return this.#guard.facts();
  }

  get watchdog(): WatchdogFacts {
    return this.#watchdog.facts();
  }

  /** `lease` with the earlier deadline that a watchdog asks for: nothing is to be begun that this fence would end. */
  limit(lease: LeaseFacts): LeaseFacts {
    const { deadline } = this.#self;
    if (deadline === null || deadline === this.#term?.until) return lease;
    return deadline < (lease.deadline ?? 0) ? { ...lease, deadline } : lease;
  }

  /**
   * Leadership was proven until `proven`, monotonic ms. `ttlMs` as in {@link arm}.
   */
  extend(proven: number, ttlMs: number): void {
    this.#watchdog.proven(proven, ttlMs);
    this.#armFor({ until: proven, ttlMs });
    void this.#watchdog.changing?.then(() => this.#followWatchdog());
  }

  /** Sets or moves the deadline, monotonic ms. `ttlMs` decides how early a fast stop is worth beginning. */
  arm(deadline: number, ttlMs: number): void {
    // The leader key moves to a shorter lease, and no proof may follow: the watchdog must not outlast that either.
    if (deadline < (this.#term?.until ?? 0) && this.#mayReset) this.extend(deadline, ttlMs);
    else this.#armFor({ until: deadline, ttlMs });
  }

  /** Only when the caller has proof that PostgreSQL is stopped or in recovery, or in pause. */
  disarm(): void {
    this.#term = null;
    this.#found = null;
    this.#self.disarm();
    this.#guard.disarm();
    this.#watchdog.release();
  }

  /**
   * Awaited before anything of PostgreSQL is started or promoted: a guard that has fired kills also
   * what comes afterwards, so it must have heard of what happened since (protocol: S9).
   * @throws GuardError
   */
  async ready(): Promise<void> {
    await this.#guard.ready(READY_MS);
  }

  /**
   * The same before a start as primary or a promotion: the watchdog is active as well, if there is one.
   * @throws GuardError, WatchdogError
   */
  async readyToLead(): Promise<void> {
    const { deadline } = this.#self;
    // A stage may have disarmed the guard while the lease still allows a start (S1; simulator, wd-1656).
    if (deadline !== null && this.#found === 'nothing' && this.#stagesLeft) {
      this.#found = null;
      this.#guard.arm(deadline);
    }
    // One after the other: a device is not started for a primary that does not come.
    await this.ready();
    // In pause there is no deadline, and no watchdog.
    if (this.#term === null) return;
    try {
      // After the stages nothing would turn it off again.
      await this.#watchdog.ready(this.#stagesLeft ? this.#term.until : this.#options.clock.now());
    } finally {
      this.#followWatchdog();
    }
  }

  /**
   * Does what may make a running primary the leader, with the guard armed meanwhile: should this
   * process be stopped before it sees the answer, nobody else would arm it.
   * @throws GuardError, WatchdogError, and what `work` throws: then PostgreSQL is guarded as little as before
   */
  async during<T>(deadline: number, work: () => Promise<T>): Promise<T> {
    const before = this.#self.deadline;
    this.#guard.arm(deadline);
    try {
      await this.ready();
      await this.#watchdog.ready();
      return await work();
    } finally {
      // A renewal that was proven meanwhile has armed both.
      if (this.#self.deadline === before) this.#restore(before);
    }
  }

  /** Finds or starts the guard. Returns the deadline it was left armed with, monotonic ms. @throws GuardError */
  async open(): Promise<number | null> {
    return await this.#guard.open();
  }

  /** `stopped`: PostgreSQL is proven not to run, or the cluster is paused. */
  close(stopped: boolean): void {
    this.#term = null;
    this.#self.disarm();
    this.#guard.close(stopped);
    this.#watchdog.close(stopped);
  }

  #deadlineOf({ until }: Term): number {
    const { resetAt } = this.#watchdog;
    return resetAt === null ? until : Math.min(until, stopBefore(resetAt));
  }

  #armFor(term: Term): void {
    const deadline = this.#deadlineOf(term);
    this.#term = term;
    this.#found = null;
    this.#guard.arm(deadline);
    this.#self.arm(deadline, term.ttlMs);
  }

  /** It was opened, has another timeout, or was given up. Only a proof revives a deadline that is over. */
  #followWatchdog(): void {
    const term = this.#term;
    if (term === null || this.#found === 'nothing' || !this.#stagesLeft) return;
    if (this.#deadlineOf(term) !== this.#self.deadline) this.#armFor(term);
  }

  get #stagesLeft(): boolean {
    return this.#options.clock.now() < (this.#self.deadline ?? 0) - fenceStages.immediateMs;
  }

  get #mayReset(): boolean {
    return this.#watchdog.resetAt !== null || this.#watchdog.changing !== null;
  }

  #restore(deadline: number | null): void {
    if (deadline !== null) {
      this.#guard.arm(deadline);
      return;
    }
    this.#guard.disarm();
    this.#watchdog.release();
  }

  /** The guard cannot tell a standby from a primary. It is armed again before anything could change that. */
  #stage(mayTakeWrites: boolean): void {
    const { deadline } = this.#self;
    this.#found = mayTakeWrites ? 'a primary' : 'nothing';
    if (!mayTakeWrites) {
      this.#guard.disarm();
      this.#watchdog.release();
      return;
    }
    if (deadline !== null) this.#guard.arm(deadline);
    if (this.#mayReset) this.#turnOffOnceStopped();
  }

  /** The loop may be waiting for the store, whose silence is why PostgreSQL is being stopped. */
  #turnOffOnceStopped(): void {
    const { clock, look, mayTakeWrites } = this.#options;
    const stopping = (): boolean => this.#found === 'a primary';
    if (this.#turningOff || look === undefined) return;
    this.#turningOff = true;
    const untilStopped = async (): Promise<void> => {
      while (stopping() && this.#mayReset) {
        await clock.wait(LOOK_MS);
        await look();
        if (stopping() && !mayTakeWrites()) return this.#watchdog.release();
      }
    };
    untilStopped()
      .catch((error: unknown) =>
        this.#options.log('error', `could not turn the watchdog off: ${String(error)}`),
      )
      .finally(() => {
        this.#turningOff = false;
      });
  }
}
