/**
 * Lets the members give up their copies one at a time, when a clone has to delete the old data first (rule S7).
 *
 * The member keys serve as the lock. A member judges only a view that shows its own clone, so of two members that begin
 * together at least one sees the other. The one with the later name then ends its attempt, and the other one goes first.
 */
import type { Clock } from '../base/clock.ts';
import { pollUntil } from '../base/wait.ts';
import type { ClusterView, Member } from '../core/model/cluster.ts';
import { PostgresError } from '../postgres/postgres.ts';
import type { AwaitTurn } from '../postgres/provision/clone.ts';

const POLL_MS = 500;

export type CloneTurn =
  | { readonly do: 'go' }
  /** `reread`: the view is older than this member's clone. */
  | { readonly do: 'reread' | 'wait' | 'give-way'; readonly why: string };

const isCloning = ({ state }: Member): boolean => state === 'creating replica';
const lacksCopy = ({ role }: Member): boolean => role === 'uninitialized';

/** Pure. The only standby never waits, because no other member could ever have a copy. */
export function cloneTurn(name: string, view: ClusterView | null): CloneTurn {
  const reread = { do: 'reread', why: 'etcd does not show this clone yet' } as const;
  if (view === null) return reread;
  const others = view.members.filter((one) => one.name !== name && one.name !== view.leader?.name);
  if (others.length === 0) return { do: 'go' };
  if (!view.members.some((one) => one.name === name && isCloning(one))) return reread;
  if (others.some((one) => one.state === 'running' && !lacksCopy(one))) return { do: 'go' };
  // A member that still has its data may be waiting for this one.
  const earlier = others.find((one) => isCloning(one) && !lacksCopy(one) && one.name < name);
  if (earlier !== undefined) return { do: 'give-way', why: `${earlier.name} is cloned first` };
  // Without a leader, an empty member cannot be cloned, and a waiting one could not be elected.
  const hasLeader = view.leader !== null && view.leader.name !== name;
  const busy = others.find((one) => isCloning(one) || (hasLeader && lacksCopy(one)));
  if (busy === undefined) return { do: 'go' };
  return { do: hasLeader ? 'wait' : 'give-way', why: `${busy.name} is cloned first` };
}

interface Options {
  readonly name: string;
  readonly clock: Clock;
  /** As the last HA cycle has read it. */
  readonly view: () => ClusterView | null;
  readonly wakeLoop: () => void;
}

export function cloneTurnWaiter({ name, clock, view, wakeLoop }: Options): AwaitTurn {
  const explain = (why: string): string =>
    `${why}, and this clone must delete the old data before it copies. "tenurectl reinit --force" goes on at once, and may leave the leader with the only copy`;
  return async (progress, signal) => {
    const times = { limitMs: Number.POSITIVE_INFINITY, everyMs: POLL_MS, signal };
    let shown = '';
    await pollUntil(clock, times, () => {
      const turn = cloneTurn(name, view());
      if (turn.do === 'go') return true;
      if (turn.do === 'give-way') throw new PostgresError(`clone: ${explain(turn.why)}`);
      if (turn.do === 'reread') wakeLoop();
      // A repeated report would count as progress, and keep a clone whose source has left from being cancelled.
      if (turn.why !== shown) progress(`waiting: ${explain(turn.why)}`);
      shown = turn.why;
      return false;
    });
  };
}
