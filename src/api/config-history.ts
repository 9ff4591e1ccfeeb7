/** The route of `tenurectl config-history`. It is a POST, so that the allowlist and client certificates protect it. */

import { configHistorySchema } from '../protocol/config-history.ts';
import { outcomeOf, type Route } from './route.ts';

export const CONFIG_HISTORY_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/config/history',
  summary: 'Read the recorded versions of the dynamic configuration; changes nothing',
  handle: ({ configHistory }) => outcomeOf(configHistory().then((versions) => ({ versions }))),
  responses: {
    200: ['The versions, with their authors.', configHistorySchema],
    503: 'This member cannot read the history from etcd.',
  },
};
