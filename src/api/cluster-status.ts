/** The routes of the status model: the whole cluster, and the report that this member contributes. */
import { clusterStatus } from '../protocol/status-schemas.ts';
import { anyObject } from './openapi/schemas.ts';
import { reply } from './operator.ts';
import type { Route } from './route.ts';

const NO_MONITOR = 'This server does not collect the cluster status.';
const NOT_A_MEMBER = 'The caller is not a daemon of this cluster, or nothing was collected yet.';

export const STATUS_ROUTES: readonly Route[] = [
  {
    kind: 'read',
    path: '/api/db/status',
    summary: 'Show the status of the whole cluster',
    handle: async ({ operator }) =>
      operator?.monitor
        ? reply(200, { ...(await operator.monitor.clusterStatus()) })
        : reply(501, NO_MONITOR),
    responses: {
      200: ['The status, in any state of the cluster.', clusterStatus],
      501: NO_MONITOR,
    },
  },
  {
    kind: 'read',
    path: '/api/db/node',
    summary: "Show this member's part of the cluster status (read by daemons)",
    // A daemon whose login differs reads /patroni after a health check. After a 401 it would report this member as down.
    healthCheckIfRefused: true,
    handle: async ({ operator }) =>
      operator?.monitor ? reply(200, await operator.monitor.nodeReport()) : reply(501, NO_MONITOR),
    responses: {
      200: ['The body of /patroni, with statistics under `monitor`.', anyObject],
      501: NO_MONITOR,
    },
  },
  {
    kind: 'read',
    path: '/api/db/node/diagnostics',
    summary: "Show this member's last diagnostics (read by daemons)",
    handle: async ({ operator, caller: { memberKey } }) => {
      const diagnostics = memberKey && (await operator?.diagnosticsFor(memberKey));
      return diagnostics ? reply(200, { ...diagnostics }) : reply(404, NOT_A_MEMBER);
    },
    responses: { 200: ['The body of POST /api/db/diagnostics.', anyObject], 404: NOT_A_MEMBER },
  },
];
