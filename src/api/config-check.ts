/** The route by which `tenurectl edit-config` and other members ask whether a change of `/config` works here. */

import { configChangeSchema, configCheckSchema } from '../protocol/config-check.ts';
import type { Operator } from './operator.ts';
import { outcomeOf, type Route, withSchema } from './route.ts';

export const CONFIG_CHECK_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/config/check',
  summary: 'Check a change of the dynamic configuration on this member; changes nothing',
  handle: withSchema(configChangeSchema(), ({ configChecks }: Operator, change) =>
    outcomeOf(configChecks.here(change)),
  ),
  responses: {
    200: ['What stands in the way, and what this member overrides.', configCheckSchema],
    400: 'A field is missing or invalid.',
    503: 'The check could not be made.',
  },
};
