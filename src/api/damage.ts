/** The route through which a switchover makes its candidates look for damage that has not been noticed yet. */

import { z } from 'zod';
import { DAMAGE_CHECK_PATH } from '../protocol/damage.ts';
import { outcomeOf, type Route, type WriteContext, withSchema } from './route.ts';

export const DAMAGE_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: `/${DAMAGE_CHECK_PATH}`,
  summary:
    "Look for shortened files and logged errors now, and publish any damage in this member's key (used before a switchover)",
  optionalBody: true,
  periodic: true,
  handle: withSchema(z.object({}), ({ damage }: WriteContext) =>
    outcomeOf(damage.checkNow().then(() => 'checked')),
  ),
  responses: { 200: 'The check has ended.', 503: 'The files cannot be checked.' },
};
