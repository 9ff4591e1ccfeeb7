/** The routes that `tenurectl upgrade` and `tenurectl backup restore --in-place` use. */
import type { z } from 'zod';
import { type RestoreRecord, restoreLine } from '../core/model/restore.ts';
import { restoreCheckRequestSchema, restoreCheckSchema } from '../protocol/restore.ts';
import { checkRequestSchema, upgradeCheckSchema } from '../protocol/upgrade.ts';
import { type Operator, reply } from './operator.ts';
import { recordRoute, type Texts } from './record-route.ts';
import { type LazySchema, type Route, withSchema } from './route.ts';

interface Procedure<Request> extends Texts {
  readonly request: z.ZodType<Request>;
  readonly invalid: string;
  readonly response: LazySchema;
  readonly check: (operator: Operator, request: Request) => Promise<Record<string, unknown>>;
}

function routes<Request>(key: 'upgrade' | 'restore', procedure: Procedure<Request>): Route[] {
  const check: Route = {
    kind: 'write',
    method: 'POST',
    path: `/api/db/${key}/check`,
    summary: `Check this member for a ${procedure.title} (used by tenurectl)`,
    handle: withSchema(procedure.request, async (operator: Operator, request) =>
      reply(200, await procedure.check(operator, request)),
    ),
    responses: {
      200: ['What stands in the way, and the facts for the plan.', procedure.response],
      400: procedure.invalid,
    },
  };
  return [check, recordRoute(key, procedure)];
}

export const REPLACEMENT_ROUTES: readonly Route[] = [
  ...routes('upgrade', {
    title: 'major upgrade',
    request: checkRequestSchema(),
    invalid: 'A field is missing or invalid.',
    response: upgradeCheckSchema,
    check: ({ upgrade }, request) => upgrade.check(request),
    written: ({ phase }) => `the upgrade is in phase ${phase}`,
  }),
  ...routes('restore', {
    title: 'restore in place',
    request: restoreCheckRequestSchema(),
    invalid: 'A field is invalid.',
    response: restoreCheckSchema,
    check: ({ restore }, request) => restore.check(request),
    written: (record) => restoreLine(record as RestoreRecord) ?? 'no restore is open',
  }),
];
