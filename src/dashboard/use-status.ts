import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { fetchStatus, type Login, LoginRequired } from './api.ts';
import { type LagSample, withSample } from './model/lag-history.ts';

const POLL_MS = 1000;
const OUTDATED_MS = 10_000;

interface Feed {
  /** The last status received; it stays while the daemon does not answer. */
  readonly status: ClusterStatus | null;
  readonly history: readonly LagSample[];
  /** Why the last poll failed. */
  readonly error: string | null;
  /** The page has not polled for a while, because it was hidden or the computer slept. */
  readonly outdated?: true;
  /** Set while the daemon wants a login: the one that it refused, or null if none was sent. */
  readonly refused?: Login | null;
}

const EMPTY: Feed = { status: null, history: [], error: null };

/** Polls the status, one request at a time and only while the page is visible. A refused login is not sent again. */
export function useStatus(login: Login | null): Feed {
  const [feed, setFeed] = useState(EMPTY);
  useEffect(() => {
    let pending = false;
    let stopped = false;
    // Wall time, because performance.now() may stand still during sleep.
    let polledAt = Date.now();
    const update = (next: (before: Feed) => Feed): void => {
      if (!stopped) setFeed(next);
    };
    const onError = (error: Error): void => {
      if (error instanceof LoginRequired) {
        update(() => ({ ...EMPTY, refused: login }));
        stopped = true;
      } else update(({ status, history }) => ({ status, history, error: error.message }));
    };
    const poll = (): void => {
      if (Date.now() - polledAt > OUTDATED_MS)
        update((before) => (before.outdated ? before : { ...before, outdated: true }));
      if (stopped || pending || document.hidden) return;
      pending = true;
      polledAt = Date.now();
      void fetchStatus(login)
        .then(
          (status) =>
            update(({ history }) => ({
              status,
              history: withSample(history, status),
              error: null,
            })),
          onError,
        )
        .finally(() => {
          pending = false;
        });
    };
    poll();
    const timer = setInterval(poll, POLL_MS);
    document.addEventListener('visibilitychange', poll);
    return () => {
      stopped = true;
      clearInterval(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, [login]);
  return feed;
}
