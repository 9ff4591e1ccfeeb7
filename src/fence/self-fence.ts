/**
 * Stops PostgreSQL before the lease can expire, if no renewal is confirmed in time (rule S1).
 *
 * The stages count back from the deadline: a fast shutdown while there is time, SIGQUIT 250 ms before it,
 * and SIGSTOP and SIGKILL for every process 100 ms before it. No stage waits for etcd or for an earlier
 * stage. Only a new deadline or `disarm` cancels them.
 */
import type { Clock } from '../base/clock.ts';
import type { Log } from '../base/log/log.ts';
import { fenceStages, gracefulStopMs } from '../core/model/timing.ts';
import type { Postgres } from '../postgres/postgres.ts';

export interface FenceOptions {
  readonly clock: Clock;
  readonly postgres: Pick<Postgres, 'stop' | 'signalStop' | 'freezeEverything' | 'killEverything'>;
  /**
   * Returns false only if PostgreSQL is known to be stopped or in recovery, with no start or promotion
   * pending.
   */
  readonly mayTakeWrites: () => boolean;
  readonly log: Log;
  /** Called after a stage has acted, to wake the HA loop. */
  readonly onFenced: (stage: string) => void;
  /** Called before each stage acts, with whether there is anything to stop. */
  readonly onStage?: (mayTakeWrites: boolean) => void;
}

/** Delay before a failed last stage is retried. */
const RETRY_MS = 10;

interface Stage {
  /** When the stage runs, in monotonic ms. */
  readonly at: number;
  readonly run: () => void;
}

export class SelfFence {
  readonly #options: FenceOptions;
  #deadline: number | null = null;
  #cancel: () => void = () => undefined;
  /** The latest error, remembered so that the retries do not log it again. */
  #failure: string | null = null;

  constructor(options: FenceOptions) {
    this.#options = options;
  }

  /** PostgreSQL may accept writes until this time, in monotonic ms. Null while the fence is disarmed. */
  get deadline(): number | null {
    return this.#deadline;
  }

  /** Sets or moves the deadline. `ttlMs` determines how early the fast shutdown begins. */
  arm(deadline: number, ttlMs: number): void {
    this.disarm();
    this.#deadline = deadline;
    this.#failure = null;
    // Leave at least half of the remaining time for a renewal. A primary found at startup has only
    // retry_timeout, and must not be stopped before etcd has been asked.
    const left = Math.max(0, deadline - this.#options.clock.now());
    const gracefulMs = Math.min(gracefulStopMs(ttlMs), left / 2);
    this.#schedule([
      { at: deadline - gracefulMs, run: () => this.#stopFast() },
      { at: deadline - fenceStages.immediateMs, run: () => this.#stopImmediately() },
      { at: deadline - fenceStages.killMs, run: () => this.#kill() },
    ]);
  }

  /** Call this only if PostgreSQL is known to be stopped or in recovery, or the cluster is paused. */
  disarm(): void {
    this.#cancel();
    this.#cancel = () => undefined;
    this.#deadline = null;
  }

  /** Sets the timer for the first of the stages. Only one timer exists at a time. */
  #schedule([stage, ...later]: readonly Stage[]): void {
    if (stage === undefined) return;
    this.#cancel = this.#options.clock.at(stage.at, () => {
      const mayTakeWrites = this.#options.mayTakeWrites();
      this.#options.onStage?.(mayTakeWrites);
      const done = !mayTakeWrites || this.#runStage(stage);
      // Only the last stage is retried, because a later stage supersedes a failed one.
      const again = { ...stage, at: this.#options.clock.now() + RETRY_MS };
      this.#schedule(done || later.length > 0 ? later : [again]);
    });
  }

  /** Returns false if the stage failed, for example for lack of file descriptors. */
  #runStage(stage: Stage): boolean {
    try {
      stage.run();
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
    // The later stages check the result, so the shutdown is not awaited.
    this.#options.postgres
      .stop('fast', { becomeStandby: true, timeoutMs, limitMs: timeoutMs })
      .catch((error: unknown) =>
        this.#options.log('warning', `the fast shutdown for fencing failed: ${String(error)}`),
      );
    this.#options.onFenced('fast stop');
  }

  #stopImmediately(): void {
    this.#options.postgres.signalStop('immediate');
    this.#options.onFenced('immediate stop');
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
    this.#options.onFenced('kill');
  }
}
