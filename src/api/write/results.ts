/** Records in the status how a change of the leader, a pause or a resume has ended. */
import { pollUntil } from '../../base/wait.ts';
import { membersNotFollowingPause } from '../../core/operations/pause-result.ts';
import type { ActionResult } from '../../protocol/actions.ts';
import type { Operator, Reply } from '../operator.ts';

const POLL_MS = 500;
/** Each member publishes the pause within loop_wait. This allows for a slow HA cycle. */
const PAUSE_MARGIN_MS = 5000;

/** The reply of a switchover or failover has Patroni's words, and leaves a warning to its header. */
export function replyAsResult(result: ActionResult['result'], answer: Reply): ActionResult {
  const why = answer.status === 200 ? answer.headers?.['tenure-why'] : undefined;
  return { result, text: `${String(answer.body)}${why ? `, but ${why}` : ''}.` };
}

/** A pause is in force only once every member has read it, and `/config` is answered before that. Never rejects. */
export async function followPause(operator: Operator, paused: boolean): Promise<void> {
  const { actions, clock, store } = operator;
  const [what, done] = paused ? ['pause', 'paused'] : ['resume', 'resumed'];
  const report = actions.begin('pause', `The ${what} is stored, and the members are applying it.`);
  const limitMs = operator.snapshot().settings.loopWaitMs + PAUSE_MARGIN_MS;
  const readLate = (): Promise<string[] | null> =>
    store.read().then(
      (view) => membersNotFollowingPause(view, paused),
      () => null,
    );
  const times = { everyMs: POLL_MS, limitMs };
  const late = await pollUntil(clock, times, readLate, (names) => names?.length === 0);
  if (late?.length === 0) {
    report({
      result: 'succeeded',
      text: `Cluster management was ${done} on every running member.`,
    });
    return;
  }
  const why =
    late === null
      ? 'etcd cannot be read, so it is unknown which members have applied it'
      : `${late.join(', ')} had not applied it after ${Math.round(limitMs / 1000)} s`;
  report({ result: 'unknown', text: `The ${what} is stored, but ${why}.` });
}
