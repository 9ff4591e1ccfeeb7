/** Hedged requests: a read that is late on one etcd member is also sent to the next, and the first answer is used. */
import type { Clock } from '../../base/clock.ts';

export interface HedgeOptions<E, T> {
  readonly clock: Clock;
  /** In the order in which they are asked, each once. */
  readonly endpoints: readonly E[];
  /** How long this endpoint is waited for alone, ms; null: until it has failed. */
  readonly patienceMs: (endpoint: E) => number | null;
  /** The endpoint's patience has run out. Its request continues. */
  readonly onLate: (endpoint: E) => void;
  /** Null: this endpoint failed. @param hedged an earlier endpoint may still answer */
  readonly ask: (endpoint: E, hedged: boolean) => Promise<T | null>;
}

/** The first answer, or null when all endpoints have failed. Rejects with the first error of `ask`. */
export function firstAnswer<E, T>(options: HedgeOptions<E, T>): Promise<T | null> {
  const { clock, patienceMs, onLate, ask } = options;
  const waiting = [...options.endpoints];
  let pending = 0;
  let settled = false;
  let cancelTimer = (): void => undefined;
  const result = new Promise<T | null>((resolve, reject) => {
    const askNext = (): void => {
      cancelTimer();
      const endpoint = settled ? undefined : waiting.shift();
      if (endpoint === undefined) {
        if (pending === 0) resolve(null);
        return;
      }
      const ms = patienceMs(endpoint);
      if (ms !== null)
        cancelTimer = clock.after(ms, () => {
          onLate(endpoint);
          askNext();
        });
      pending += 1;
      ask(endpoint, pending > 1).then((answer) => {
        pending -= 1;
        if (answer === null) askNext();
        else resolve(answer);
      }, reject);
    };
    askNext();
  });
  return result.finally(() => {
    settled = true;
    cancelTimer();
  });
}
