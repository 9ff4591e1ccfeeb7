/** The routes that `tenurectl backup restore --in-place` uses. */
import { type RestoreRecord, restoreLine } from '../core/model/restore.ts';
import { restoreCheckRequestSchema, restoreCheckSchema } from '../protocol/restore.ts';
import { type Operator, reply } from './operator.ts';
import { recordRoute } from './record-route.ts';
import { type Route, withSchema } from './route.ts';

const NO_RESTORES = 'This server does not restore in place.';

export const RESTORE_ROUTES: readonly Route[] = [
  {
    kind: 'write',
    method: 'POST',
    path: '/api/db/restore/check',
    summary: 'Check this member for a restore in place (used by tenurectl)',
    handle: withSchema(restoreCheckRequestSchema(), async ({ restore }: Operator, request) =>
      restore ? reply(200, await restore.check(request)) : reply(501, NO_RESTORES),
    ),
    responses: {
      200: ['What stands in the way, and the facts for the plan.', restoreCheckSchema],
      400: 'A field is invalid.',
      501: NO_RESTORES,
    },
  },
  recordRoute('restore', {
    title: 'restore in place',
    unsupported: NO_RESTORES,
    written: (record) => restoreLine(record as RestoreRecord) ?? 'no restore is open',
  }),
];
