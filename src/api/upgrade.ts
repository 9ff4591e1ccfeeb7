/** The routes that `tenurectl upgrade` uses. */
import { z } from 'zod';
import { messageOf } from '../base/errors.ts';
import { checkRequestSchema, upgradeCheckSchema } from '../protocol/upgrade.ts';
import { type Operator, reply } from './operator.ts';
import { type Route, withSchema } from './route.ts';

const NO_UPGRADES = 'This server does not upgrade PostgreSQL.';

const Write = z.object({
  record: z.record(z.string(), z.unknown(), 'record must be an object'),
  modRevision: z.int('modRevision must be the revision of the key, or 0 if it is absent'),
});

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
  {
    kind: 'write',
    method: 'PUT',
    path: '/api/db/keys/upgrade',
    summary: 'Replace the record of the major upgrade unless it has changed (used by tenurectl)',
    handle: withSchema(Write, async ({ upgrade }: Operator, { record, modRevision }) => {
      if (upgrade === undefined) return reply(501, NO_UPGRADES);
      try {
        return (await upgrade.replace(record, modRevision))
          ? reply(200, `the upgrade is in phase ${record.phase}`)
          : reply(409, 'the upgrade has changed');
      } catch (error) {
        return reply(error instanceof TypeError ? 400 : 503, messageOf(error));
      }
    }),
    responses: {
      200: 'The record was written.',
      400: 'A field is missing or invalid.',
      409: 'The record has another revision.',
      501: NO_UPGRADES,
      503: 'This member cannot write to etcd.',
    },
  },
];
