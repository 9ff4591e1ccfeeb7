/** The route that `tenurectl report` reads. */

import { packedPartSchema, reportRequestSchema } from '../protocol/report.ts';
import { type Operator, reply } from './operator.ts';
import { outcomeOf, type Route, withSchema } from './route.ts';

const NO_REPORT = 'This server does not collect reports.';

export const REPORT_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/report',
  summary: "Collect this member's configuration and logs for tenurectl report; changes nothing",
  optionalBody: true,
  handle: withSchema(reportRequestSchema, async ({ report }: Operator, { queryText }) =>
    report ? await outcomeOf(report(queryText)) : reply(501, NO_REPORT),
  ),
  responses: {
    200: ['The files without their secrets, as compressed JSON in Base64.', packedPartSchema],
    400: 'A field is invalid.',
    501: NO_REPORT,
    503: 'The collection failed, or another one is running.',
  },
};
