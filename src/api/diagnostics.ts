/** The route that `tenurectl doctor` reads. It is a POST because it makes the member log in to the others. */

import { diagnosticsSchema } from '../protocol/diagnostics.ts';
import { reply } from './operator.ts';
import type { Route } from './route.ts';

export const DIAGNOSTICS_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/diagnostics',
  summary: "Collect this member's facts for tenurectl doctor; changes nothing",
  handle: async ({ diagnose }) => reply(200, { ...(await diagnose()) }),
  responses: {
    200: ['The facts. A part that could not be collected gives the reason.', diagnosticsSchema],
  },
};
