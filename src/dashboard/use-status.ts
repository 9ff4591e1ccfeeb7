import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import { fetchStatus } from './api.ts';
import { type LagSample, withSample } from './model/lag-history.ts';

const POLL_MS = 1000;

interface Feed {
  /** The last status received; it stays while the daemon does not answer. */
  readonly status: ClusterStatus | null;
  readonly history: readonly LagSample[];
  /** Why the last poll failed. */
  readonly error: string | null;
}

/** Polls the status, one request at a time and only while the page is visible. */
export function useStatus(): Feed {
  const [feed, setFeed] = useState<Feed>({ status: null, history: [], error: null });
  useEffect(() => {
    let pending = false;
    const poll = (): void => {
      if (pending || document.hidden) return;
      pending = true;
      void fetchStatus()
        .then(
          (status) =>
            setFeed(({ history }) => ({
              status,
              history: withSample(history, status),
              error: null,
            })),
          ({ message }: Error) => setFeed((before) => ({ ...before, error: message })),
        )
        .finally(() => {
          pending = false;
        });
    };
    poll();
    const timer = setInterval(poll, POLL_MS);
    document.addEventListener('visibilitychange', poll);
    return () => {
      clearInterval(timer);
      document.removeEventListener('visibilitychange', poll);
    };
  }, []);
  return feed;
}
