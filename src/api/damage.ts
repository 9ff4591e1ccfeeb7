/** The route through which a switchover makes its candidates look for damage that has not been noticed yet. */
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import { DAMAGE_CHECK_PATH } from '../protocol/damage.ts';
import { reply } from './operator.ts';
import { type Route, type WriteContext, withSchema } from './route.ts';

const NO_CHECKS = 'This server does not check its data.';

export const DAMAGE_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: `/${DAMAGE_CHECK_PATH}`,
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
