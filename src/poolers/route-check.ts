/**
 * Finds out whether a route leads to the primary. RESUME must not come earlier: after one failed
 * server login PgBouncer rejects clients, and it keeps connections that it has opened to a standby.
 */
import { exchange } from '../base/net/http.ts';
import { clientConfig } from '../postgres/sql/connect.ts';
import { PoolerConnection } from '../postgres/sql/pooler-connection.ts';
import type { Row } from '../postgres/sql/session.ts';
import type { RouteCheck } from '../protocol/poolers.ts';
import type { Context } from './context.ts';
import { addressOf, isLocal } from './endpoints.ts';
import { COMMAND_MS, type Database, type PgBouncer } from './pgbouncer.ts';

const IDENTIFY =
  'SELECT pg_catalog.pg_is_in_recovery() AS standby, system_identifier FROM pg_catalog.pg_control_system()';
/** A load balancer may alternate between the old and the new primary for a while. */
const SAMPLES = 3;
const POLL_MS = { first: 10, longest: 200 };

/** Such a database is never paused, so the daemon can query through it. */
export const isProbe = ({ name }: Database): boolean => name.startsWith('tenure_probe');

type Target = Pick<Database, 'host' | 'port'>;

/** @throws Error the route cannot be checked in this way, or leads nowhere */
export async function leadsToPrimary(
  context: Context,
  pooler: PgBouncer,
  route: Target,
  check: Exclude<RouteCheck, 'delay'>,
): Promise<boolean> {
  const answers = await (check === 'probe'
    ? sampleProbe(pooler, route, samplesFor(context, pooler, route))
    : sampleDirectly(context, pooler, route));
  const { cluster, systemIdentifier: local } = context.status.snapshot();
  const { initialize } = cluster ?? {};
  const systemIdentifier = initialize?.kind === 'initialized' ? initialize.systemIdentifier : local;
  return answers.every(
    ([row]) => row?.standby === 'f' && row.system_identifier === systemIdentifier,
  );
}

/** The HAProxy of `init` never alternates, and each sample costs the paused clients two logins. */
function samplesFor(
  { status, proxyHolds }: Context,
  { endpoint }: PgBouncer,
  { host }: Target,
): number {
  return status.snapshot().cluster?.machineAddresses && isLocal(host) && proxyHolds?.(endpoint.host)
    ? 1
    : SAMPLES;
}

async function sampleProbe(pooler: PgBouncer, route: Target, samples: number): Promise<Row[][]> {
  const all = await pooler.databases();
  const probe = all.find((one) => isProbe(one) && addressOf(one) === addressOf(route));
  if (probe === undefined) throw new Error('the route has no probe database');
  const answers: Row[][] = [];
  while (answers.length < samples) {
    await pooler.run('RECONNECT', probe.name);
    answers.push(await pooler.queryThrough(probe.name, IDENTIFY));
  }
  return answers;
}

function sampleDirectly(context: Context, pooler: PgBouncer, route: Target): Promise<Row[][]> {
  const host = hostFromHere(route.host, pooler.endpoint.host);
  if (host === null) throw new Error('only the pooler can reach the route');
  const { superuser, database } = context.settings();
  const destination = clientConfig({ host, port: route.port }, superuser, database);
  const sample = (): Promise<Row[]> => {
    const connection = new PoolerConnection(context.clock, async () => destination);
    return connection.query(IDENTIFY, COMMAND_MS).finally(() => connection.close());
  };
  return Promise.all(Array.from({ length: SAMPLES }, sample));
}

/** The daemon's address for a route's host. A loopback address means the pooler's machine. */
export function hostFromHere(routeHost: string, poolerHost: string): string | null {
  if (routeHost === '' || /[,@]/.test(routeHost)) return null;
  if (!isLocal(routeHost) || isLocal(poolerHost)) return routeHost;
  return routeHost.startsWith('/') ? null : poolerHost;
}

/**
 * Returns when a member passes `/primary`, or on `signal`. A login does not show that: the
 * superuser gets in while a new primary still refuses other clients.
 */
export async function waitForPrimary(context: Context, signal: AbortSignal): Promise<void> {
  const found = new AbortController();
  const members = context.status.snapshot().cluster?.members ?? [];
  const asking = members.flatMap(({ apiUrl }) => {
    // The member holds its answer. Polling would cost the candidate a TLS handshake every few ms of its promotion.
    const url = URL.parse('/primary?watch', apiUrl ?? '');
    if (url === null) return [];
    const over = AbortSignal.any([signal, found.signal]);
    const question = { url, tls: context.peerTls(), signal: over };
    return poll(context, over, () =>
      exchange(question, COMMAND_MS, async ({ statusCode }) => statusCode === 200),
    );
  });
  if (asking.length > 0) await Promise.race(asking);
  found.abort();
}

/** Repeats `test` until it is true, less often as time passes. False: `signal` came first. */
export async function poll(
  { clock }: Pick<Context, 'clock'>,
  signal: AbortSignal,
  test: () => Promise<boolean>,
): Promise<boolean> {
  const since = clock.now();
  while (!signal.aborted) {
    if (await test().catch(() => false)) return true;
    await clock.wait(Math.min(POLL_MS.first + (clock.now() - since) / 20, POLL_MS.longest), signal);
  }
  return false;
}
