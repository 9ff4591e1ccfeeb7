/** `tenurectl notify test`. Every daemon sends a test, because any of them may send a real notification. */
import { messageOf } from '../base/errors.ts';
import {
  clusterStatusOf,
  fieldsOf,
  lacksRoute,
  type MemberAddress,
  refusalOf,
} from '../peers/member-status.ts';
import { CtlError } from '../procedures/errors.ts';
import type { Session } from '../procedures/session.ts';
import { NOTIFICATIONS_PATH, type TestReply, testReplySchema } from '../protocol/notifications.ts';
import { listMembers } from './member-list.ts';

/** Longer than a daemon waits for the command. */
const ANSWER_MS = 40_000;
const NOT_CONFIGURED = 'it has no receiver';

export async function testNotifications(session: Session): Promise<void> {
  const { terminal } = session;
  const { members, caveat } = await listMembers(session);
  if (caveat !== null) terminal.warn(`Warning: ${caveat}`);
  if (members.length === 0) throw new CtlError('the cluster has no running member');
  const [tests, statuses] = await Promise.all([
    Promise.all(members.map(async (one) => [one.name, await testOn(session, one)] as const)),
    Promise.all(members.map((one) => clusterStatusOf(session, one))),
  ]);
  if (tests.every(([, results]) => results === NOT_CONFIGURED))
    throw new CtlError(
      'no receiver is set. Run tenurectl secret set notify-webhook, or see "Notifications" in the manual',
    );
  const expected = statuses.flatMap((status) => status?.members ?? []);
  const all = new Map([...expected.map(({ name }) => [name, 'it is down'] as const), ...tests]);
  const failed: string[] = [];
  for (const [name, results] of all) {
    if (typeof results === 'string') terminal.say(`${name}: not tested: ${results}`);
    else
      for (const { receiver, ok, text } of results)
        terminal.say(`${name}: ${receiver}: ${ok ? '' : 'FAILED: '}${text}`);
    if (typeof results === 'string' || results.some(({ ok }) => !ok)) failed.push(name);
  }
  if (failed.length > 0) throw new CtlError(`the test did not pass on ${failed.join(', ')}`);
  terminal.say('Each receiver accepted the test. Check that it has reached you.');
}

/** A string is the reason why the member was not tested. */
async function testOn(
  { members }: Session,
  member: MemberAddress,
): Promise<TestReply['results'] | string> {
  const path = `${NOTIFICATIONS_PATH.slice(1)}/test`;
  const answer = await members.send(member, 'POST', path, ANSWER_MS).catch(messageOf);
  if (typeof answer === 'string') return answer;
  if (lacksRoute(answer)) return 'it runs Patroni, which sends no notifications';
  const { data } = testReplySchema().safeParse(fieldsOf(answer.text));
  if (data === undefined) return refusalOf(member.name, answer);
  return data.results.length > 0 ? data.results : NOT_CONFIGURED;
}
