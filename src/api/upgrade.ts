/** The routes that `tenurectl upgrade` uses. */

import { checkRequestSchema, upgradeCheckSchema } from '../protocol/upgrade.ts';
import { type Operator, reply } from './operator.ts';
import { recordRoute } from './record-route.ts';
import { type Route, withSchema } from './route.ts';

const NO_UPGRADES = 'This server does not upgrade PostgreSQL.';

export const UPGRADE_ROUTES: readonly Route[] = [
  {
    kind: 'write',
    method: 'POST',
    path: '/api/db/upgrade/check',
    summary: 'Check this member for a major upgrade (used by tenurectl)',
    handle: withSchema(checkRequestSchema(), async ({ upgrade }: Operator, request) =>
      upgrade ? reply(200, await upgrade.check(request)) : reply(501, NO_UPGRADES),
    ),
    responses: {
      200: ['What stands in the way, and the facts for the plan.', upgradeCheckSchema],
      400: 'A field is missing or invalid.',
      501: NO_UPGRADES,
    },
  },
  recordRoute('upgrade', {
    title: 'major upgrade',
    unsupported: NO_UPGRADES,
    written: ({ phase }) => `the upgrade is in phase ${phase}`,
  }),
];
