/** The entries of the route table for the monitoring views. */
import { z } from 'zod';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { type Operator, type Reply, reply } from '../operator.ts';
import { type Fields, type LazySchema, type Route, withSchema } from '../route.ts';
import * as schemas from './schemas.ts';
import * as views from './views.ts';

type StatusView = (status: ClusterStatus) => Fields;

const NO_MONITOR = 'This server does not collect the cluster status.';
const BAD_LIMIT = 'limit must be a positive integer';

const HistoryQuery = z.strictObject({
  limit: z
    .string(BAD_LIMIT)
    .regex(/^[1-9]\d*$/, BAD_LIMIT)
    .transform(Number)
    .optional()
    .describe('Return only this many of the newest records.'),
  kind: z.enum(schemas.FAILOVER_KINDS, 'kind must be failover, switchover or unknown').optional(),
});

export const MONITORING_ROUTES: readonly Route[] = [
  check(
    '/api/db/health',
    'Check the primary and the replicas',
    views.databaseHealth,
    schemas.databaseHealth,
  ),
  check(
    '/failover/health',
    'Check the health of each member',
    views.failoverHealth,
    schemas.failoverHealth,
  ),
  report(
    '/api/db/replication/lag',
    'Show the lag of each replica',
    views.replicationLag,
    schemas.replicationLag,
  ),
  {
    kind: 'read',
    path: '/api/db/connections',
    summary: 'Count the connections of each member and pooler',
    handle: async ({ operator }) => {
      if (operator?.monitor === undefined) return reply(501, NO_MONITOR);
      const [status, pools] = await Promise.all([
        operator.monitor.clusterStatus(),
        operator.pools(),
      ]);
      return reply(200, views.connections(status, pools));
    },
    responses: inAnyState(schemas.connections),
  },
  report(
    '/api/db/failover/status',
    'The same as /failover/status',
    views.failoverStatus,
    schemas.failoverStatus,
  ),
  report(
    '/failover/status',
    'Show which standbys could be promoted',
    views.failoverStatus,
    schemas.failoverStatus,
  ),
  report(
    '/failover/metrics',
    'Show the failover counters',
    views.failoverMetrics,
    schemas.failoverMetrics,
  ),
  {
    kind: 'read',
    path: '/failover/history',
    summary: 'List the changes of the primary',
    handle: withSchema(HistoryQuery, ({ operator }, query) =>
      answer(operator, (status) => views.failoverHistory(status, query)),
    ),
    responses: {
      ...inAnyState(schemas.failoverHistory),
      400: 'A parameter is unknown or invalid.',
    },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/failover/check-health',
    summary: 'Check every member now',
    handle: (operator) => answer(operator, views.failoverHealth, true),
    responses: inAnyState(schemas.failoverHealth),
  },
];

/** Answers 200 in any state of the cluster. */
function report(path: Route['path'], summary: string, view: StatusView, schema: LazySchema): Route {
  return {
    kind: 'read',
    path,
    summary,
    handle: ({ operator }) => answer(operator, view),
    responses: inAnyState(schema),
  };
}

/** Answers 503, with the same body, while the cluster is unhealthy. */
function check(path: Route['path'], summary: string, view: StatusView, schema: LazySchema): Route {
  return {
    kind: 'read',
    path,
    summary,
    handle: async ({ operator }) => {
      if (operator?.monitor === undefined) return reply(501, NO_MONITOR);
      const body = view(await operator.monitor.clusterStatus());
      return reply(body.status === 'unhealthy' ? 503 : 200, body);
    },
    responses: {
      200: ['The cluster is healthy or degraded.', schema],
      501: NO_MONITOR,
      503: ['No healthy primary is known.', schema],
    },
  };
}

async function answer(
  operator: Operator | undefined,
  view: StatusView,
  fresh = false,
): Promise<Reply> {
  if (operator?.monitor === undefined) return reply(501, NO_MONITOR);
  return reply(200, view(await operator.monitor.clusterStatus({ fresh })));
}

function inAnyState(schema: LazySchema): Route['responses'] {
  return { 200: ['The result, in any state of the cluster.', schema], 501: NO_MONITOR };
}
