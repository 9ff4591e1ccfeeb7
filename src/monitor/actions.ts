/** Merges the actions that the members report into those of the cluster status. Pure. */
import type { Action } from '../protocol/actions.ts';

const KEPT_MS = 24 * 3_600_000;

const subjectOf = ({ kind, member }: Action): string => `${kind} ${member}`;

/**
 * Returns the latest action of each kind and member, newest first.
 *
 * A daemon keeps its actions only in memory, so each status takes over those of the previous one. A result then outlasts
 * the daemon that reported it, and an action whose daemon is lost on the way ends as `unknown` instead of vanishing.
 */
export function mergeActions(
  reported: readonly Action[],
  previous: readonly Action[],
  wallMs: number,
): Action[] {
  const remembered = previous.map((one) => (one.result === 'running' ? unheard(one, wallMs) : one));
  // The sort is stable, so a member's report comes before what is remembered of the same action.
  const all = [...reported, ...remembered].sort(
    (a, b) => Date.parse(b.startedAt) - Date.parse(a.startedAt),
  );
  return [...Map.groupBy(all, subjectOf).values()]
    .flatMap((same) => same.slice(0, 1))
    .filter(({ endedAt }) => endedAt === null || wallMs - Date.parse(endedAt) < KEPT_MS);
}

function unheard(action: Action, wallMs: number): Action {
  return {
    ...action,
    endedAt: new Date(wallMs).toISOString(),
    result: 'unknown',
    text: `The result is unknown, because the daemon on ${action.reportedBy} does not answer or was restarted. Its last report was: ${action.text}`,
  };
}
