/** Pauses the connection poolers during a planned stop of the primary. */
import type { JobBody } from './jobs.ts';

export interface PoolerControl {
  /**
   * Returns within a bounded time, and at once on `signal`. Never rejects.
   * @param over after this, the poolers are resumed as soon as they reach a primary
   */
  pause(over: Promise<void>, signal: AbortSignal): Promise<void>;
}

export interface JobPoolers {
  /** @param cancelled ends the wait for open transactions, as the job's own signal does */
  readonly pause: (cancelled?: AbortSignal) => Promise<void>;
  /** Lets the poolers resume before the job has ended. */
  readonly release: () => void;
}

/** However the job ends, the poolers are released. */
export function withPoolers(
  control: PoolerControl | undefined,
  work: (...job: [...Parameters<JobBody>, poolers?: JobPoolers]) => Promise<string>,
): JobBody {
  if (control === undefined) return work;
  return (progress, signal) => {
    const { promise: over, resolve: release } = Promise.withResolvers<void>();
    const pause = (cancelled: AbortSignal = signal): Promise<void> =>
      control.pause(over, AbortSignal.any([signal, cancelled]));
    return work(progress, signal, { pause, release }).finally(release);
  };
}
