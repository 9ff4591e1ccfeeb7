/**
 * The route table, from which the server and `/openapi.json` are built. A read of any other path is a health check.
 * Each route also needs a line in roles.ts.
 *
 * Patroni treats HEAD and OPTIONS of `/patroni`, `/cluster` and the like as health checks of
 * unknown names, hence 503; here HEAD is GET without the body, as HTTP has it.
 */

import type { View } from './answer.ts';
import { clusterAnswer, configAnswer, failsafeAnswer, historyAnswer } from './cluster.ts';
import { STATUS_ROUTES } from './cluster-status.ts';
import { CONFIG_CHECK_ROUTE } from './config-check.ts';
import { CONFIG_HISTORY_ROUTE } from './config-history.ts';
import { DAMAGE_ROUTE } from './damage.ts';
import { dashboardRoutes } from './dashboard/routes.ts';
import { SESSION_ROUTES } from './dashboard/session.ts';
import { DIAGNOSTICS_ROUTE } from './diagnostics.ts';
import { PROBLEMS, type ProblemName, problem } from './errors.ts';
import { check, liveness, readiness } from './health.ts';
import { INVENTORY_ROUTE } from './inventory.ts';
import { KEY_ROUTES } from './keys.ts';
import { metricsText } from './metrics/metrics.ts';
import { MONITORING_ROUTES } from './monitoring/routes.ts';
import { NOTIFICATION_ROUTES } from './notifications.ts';
import { openApiDocument } from './openapi/document.ts';
import * as schemas from './openapi/schemas.ts';
import { type Reply, reply } from './operator.ts';
import { patroniBody } from './patroni.ts';
import { REPLACEMENT_ROUTES } from './replacements.ts';
import { REPORT_ROUTE } from './report.ts';
import type { LazySchema, Route } from './route.ts';
import { SCAN_ROUTES } from './scan.ts';
import { switchoverPlanRoute } from './switchover-plan.ts';
import { TOKEN_ROUTES } from './tokens.ts';
import { patchConfig, putConfig } from './write/config.ts';
import { agree } from './write/failsafe.ts';
import { MEMBER_ROUTES } from './write/forward.ts';
import {
  deleteRestart,
  RESTART_RESPONSES,
  reinitialize,
  reload,
  restart,
} from './write/restart.ts';
import { deleteSwitchover, postFailover, postSwitchover } from './write/switchover.ts';
import { postTrigger } from './write/trigger.ts';

type Responses = Route['responses'];

const LEADER_CHANGE: Responses = {
  200: 'The new leader accepts writes.',
  400: 'A field is missing or not allowed.',
  409: 'Another switchover or failover is in progress.',
  412: 'The leader does not match, or no candidate is eligible.',
  503: 'The change of leader failed, or its outcome is unknown.',
};

const CONFIG_CHANGE: Responses = {
  200: ['The new configuration.', schemas.anyObject],
  400: ['A value is invalid.', schemas.problem],
  ...problems('config_changed', 'config_not_written'),
};

export const ROUTES: readonly Route[] = [
  ...health(
    ['/', '/primary', '/master', '/read-write', '/leader'],
    'the writable leader',
    schemas.primaryQuery,
  ),
  ...health(['/standby-leader'], 'the leader of a standby cluster'),
  ...health(['/replica'], 'a replica', schemas.replicaQuery),
  ...health(['/read-only'], 'the primary or a replica', schemas.replicaQuery),
  ...health(['/sync', '/synchronous'], 'a synchronous standby', schemas.replicaQuery),
  ...health(['/async', '/asynchronous'], 'an asynchronous standby', schemas.replicaQuery),
  ...health(['/quorum'], 'a quorum standby', schemas.replicaQuery),
  ...health(
    ['/read-only-sync', '/read-only-synchronous'],
    'the primary or a synchronous standby',
    schemas.replicaQuery,
  ),
  ...health(['/read-only-quorum'], 'the primary or a quorum standby', schemas.replicaQuery),
  ...health(['/health'], 'running PostgreSQL', schemas.tagQuery),
  ...STATUS_ROUTES,
  {
    kind: 'view',
    path: '/patroni',
    subpaths: true,
    summary: 'Show the status of this node',
    // Peers compare these LSNs in the leader race, so those of the last HA cycle are too old.
    fresh: true,
    view: (snapshot) => ({ status: 200, body: () => patroniBody(snapshot) }),
    responses: { 200: ['The status.', schemas.nodeStatus] },
  },
  {
    kind: 'view',
    path: '/cluster',
    subpaths: true,
    summary: 'List the members',
    view: clusterAnswer,
    responses: { 200: ['The members.', schemas.cluster], ...problems('no_view') },
  },
  {
    kind: 'view',
    path: '/history',
    subpaths: true,
    summary: 'Show the timeline history',
    view: historyAnswer,
    responses: { 200: ['One row per timeline switch.', schemas.history], ...problems('no_view') },
  },
  {
    kind: 'view',
    path: '/config',
    subpaths: true,
    summary: 'Show the dynamic configuration',
    view: configAnswer,
    responses: {
      200: ['The configuration.', schemas.anyObject],
      ...problems('no_config', 'no_view'),
    },
  },
  {
    kind: 'view',
    path: '/failsafe',
    subpaths: true,
    summary: 'List the members that must agree in failsafe mode',
    view: failsafeAnswer,
    responses: {
      200: ['The api_url of each member.', schemas.failsafeMembers],
      ...problems('no_failsafe'),
    },
  },
  {
    kind: 'view',
    path: '/metrics',
    subpaths: true,
    summary: 'Show the metrics',
    view: () => ({ status: 200, body: null }),
    scrape: metricsText,
    responses: { 200: 'Prometheus text format 0.0.4.' },
  },
  {
    kind: 'view',
    path: '/liveness',
    subpaths: true,
    summary: 'Check that the HA loop runs',
    view: (snapshot) => ({ status: liveness(snapshot), body: null }),
    responses: {
      200: ['The loop runs, or the cluster is paused.', null],
      503: ['The loop is stuck.', null],
    },
  },
  {
    kind: 'view',
    path: '/readiness',
    subpaths: true,
    summary: 'Check that this node is the leader or a streaming replica within the lag limit',
    query: schemas.readinessQuery,
    view: (snapshot, { query }) => ({ status: readiness(query, snapshot), body: null }),
    responses: { 200: ['Ready.', null], 503: ['Not ready.', null] },
  },
  ...dashboardRoutes(),
  ...SESSION_ROUTES,
  {
    kind: 'read',
    path: '/openapi.json',
    summary: 'Describe this API',
    handle: openApi,
    responses: { 200: ['An OpenAPI 3.1 document.', schemas.anyObject] },
  },
  switchoverPlanRoute,
  {
    kind: 'write',
    method: 'POST',
    path: '/switchover',
    subpaths: true,
    summary: 'Switch over from a healthy leader, now or later',
    handle: postSwitchover,
    responses: {
      ...LEADER_CHANGE,
      202: 'The switchover is scheduled.',
      422: 'The time is invalid or in the past.',
    },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/failover',
    subpaths: true,
    summary: 'Fail over to a named candidate',
    handle: postFailover,
    responses: LEADER_CHANGE,
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/failover/trigger',
    summary: 'Switch over if the leader works, and fail over otherwise',
    optionalBody: true,
    handle: postTrigger,
    responses: LEADER_CHANGE,
  },
  ...MONITORING_ROUTES,
  ...MEMBER_ROUTES,
  {
    kind: 'write',
    method: 'DELETE',
    path: '/switchover',
    subpaths: true,
    summary: 'Cancel a scheduled switchover, or any request while there is no leader',
    handle: deleteSwitchover,
    responses: {
      200: 'Cancelled.',
      404: 'Nothing is scheduled.',
      409: 'The request changed concurrently.',
    },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/restart',
    subpaths: true,
    summary: 'Restart PostgreSQL on this node, now or later',
    optionalBody: true,
    handle: restart,
    responses: { ...RESTART_RESPONSES, 503: 'The restart was refused or failed.' },
  },
  {
    kind: 'write',
    method: 'DELETE',
    path: '/restart',
    subpaths: true,
    summary: 'Cancel the scheduled restart of this node',
    handle: deleteRestart,
    responses: { 200: 'Cancelled.', 404: 'Nothing is scheduled.' },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/reload',
    subpaths: true,
    summary: 'Reload the configuration file, as SIGHUP does',
    handle: reload,
    responses: { 202: 'The reload is scheduled.' },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/reinitialize',
    subpaths: true,
    summary: 'Replace the data directory of this replica with a new clone',
    optionalBody: true,
    handle: reinitialize,
    responses: { 200: 'The clone has started.', 503: 'The request was refused.' },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/failsafe',
    subpaths: true,
    summary: 'Allow a leader that cannot reach etcd to stay primary (sent by daemons)',
    listedOnly: true,
    periodic: true,
    handle: agree,
    responses: {
      200: 'Accepted.',
      400: 'The name is missing.',
      500: 'This member does not agree.',
      502: 'Failsafe mode is off.',
      503: 'This member is still starting.',
    },
  },
  {
    kind: 'write',
    method: 'PATCH',
    path: '/config',
    subpaths: true,
    summary: 'Change the dynamic configuration; null removes a key',
    handle: patchConfig,
    responses: { ...CONFIG_CHANGE, ...problems('no_config_to_patch') },
  },
  {
    kind: 'write',
    method: 'PUT',
    path: '/config',
    subpaths: true,
    summary: 'Replace the dynamic configuration',
    handle: putConfig,
    responses: CONFIG_CHANGE,
  },
  CONFIG_CHECK_ROUTE,
  CONFIG_HISTORY_ROUTE,
  DIAGNOSTICS_ROUTE,
  INVENTORY_ROUTE,
  ...SCAN_ROUTES,
  DAMAGE_ROUTE,
  REPORT_ROUTE,
  ...NOTIFICATION_ROUTES,
  ...TOKEN_ROUTES,
  ...KEY_ROUTES,
  ...REPLACEMENT_ROUTES,
];

function health(paths: readonly Route['path'][], role: string, query?: LazySchema): Route[] {
  const responses: Responses = {
    200: ['The check passes.', schemas.nodeStatus],
    ...(query === schemas.replicaQuery && {
      404: ['With drain: the replica takes no new sessions.', schemas.nodeStatus],
    }),
    503: ['The check fails.', schemas.nodeStatus],
  };
  const summary = `Check that this node is ${role}`;
  return paths.map((path) => ({
    kind: 'health',
    path,
    summary,
    responses,
    ...(query && { query }),
  }));
}

function problems(...names: readonly ProblemName[]): Responses {
  return Object.fromEntries(
    names.map((name) => [PROBLEMS[name].status, [PROBLEMS[name].message, schemas.problem]]),
  );
}

let openApiReply: Reply | undefined;

/** Generated and serialized once, on the first request. */
function openApi(): Reply {
  openApiReply ??= {
    ...reply(200, JSON.stringify(openApiDocument(ROUTES))),
    headers: { 'content-type': 'application/json' },
  };
  return openApiReply;
}

/** The snapshot views, by path without the leading slash. */
export const ENDPOINTS: Readonly<Record<string, View>> = Object.fromEntries(
  ROUTES.flatMap((route) => (route.kind === 'view' ? [[route.path.slice(1), route.view]] : [])),
);

/** Answers every read that has no handler in {@link ROUTES}. */
export const healthCheck: View = (snapshot, { path, query }) => ({
  status: check(path, query, snapshot),
  body: () => patroniBody(snapshot),
});

/** Answers every write that has no route. */
export const unsupported: View = () => problem('not_supported');
