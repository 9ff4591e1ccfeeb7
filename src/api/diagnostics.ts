/** The route that `tenurectl doctor` reads. It is a POST because it makes the member log in to the others. */

import { diagnosticsSchema } from '../protocol/diagnostics.ts';
import { reply } from './operator.ts';
import type { Route } from './route.ts';

const NO_DIAGNOSTICS = 'This server does not collect diagnostics.';

export const DIAGNOSTICS_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/diagnostics',
  summary: "Collect this member's facts for tenurectl doctor; changes nothing",
  handle: async ({ diagnose }) =>
    diagnose ? reply(200, { ...(await diagnose()) }) : reply(501, NO_DIAGNOSTICS),
  responses: {
    200: ['The facts. A part that could not be collected gives the reason.', diagnosticsSchema],
    501: NO_DIAGNOSTICS,
  },
};
