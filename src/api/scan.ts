/** The route of `tenurectl scan`, and those through which a scan reads the other members. */

import type { z } from 'zod';
import {
  type CallRequest,
  SCAN_CALLS,
  type ScanCall,
  scanRequestSchema,
  scanResultSchema,
} from '../protocol/scan.ts';
import { reply } from './operator.ts';
import { outcomeOf, type Route, type WriteContext, withSchema } from './route.ts';

const INVALID = 'A field is missing or invalid.';

const SCAN_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/scan',
  summary: "Scan this member's data and compare them with the other members; waits for the result",
  optionalBody: true,
  handle: withSchema(scanRequestSchema(), async ({ scanner, signal }: WriteContext, options) =>
    reply(200, { ...(await scanner.scan(options, signal)) }),
  ),
  responses: {
    200: ['The scan has ended. `outcome` says how.', scanResultSchema],
    400: INVALID,
  },
};

const SUMMARIES: Readonly<Record<ScanCall, string>> = {
  digests: 'Hash ranges of pages',
  pages: 'Describe single pages',
  outcomes: 'Read a segment of pg_xact',
  flush: 'Run a checkpoint or a restartpoint if an LSN has not been flushed yet',
  suspects: 'Check pages in which this member seems to be wrong',
};

function callRoute(call: ScanCall): Route {
  const { request, answer } = SCAN_CALLS[call];
  const schema: z.ZodType<CallRequest<ScanCall>> = request();
  return {
    kind: 'write',
    method: 'POST',
    path: `/api/db/scan/${call}`,
    summary: `${SUMMARIES[call]} (used by the scans of other members)`,
    periodic: true,
    handle: withSchema(schema, ({ scanner, signal }: WriteContext, body) =>
      outcomeOf(scanner.answer(call, body, signal).then((found) => ({ ...found }))),
    ),
    responses: {
      200: ['The answer.', answer],
      400: INVALID,
      503: 'PostgreSQL does not answer, or its files cannot be read.',
    },
  };
}

export const SCAN_ROUTES: readonly Route[] = [
  SCAN_ROUTE,
  ...(Object.keys(SCAN_CALLS) as ScanCall[]).map(callRoute),
];
