/**
 * Coordinates the three ways of stopping a primary before its lease can expire (rule S1). The daemon stops
 * PostgreSQL in stages (`SelfFence`). The guard process has the same deadline, and kills PostgreSQL if the
 * daemon cannot. An optional hardware watchdog resets the machine if both fail. An etcd outage alone must
 * not cause a reset, so PostgreSQL is stopped before the watchdog expires.
 */
import type { GuardFacts, LeaseFacts, WatchdogFacts } from '../core/model/model.ts';
import { fenceStages } from '../core/model/timing.ts';
import { stopBefore } from '../core/model/watchdog.ts';
import type { Guard } from './guard.ts';
import { SelfFence, type FenceOptions as SelfFenceOptions } from './self-fence.ts';
import { noWatchdog, type Watchdog } from './watchdog.ts';

export interface FenceOptions extends Omit<SelfFenceOptions, 'onStage'> {
  readonly guard: Guard;
  /** Absent if there is no hardware watchdog. */
  readonly watchdog?: Watchdog;
  /** Observes PostgreSQL once, which updates `mayTakeWrites`. Has a timeout and never rejects. */
  readonly observePostgres?: () => Promise<void>;
}

/** How long the lease allows writes. */
interface Term {
  /** The lease's deadline, in monotonic ms. */
  readonly until: number;
  readonly ttlMs: number;
}

/** Timeout for the guard's confirmation. It usually takes 1 ms, or longer if the guard must be replaced. */
const READY_MS = 1000;
/** Interval between checks that PostgreSQL has stopped. It is short because the watchdog is running. */
const STOP_POLL_MS = 100;

export class Fence {
  readonly #options: FenceOptions;
  readonly #guard: Guard;
  readonly #watchdog: Watchdog;
  readonly #selfFence: SelfFence;
  #turningOff = false;
  /** Null while the fence is disarmed. */
  #term: Term | null = null;
  /** What the latest fencing stage found. Null if no stage has run since the deadline was set. */
  #found: 'nothing' | 'a primary' | null = null;

  constructor(options: FenceOptions) {
    this.#options = options;
    this.#guard = options.guard;
    this.#watchdog = options.watchdog ?? noWatchdog;
    this.#selfFence = new SelfFence({ ...options, onStage: (may) => this.#onStage(may) });
  }

  /** PostgreSQL may accept writes until this time, in monotonic ms. Null while the fence is disarmed. */
  get deadline(): number | null {
    return this.#selfFence.deadline;
  }

  get guard(): GuardFacts {
    return this.#guard.facts();
  }

  get watchdog(): WatchdogFacts {
    return this.#watchdog.facts();
  }

  /**
   * Shortens the deadline of `lease` to the watchdog's, so that no rule starts work that fencing would
   * abort.
   */
  limit(lease: LeaseFacts): LeaseFacts {
    const { deadline } = this.#selfFence;
    if (deadline === null || deadline === this.#term?.until) return lease;
    return deadline < (lease.deadline ?? 0) ? { ...lease, deadline } : lease;
  }

  /** Moves the deadline to `proven` (monotonic ms) after a confirmed renewal, and pings the watchdog. */
  extend(proven: number, ttlMs: number): void {
    this.#watchdog.proven(proven, ttlMs);
    this.#armFor({ until: proven, ttlMs });
    void this.#watchdog.changing?.then(() => this.#followWatchdog());
  }

  /** Sets or moves the deadline (monotonic ms). `ttlMs` determines how early the fast shutdown begins. */
  arm(deadline: number, ttlMs: number): void {
    // The leader key moves to a shorter lease, and no renewal may follow. The watchdog must not outlast it.
    if (deadline < (this.#term?.until ?? 0) && this.#mayReset) this.extend(deadline, ttlMs);
    else this.#armFor({ until: deadline, ttlMs });
  }

  /** Call this only if PostgreSQL is known to be stopped or in recovery, or the cluster is paused. */
  disarm(): void {
    this.#term = null;
    this.#found = null;
    this.#selfFence.disarm();
    this.#guard.disarm();
    this.#watchdog.release();
  }

  /**
   * Must be awaited before PostgreSQL is started or promoted. A guard that has fired also kills new
   * processes, so it must first confirm the latest command (rule S9).
   * @throws GuardError
   */
  async ready(): Promise<void> {
    await this.#guard.ready(READY_MS);
  }

  /**
   * Like {@link ready}, but also activates the watchdog. Precedes a promotion or a start as primary.
   * @throws GuardError, WatchdogError
   */
  async readyToLead(): Promise<void> {
    const { deadline } = this.#selfFence;
    // A stage may have disarmed the guard while the lease still allows a start (rule S1).
    if (deadline !== null && this.#found === 'nothing' && this.#stagesLeft) {
      this.#found = null;
      this.#guard.arm(deadline);
    }
    // The guard comes first, so that the watchdog is not activated for a start that the guard prevents.
    await this.ready();
    // A paused cluster has no deadline and no watchdog.
    if (this.#term === null) return;
    try {
      // After the last stages nothing would turn the watchdog off again, so it must not be activated.
      await this.#watchdog.ready(this.#stagesLeft ? this.#term.until : this.#options.clock.now());
    } finally {
      this.#followWatchdog();
    }
  }

  /**
   * Arms the guard while `work` runs, which may make a running primary the leader. If the daemon froze
   * before it saw etcd's reply, nothing else would arm the guard. Afterwards the previous deadline is
   * restored.
   * @throws GuardError, WatchdogError, or the error of `work`
   */
  async guardDuring<T>(deadline: number, work: () => Promise<T>): Promise<T> {
    const before = this.#selfFence.deadline;
    this.#guard.arm(deadline);
    try {
      await this.ready();
      await this.#watchdog.ready();
      return await work();
    } finally {
      // If a renewal was confirmed meanwhile, its deadline stays.
      if (this.#selfFence.deadline === before) this.#restore(before);
    }
  }

  /**
   * Adopts or starts the guard. Returns the deadline that a previous run left it with, in monotonic ms.
   * @throws GuardError
   */
  async open(): Promise<number | null> {
    return await this.#guard.open();
  }

  /** @param stopped PostgreSQL is known to be stopped, or the cluster is paused */
  close(stopped: boolean): void {
    this.#term = null;
    this.#selfFence.disarm();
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
    this.#selfFence.arm(deadline, term.ttlMs);
  }

  /** Adjusts the deadline after a change of the watchdog. Only a renewal may extend one that has passed. */
  #followWatchdog(): void {
    const term = this.#term;
    if (term === null || this.#found === 'nothing' || !this.#stagesLeft) return;
    if (this.#deadlineOf(term) !== this.#selfFence.deadline) this.#armFor(term);
  }

  get #stagesLeft(): boolean {
    return this.#options.clock.now() < (this.#selfFence.deadline ?? 0) - fenceStages.immediateMs;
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

  /** The guard would kill a standby too, so it is disarmed for one. It is armed again before a promotion. */
  #onStage(mayTakeWrites: boolean): void {
    const { deadline } = this.#selfFence;
    this.#found = mayTakeWrites ? 'a primary' : 'nothing';
    if (!mayTakeWrites) {
      this.#guard.disarm();
      this.#watchdog.release();
      return;
    }
    if (deadline !== null) this.#guard.arm(deadline);
    if (this.#mayReset) this.#turnOffOnceStopped();
  }

  /** Polls PostgreSQL itself, because the HA loop may be waiting for the unreachable etcd. */
  #turnOffOnceStopped(): void {
    const { clock, observePostgres, mayTakeWrites } = this.#options;
    const stopping = (): boolean => this.#found === 'a primary';
    if (this.#turningOff || observePostgres === undefined) return;
    this.#turningOff = true;
    const untilStopped = async (): Promise<void> => {
      while (stopping() && this.#mayReset) {
        await clock.wait(STOP_POLL_MS);
        await observePostgres();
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
