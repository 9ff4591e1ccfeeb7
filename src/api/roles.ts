/** The role that each route requires. */
import type { Role } from './http/login.ts';
import type { Fields, Route } from './route.ts';

export const ROUTE_ROLES: Readonly<Record<string, Role>> = {
  // The leader race reads /patroni, as does Patroni. The health checks have the same body.
  'GET /patroni': 'anyone',
  'GET /liveness': 'anyone',
  'GET /readiness': 'anyone',
  // The dashboard's files hold no data, and show the login form.
  'GET /ui': 'anyone',
  'GET /ui/': 'anyone',
  'GET /ui/app.js': 'anyone',
  'GET /ui/app.css': 'anyone',
  'GET /ui/icon.svg': 'anyone',
  // The manual holds no data either, and a link cannot send the dashboard's login.
  'GET /ui/manual': 'anyone',

  'GET /cluster': 'viewer',
  'GET /history': 'viewer',
  'GET /config': 'viewer',
  'GET /failsafe': 'viewer',
  'GET /metrics': 'viewer',
  'GET /openapi.json': 'viewer',
  'GET /api/db/status': 'viewer',
  'GET /api/db/node': 'viewer',
  // The handler also requires the key of a member's daemon.
  'GET /api/db/node/diagnostics': 'viewer',
  'GET /api/db/notifications': 'viewer',
  'GET /api/db/keys': 'viewer',
  'GET /api/db/health': 'viewer',
  'GET /api/db/connections': 'viewer',
  'GET /api/db/replication/lag': 'viewer',
  'GET /api/db/failover/status': 'viewer',
  'GET /api/db/switchover/plan': 'viewer',
  'GET /failover/health': 'viewer',
  'GET /failover/status': 'viewer',
  'GET /failover/metrics': 'viewer',
  'GET /failover/history': 'viewer',
  'GET /api/db/session': 'viewer',
  'POST /api/db/session': 'viewer',
  'DELETE /api/db/session': 'viewer',

  'POST /switchover': 'operator',
  'DELETE /switchover': 'operator',
  'POST /restart': 'operator',
  'DELETE /restart': 'operator',
  'POST /api/db/members/:name/restart': 'operator',
  'POST /reload': 'operator',
  'PUT /api/db/keys/procedure': 'operator',
  'PUT /api/db/keys/drained': 'operator',
  'PUT /api/db/keys/silences': 'operator',
  'GET /api/db/inventory': 'operator',
  'POST /api/db/scan': 'operator',
  'POST /api/db/damage-check': 'operator',
  'GET /api/db/etcd': 'operator',
  'PUT /api/db/etcd/leader': 'operator',
  'POST /failover/check-health': 'operator',
  // Only to pause and resume; see roleForBody.
  'PATCH /config': 'operator',

  // The configuration names commands that run as postgres.
  'PUT /config': 'admin',
  'PUT /api/db/keys/config': 'admin',
  'POST /api/db/config/check': 'admin',
  'PUT /api/db/keys/upgrade': 'admin',
  'POST /api/db/upgrade/check': 'admin',
  'PUT /api/db/keys/restore': 'admin',
  'POST /api/db/restore/check': 'admin',
  // A removed member loses its replication slots.
  'PUT /api/db/keys/expected': 'admin',
  // These can discard committed transactions.
  'POST /failover': 'admin',
  'POST /failover/trigger': 'admin',
  'POST /reinitialize': 'admin',
  'POST /api/db/members/:name/reinitialize': 'admin',
  // Shows pg_hba.conf and this member's own settings.
  'POST /api/db/diagnostics': 'admin',
  // Shows values that were removed from the configuration.
  'POST /api/db/config/history': 'admin',
  'POST /api/db/report': 'admin',
  // Runs the notification command, and shows its output.
  'POST /api/db/notifications/test': 'admin',
  // The digests of pages are derived from the rows.
  'POST /api/db/scan/digests': 'admin',
  'POST /api/db/scan/pages': 'admin',
  'POST /api/db/scan/outcomes': 'admin',
  'POST /api/db/scan/flush': 'admin',
  'POST /api/db/scan/suspects': 'admin',
  'GET /api/db/tokens': 'admin',
  'POST /api/db/tokens': 'admin',
  'DELETE /api/db/tokens/:name': 'admin',

  // A member that agrees stays out of the leader race.
  'POST /failsafe': 'member',
};

/**
 * The reads for `viewer` that show no names of tables or roles. Prometheus and the client library use them, so they need
 * a login only if `restapi.protect_reads` is on.
 */
const WITHOUT_NAMES = ['/cluster', '/history', '/failsafe', '/metrics', '/openapi.json'];

export const mayShowNames = ({ path }: Route): boolean => !WITHOUT_NAMES.includes(path);

export function routeName(route: Route): string {
  return `${route.kind === 'write' ? route.method : 'GET'} ${route.path}`;
}

/** A route that is missing from the table is restricted by default. */
export function roleOf(route: Route): Role {
  return route.kind === 'health' ? 'anyone' : (ROUTE_ROLES[routeName(route)] ?? 'admin');
}

/** The role once the body is known. Patroni's clients pause a cluster by patching its configuration. */
export function roleForBody(route: Route, body: Fields): Role {
  if (routeName(route) !== 'PATCH /config') return roleOf(route);
  const onlyPauses = Object.entries(body).every(
    ([key, value]) => key === 'pause' && (value === null || typeof value === 'boolean'),
  );
  return onlyPauses ? roleOf(route) : 'admin';
}
