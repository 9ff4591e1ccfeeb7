/** Which servers take the reads of the replicas' port, by HAProxy's statistics. Pure. */
import { QUEUE_FRONTENDS } from './login-queue.ts';
import { rowIn, type Statistics, serversIn } from './statistics.ts';

export interface ReadServers {
  /** When they were read, in monotonic ms. */
  readonly at: number;
  /** Those that get new sessions, and the latest time at which each can have begun to. */
  readonly usable: readonly { readonly name: string; readonly since: number }[];
  /** The sessions for reads that are in another backend. */
  readonly onPrimary: number;
}

/** The sessions of the frontends for reads: those that are open, and all since HAProxy's start. */
export function readsIn(statistics: Statistics): { readonly open: number; readonly all: number } {
  const [port, queue] = ['replicas', QUEUE_FRONTENDS.reads].map((name) =>
    rowIn(statistics, name, 'FRONTEND'),
  );
  return {
    open: (port?.scur ?? 0) + (queue?.scur ?? 0),
    all: (port?.stot ?? 0) + (queue?.stot ?? 0),
  };
}

export function readServersOf(statistics: Statistics): ReadServers {
  const { at } = statistics;
  const usable = serversIn(statistics, 'replicas').filter(
    ({ status, weight }) => status.startsWith('UP') && weight !== '0',
  );
  return {
    at,
    usable: usable.map(({ svname, lastchg }) => ({ name: svname, since: at - 1000 * lastchg })),
    onPrimary: readsIn(statistics).open - (rowIn(statistics, 'replicas', 'BACKEND')?.scur ?? 0),
  };
}

/** Also if a server has left and returned in between, because sessions may then have gone to the primary. */
export function hasChanged(before: ReadServers, now: ReadServers): boolean {
  const names = ({ usable }: ReadServers): string => usable.map(({ name }) => name).join();
  return names(before) !== names(now) || now.usable.some(({ since }) => since > before.at);
}
