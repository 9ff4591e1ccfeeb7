/**
 * Stops PostgreSQL before the lease can expire, when leadership cannot be proven in time (rule S1).
 *
 * It knows one instant, the deadline, and works backwards from it: a fast stop while there is time,
 * SIGQUIT at 250 ms, SIGSTOP and SIGKILL to every process at 100 ms. It asks nobody and waits for
 * nothing; being armed again with a later deadline is the only thing that calls it off.
 */
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import { fenceStages, gracefulStopMs } from '../core/model/timing.ts';
import type { Postgres } from '../postgres/postgres.ts';

export interface FenceOptions {
  readonly clock: Clock;
  readonly postgres: Pick<Postgres, 'stop' | 'signalStop' | 'freezeEverything' | 'killEverything'>;
  /** False only when PostgreSQL is proven stopped or in recovery and nothing is about to change that. */
  readonly mayTakeWrites: () => boolean;
  readonly log: Log;
  /** Told when a stage was carried out: a hint to look. */
  readonly onShot: (stage: string) => void;
  /** Told at every stage whether there was anything to stop, before it is stopped. */
  readonly onStage?: (mayTakeWrites: boolean) => void;
}

/** Until a stage that could not be carried out is tried again, ms. */
const AGAIN_MS = 10;

interface Stage {
  /** Monotonic ms. */
  readonly at: number;
  readonly shoot: () => void;
}

export class SelfFence {
  readonly #options: FenceOptions;
  #deadline: number | null = null;
  #cancel: () => void = () => undefined;
  /** Why the last try failed: said once, not a hundred times a second. */
  #failure: string | null = null;

  constructor(options: FenceOptions) {
    this.#options = options;
  }

  /** Instant before which PostgreSQL may take writes, monotonic ms; null when the fence is down. */
  get deadline(): number | null {
    return this.#deadline;
  }

  /**
   * Sets or moves the deadline. `ttlMs` decides how early a fast stop is worth beginning.
   */
  arm(deadline: number, ttlMs: number): void {
    this.disarm();
    this.#deadline = deadline;
    this.#failure = null;
    // Half of what is left is for proving, however short it is: a primary found at start has no more
    // than retry_timeout, and must not be stopped before anybody was asked.
    const left = Math.max(0, deadline - this.#options.clock.now());
    const gracefulMs = Math.min(gracefulStopMs(ttlMs), left / 2);
    this.#next([
      { at: deadline - gracefulMs, shoot: () => this.#stopFast() },
      { at: deadline - fenceStages.immediateMs, shoot: () => this.#stopImmediately() },
      { at: deadline - fenceStages.killMs, shoot: () => this.#kill() },
    ]);
  }

  /** Only when the caller has proof that PostgreSQL is stopped or in recovery, or in pause. */
  disarm(): void {
    this.#cancel();
    this.#cancel = () => undefined;
    this.#deadline = null;
  }

  /** One timer at a time: that of the stage which comes next. */
  #next([stage, ...later]: readonly Stage[]): void {
    if (stage === undefined) return;
    this.#cancel = this.#options.clock.at(stage.at, () => {
      const mayTakeWrites = this.#options.mayTakeWrites();
      this.#options.onStage?.(mayTakeWrites);
      const done = !mayTakeWrites || this.#shoot(stage);
      // A stage that comes next does more than this one; after the last there is only trying again.
      const again = { ...stage, at: this.#options.clock.now() + AGAIN_MS };
      this.#next(done || later.length > 0 ? later : [again]);
    });
  }

  /** False: it could not be done, as when no more files can be opened. */
  #shoot(stage: Stage): boolean {
    try {
      stage.shoot();
      return true;
    } catch (error) {
      const failure = String(error);
      if (failure !== this.#failure)
        this.#options.log('error', `fencing could not stop PostgreSQL: ${failure}`, {
          event: 'fence.failed',
        });
      this.#failure = failure;
      return false;
    }
  }

  #stopFast(): void {
    this.#options.log(
      'error',
      'the lease could not be renewed in time: stopping PostgreSQL before the lease expires',
      { event: 'fence.stopping' },
    );
    const timeoutMs = Math.max(0, (this.#deadline ?? 0) - this.#options.clock.now());
    // Whether it succeeds is seen by the stages after it, not by this promise.
    this.#options.postgres
      .stop('fast', { becomeStandby: true, timeoutMs, limitMs: timeoutMs })
      .catch((error: unknown) =>
        this.#options.log('warning', `the fast shutdown for fencing failed: ${String(error)}`),
      );
    this.#options.onShot('fast stop');
  }

  #stopImmediately(): void {
    this.#options.postgres.signalStop('immediate');
    this.#options.onShot('immediate stop');
  }

  #kill(): void {
    this.#options.postgres.freezeEverything();
    const { signalled } = this.#options.postgres.killEverything();
    if (signalled > 0)
      this.#options.log(
        'error',
        `killed ${signalled} processes of PostgreSQL because the lease is expiring`,
        { event: 'fence.killed' },
      );
    this.#options.onShot('kill');
  }
}
