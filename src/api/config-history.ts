/** The route of `tenurectl config-history`. It is a POST, so that the allowlist and client certificates protect it. */
import { messageOf } from '../base/errors.ts';
import { configHistorySchema } from '../protocol/config-history.ts';
import { reply } from './operator.ts';
import type { Route } from './route.ts';

const NO_HISTORY = 'This server keeps no configuration history.';

export const CONFIG_HISTORY_ROUTE: Route = {
  kind: 'write',
  method: 'POST',
  path: '/api/db/config/history',
  summary: 'Read the recorded versions of the dynamic configuration; changes nothing',
  handle: ({ configHistory }) =>
    configHistory?.().then(
      (versions) => reply(200, { versions }),
      (error: unknown) => reply(503, messageOf(error)),
    ) ?? reply(501, NO_HISTORY),
  responses: {
    200: ['The versions, with their authors.', configHistorySchema],
    501: NO_HISTORY,
    503: 'This member cannot read the history from etcd.',
  },
};
