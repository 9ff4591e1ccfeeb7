/** Which results of actions the top of the page shows. */
import type { Action } from '../../protocol/actions.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Mark } from './members.ts';

export type Subject = Pick<Action, 'kind' | 'member'>;

/** The daemon's answer to a request of this page. */
export interface Answer extends Subject, Pick<Action, 'result' | 'text'> {
  /** The actions that the status had when the request was sent. */
  readonly known: readonly Action[];
}

export interface Notice extends Pick<Action, 'result' | 'text' | 'endedAt'> {
  /** Changes with the result, so that dismissing a running action does not hide its failure. */
  readonly id: string;
}

export const RESULT_MARKS: Readonly<Record<Action['result'], Mark>> = {
  running: { tone: 'info', text: 'Running' },
  succeeded: { tone: 'good', text: 'Done' },
  failed: { tone: 'bad', text: 'Failed' },
  unknown: { tone: 'warning', text: 'Result unknown' },
};

/** How long a result stays at the top. The list of recent actions has it for a day. */
export function shownMs(result: Action['result']): number {
  return result === 'succeeded' ? 30_000 : 3_600_000;
}

export function noticesOf({ actions = [], collectedAt }: ClusterStatus): Notice[] {
  return actions
    .filter(
      ({ result, endedAt }) =>
        endedAt === null || Date.parse(collectedAt) - Date.parse(endedAt) < shownMs(result),
    )
    .map((one) => ({ ...one, id: `${one.kind} ${one.member} ${one.startedAt} ${one.result}` }));
}

/**
 * Whether the status has the action that the request began, and so replaces the answer. It never has a request that was
 * refused, or one that a member carries out without reporting its actions.
 */
export function isInStatus(
  { kind, member, known }: Answer,
  { actions = [] }: ClusterStatus,
): boolean {
  const startIn = (list: readonly Action[]): string | undefined =>
    list.find((one) => one.kind === kind && one.member === member)?.startedAt;
  const startedAt = startIn(actions);
  return startedAt !== undefined && startedAt !== startIn(known);
}
