/** Pauses the connection poolers during a planned stop of the primary. */
import type { Clock } from '../../base/clock.ts';
import type { JobBody } from './jobs.ts';

/** HAProxy closes a connection that it has held for 5 s, and the stop needs some of that time. */
const LONGEST_DRAIN_MS = 1000;

/** Makes the proxies hold new connections. */
interface Hold {
  begin(signal: AbortSignal): Promise<void>;
  end(): void;
}

export interface PoolerControl {
  /**
   * Returns within a bounded time, and at once on `signal`. Never rejects.
   * @param over after this, the poolers are resumed as soon as they reach a primary
   */
  pause(over: Promise<void>, signal: AbortSignal, hold?: Hold): Promise<void>;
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

/** Also holds new logins. The poolers begin the hold before their pause, so that it does not lengthen the pause. */
export function withLoginHold(clock: Clock, hold: Hold, poolers?: PoolerControl): PoolerControl {
  return {
    async pause(over: Promise<void>, signal: AbortSignal): Promise<void> {
      const end = (): void => hold.end();
      void over.then(end);
      let cancel: (() => void) | undefined;
      const begin = async (): Promise<void> => {
        await hold.begin(signal);
        if (!signal.aborted) cancel = clock.after(LONGEST_DRAIN_MS, end);
      };
      await poolers?.pause(over, signal, { begin, end });
      cancel?.();
      await hold.begin(signal);
    },
  };
}
