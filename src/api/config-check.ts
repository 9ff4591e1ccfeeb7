/** The route by which `tenurectl edit-config` and other members ask whether a change of `/config` works here. */
import { messageOf } from '../base/errors.ts';
import { configChangeSchema, configCheckSchema } from '../protocol/config-check.ts';
import { type Operator, reply } from './operator.ts';
import { type Route, withSchema } from './route.ts';

const NO_CHECKS = 'This server does not check configurations.';

export const CONFIG_CHECK_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/config/check',
  summary: 'Check a change of the dynamic configuration on this member; changes nothing',
  handle: withSchema(configChangeSchema(), async ({ configChecks }: Operator, change) => {
    if (configChecks === undefined) return reply(501, NO_CHECKS);
    return await configChecks.here(change).then(
      (check) => reply(200, check),
      (error: unknown) => reply(503, messageOf(error)),
    );
  }),
  responses: {
    200: ['What stands in the way, and what this member overrides.', configCheckSchema],
    400: 'A field is missing or invalid.',
    501: NO_CHECKS,
    503: 'The check could not be made.',
  },
};
