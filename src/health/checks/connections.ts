/** Connections near the limit of PostgreSQL, PgBouncer or HAProxy. */

import { serviceCommand, sudo } from '../../base/system-commands.ts';
import type { MemberStatus } from '../../protocol/cluster-status.ts';
import { type ProxyLoad, SERVICE_TITLES, SERVICE_UNITS } from '../../protocol/machine-services.ts';
import { type Facts, type Finding, need, type Results, type Step, step } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { psql, shell } from '../remedies.ts';
import { sharePools } from './pool-sizes.ts';
import { checkWalSenders } from './replication-limits.ts';

export const CONNECTIONS_FINDINGS: FindingKinds = {
  'connections.near-limit': {},
  'connections.wal-senders': {},
};

const NEAR = 0.85;
const END_IDLE = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity WHERE backend_type = 'client backend' AND application_name <> 'Tenure' AND state`;

const nearLimit = (member: string, subject: string, full: boolean) =>
  ({
    id: 'connections.near-limit',
    severity: full ? 'error' : 'warning',
    member,
    subject,
    impact: 'At the limit, new clients cannot connect.',
  }) satisfies Partial<Finding>;

export function* checkConnections(facts: Facts): Results {
  for (const member of (yield* need(null, facts.status))?.members ?? [])
    yield* checkServer(facts, member);
  yield* checkWalSenders(facts);
  for (const { name, health } of facts.services?.known ? facts.services.value : [])
    for (const proxy of health?.proxies ?? []) yield* checkProxy(name, proxy);
}

export function endIdleSessions(facts: Facts, member: string): Step {
  return step(
    `Close the idle sessions on ${member}; their clients have to connect again`,
    psql(facts, member, [`${END_IDLE} = 'idle'`]),
  );
}

function* checkServer(facts: Facts, { name, server, resources, stale }: MemberStatus): Results {
  const endIdle = endIdleSessions(facts, name);
  const lasting =
    sharePools(facts) ??
    step(
      "Make the applications' pools smaller, use PgBouncer, or raise max_connections, which needs a restart.",
    );
  if (resources?.noConnection) {
    const pids = resources.noConnection.pids.map(String);
    const makeRoom = step(
      `On ${name}, end a few sessions so that you can log in`,
      pids.length > 0 ? sudo(shell('kill', '-TERM', ...pids)) : null,
    );
    return yield {
      ...nearLimit(name, 'PostgreSQL', true),
      problem: "All of PostgreSQL's connections are taken, including those for superusers.",
      remedy: [makeRoom, endIdle, lasting],
    };
  }
  if (!server?.connections)
    return yield { member: name, reason: stale ?? 'it does not report its connections' };
  const { used, max, byState } = server.connections;
  const { reservedConnections = 0, busiest } = resources?.limits ?? {};
  const available = max - reservedConnections;
  if (used < NEAR * available) return;
  const states = Object.entries(byState).map(([state, count]) => `${count} ${state}`);
  const most = busiest
    ? ` Role ${busiest.role} has ${busiest.sessions} in database ${busiest.database}.`
    : '';
  const remedy: Step[] = [];
  const areMany = (count = 0): boolean => count > used / 5;
  if (areMany(byState.idle)) remedy.push(endIdle);
  if (areMany(used - (byState.idle ?? 0) - (byState.active ?? 0)))
    remedy.push(
      step(
        `End the sessions on ${name} that are idle in a transaction, which rolls it back`,
        psql(facts, name, [`${END_IDLE} LIKE 'idle in%'`]),
      ),
    );
  if (areMany(byState.active))
    remedy.push(
      step(
        `See what the active sessions on ${name} wait for, and end the one that blocks them`,
        psql(facts, name, [
          "SELECT wait_event, pg_blocking_pids(pid), count(*) FROM pg_stat_activity WHERE state = 'active' GROUP BY 1, 2",
        ]),
      ),
    );
  yield {
    ...nearLimit(name, 'PostgreSQL', used >= available),
    problem: `PostgreSQL has ${used} connections (${states.join(', ')}). max_connections is ${max}, of which ${reservedConnections} are reserved.${most}`,
    remedy: [...remedy, lasting],
  };
}

function* checkProxy(member: string, { service, section, file, used, max }: ProxyLoad): Results {
  if (used < NEAR * max) return;
  const title = `${SERVICE_TITLES[service]}${section === null ? '' : ` (${section})`}`;
  const setting = service === 'haproxy' ? 'maxconn' : 'max_client_conn';
  yield {
    ...nearLimit(member, title, used >= max),
    problem: `${title} has ${used} connections, and ${setting} is ${max}.`,
    remedy: [
      step(
        `Make the applications' pools smaller, or raise ${setting} in ${file} on ${member} and reload`,
        sudo(serviceCommand('reload', SERVICE_UNITS[service])),
      ),
      ...(service === 'pgbouncer'
        ? [step('If that file does not set it, raise tenure.pools.max_clients instead.')]
        : []),
    ],
  };
}
