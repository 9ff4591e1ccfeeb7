/** Asks the candidates of a switchover to look for damage that has not been noticed yet. */
import type { Member } from '../core/model/model.ts';
import { DAMAGE_CHECK_PATH } from '../protocol/damage.ts';
import type { MemberApi } from './member-api.ts';

/** A candidate that needs longer is still judged by its member key, up to the moment of the switchover. */
const CHECK_MS = 5000;

/** Never rejects. A member that fails or lacks this route is no less fit than it was without the check. */
export async function checkForDamage(api: MemberApi, members: readonly Member[]): Promise<void> {
  await Promise.allSettled(
    members.map((member) => api.send(member, 'POST', DAMAGE_CHECK_PATH, CHECK_MS)),
  );
}
