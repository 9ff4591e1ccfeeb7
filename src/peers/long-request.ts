/** Sends a request, such as a restart or switchover, that responds only when the work is done. */

import type { Clock } from '../base/clock.ts';
import { whileProgressing } from '../base/progress.ts';
import type { Member } from '../core/model/model.ts';
import type { Answer, MemberApi } from './member-api.ts';
import { ANSWER_MS } from './member-status.ts';

/** The longest time that a timer can count, ms. */
const UNLIMITED_MS = 2 ** 31 - 1;

/**
 * The daemon decides when its work has stalled, so the answer is awaited while the daemon is alive.
 * @throws Error the request failed, or the daemon has answered nothing for `unresponsiveMs`
 */
export async function postAndWait(
  { clock, members }: { readonly clock: Clock; readonly members: MemberApi },
  member: Pick<Member, 'name' | 'apiUrl'>,
  path: string,
  unresponsiveMs: number,
  body: Readonly<Record<string, unknown>>,
): Promise<Answer> {
  const measure = async (): Promise<number> => {
    await members.send(member, 'GET', 'patroni', ANSWER_MS);
    return clock.now();
  };
  const wait = { what: `the daemon of ${member.name}`, stallMs: unresponsiveMs, measure };
  return await whileProgressing(
    clock,
    wait,
    members.send(member, 'POST', path, UNLIMITED_MS, body),
  );
}
