/** What a cluster without a fault must never do. Pure. */
import type { Holding } from '../history.ts';
import { standbysIn } from '../voters.ts';

export interface RouteFailure {
  readonly route: string;
  readonly what: 'a statement failed' | 'a login failed';
  readonly error: string;
  /** In milliseconds of performance.now(), like the times of the keys' changes. */
  readonly at: number;
}

export interface Observed {
  readonly began: number;
  /** The primary at the beginning. */
  readonly primary: string;
  /** The changes of the leader key and of /sync. */
  readonly leader: readonly Holding[];
  readonly sync: readonly Holding[];
  /** The primaries that acknowledged commits, each as its name and timeline. */
  readonly primaries: ReadonlySet<string>;
  readonly failures: readonly RouteFailure[];
  /** What each machine's tenure-machine has logged meanwhile. */
  readonly logs: ReadonlyMap<string, string>;
  readonly lostRows: number;
}

/** The messages with which a machine closes its ports, or gives up a route for reads. */
export const CLOSINGS = ['closing the ports', 'sending no reads'];

export function violationsOf(observed: Observed): string[] {
  const { began, primary, leader, sync, primaries, failures, logs, lostRows } = observed;
  const when = (events: readonly { readonly at: number }[]): string => {
    const seconds = ((events[0]?.at ?? began) - began) / 1000;
    return `after ${seconds.toFixed(1)} s${events.length > 1 ? ` (${events.length} times in all)` : ''}`;
  };
  const changes = leader.filter(({ holder }) => holder !== primary);
  const emptied = sync.filter(({ holder }) => standbysIn(holder).length === 0);
  const byRoute = Map.groupBy(failures, ({ route, what }) => `${what} on ${route}`);
  return [
    changes.length > 0 && `${primary} lost the leader key ${when(changes.slice(0, 1))}`,
    primaries.size > 1 && `the primary changed: ${[...primaries].join(', then ')}`,
    emptied.length > 0 && `/sync named no standby ${when(emptied)}`,
    ...[...byRoute].map(([what, own]) => `${what} ${when(own)}: ${own[0]?.error}`),
    ...[...logs].map(([name, log]) => {
      const line = log.split('\n').find((one) => CLOSINGS.some((words) => one.includes(words)));
      return line && `${name} logged: ${line}`;
    }),
    lostRows > 0 && `${lostRows} acknowledged rows are lost`,
  ].flatMap((violation) => violation || []);
}
