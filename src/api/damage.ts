/** The check of a switchover's candidates for damage that has not been noticed yet. */
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import type { Member } from '../core/model/model.ts';
import type { MemberApi } from '../peers/member-api.ts';
import { reply } from './operator.ts';
import { type Route, type WriteContext, withSchema } from './route.ts';

const PATH = 'api/db/damage-check';
/** A candidate that needs longer is still judged by its member key, up to the moment of the switchover. */
const CHECK_MS = 5000;
const NO_CHECKS = 'This server does not check its data.';

export const DAMAGE_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: `/${PATH}`,
  summary:
    "Look for shortened files and logged errors now, and publish any damage in this member's key (used before a switchover)",
  optionalBody: true,
  periodic: true,
  handle: withSchema(z.object({}), async ({ damage }: WriteContext) => {
    if (damage === undefined) return reply(501, NO_CHECKS);
    return await damage.checkNow().then(
      () => reply(200, 'checked'),
      (error: unknown) => reply(503, messageOf(error)),
    );
  }),
  responses: { 200: 'The check has ended.', 501: NO_CHECKS, 503: 'The files cannot be checked.' },
};

/** Never rejects. A member that fails or lacks this route is no less fit than it was without the check. */
export async function checkForDamage(api: MemberApi, members: readonly Member[]): Promise<void> {
  await Promise.allSettled(members.map((member) => api.send(member, 'POST', PATH, CHECK_MS)));
}
