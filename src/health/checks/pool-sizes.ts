/** Whether the poolers' server connections fit into the primary's max_connections, and every pool gets some. */
import { logCommand } from '../../base/system-commands.ts';
import type { StarvedPool } from '../../protocol/machine-services.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  machinesOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { editConfig } from '../remedies.ts';

const OVERBOOKED = { id: 'poolers.overbooked', severity: 'warning', member: null } as const;
const RAISE = 'raise max_connections, which needs a restart.';

/** Null unless the machines run PgBouncer without `tenure.pools`. */
export function sharePools(facts: Facts): Step | null {
  if (!machinesOf(facts).some(({ health }) => health?.pools?.isShared === false)) return null;
  return step(
    "Let tenure-machine keep PgBouncer's pools within max_connections",
    editConfig(facts, 'tenure.pools.mode=transaction'),
  );
}

export function* checkPools(facts: Facts): Results {
  for (const { name, health } of machinesOf(facts)) {
    const { starved = [], stalePasswords = [] } = health?.pools ?? {};
    for (const { database, role } of stalePasswords)
      yield {
        id: 'poolers.stale-password',
        severity: 'warning',
        member: null,
        subject: `${role} in ${database} on ${name}`,
        problem: `No client of PgBouncer on ${name} has logged in to ${database} as ${role} since that role's password was set.`,
        impact:
          'PgBouncer cannot open server connections for the pool, so its clients fail at the next switchover or earlier.',
        remedy: [
          step(
            `Log in once to ${database} as ${role} through PgBouncer on ${name}, or restart one process of the application.`,
          ),
          step(
            'Let configuration management set the SCRAM secret instead of the password, because the same secret changes nothing.',
          ),
        ],
      };
    for (const pool of starved)
      yield {
        id: 'poolers.starved',
        severity: 'warning',
        member: null,
        subject: `${pool.role} in ${pool.database} on ${name}`,
        problem: `On ${name}, clients of ${pool.role} in ${pool.database} wait for a server connection: ${pool.why}.`,
        impact: `The pool has ${pool.servers} connections and ${pool.waiting} waiting clients, of which the first has waited ${pool.waitSeconds} s. PgBouncer disconnects a client after query_wait_timeout.`,
        remedy: remedyFor(pool, name),
      };
  }
  yield* checkSizes(facts);
}

function remedyFor({ cause }: StarvedPool, machine: string): Step[] {
  if (cause === 'login')
    return [
      step(`Read the reason in PgBouncer's log on ${machine}`, logCommand('tenure-pgbouncer')),
    ];
  const shorten = step('Look for long transactions and sessions in pg_stat_activity.');
  if (cause === 'size')
    return [
      shorten,
      step('Raise its size in tenure.pools, or the limit in pgbouncer.ini or PostgreSQL.'),
    ];
  return [
    shorten,
    step(
      'If a machine keeps connections that it does not use, start or upgrade its tenure-machine.',
    ),
    step(`Otherwise give the other pools a size in tenure.pools, or ${RAISE}`),
  ];
}

function* checkSizes(facts: Facts): Results {
  for (const { name, health } of machinesOf(facts)) {
    if (health?.pools?.shortage === undefined) continue;
    const { needed, share } = health.pools.shortage;
    return yield {
      ...OVERBOOKED,
      problem: `The pools on ${name} need ${needed} server connections, and max_connections leaves ${share}.`,
      impact:
        'Pools are smaller than their settings, so clients wait longer. Each keeps one connection, even if that leaves none for direct clients.',
      remedy: [step(`Lower the sizes or direct_connections in tenure.pools, or ${RAISE}`)],
    };
  }
  const leader = leaderOf(facts) ?? '';
  const { server, resources } = statusOf(facts, leader) ?? {};
  if (!server?.connections) return;
  const available = server.connections.max - (resources?.limits?.reservedConnections ?? 0);
  const most = (diagnosticsOf(facts, leader)?.poolers ?? [])
    .map(({ result }) => (result.known && result.value.databases?.mostConnections) || 0)
    .reduce((all, one) => all + one, 0);
  if (most <= available) return;
  yield {
    ...OVERBOOKED,
    problem: `The pools in use may open ${most} server connections, and the primary admits ${available}.`,
    impact: 'When they are busy, PostgreSQL refuses direct clients and further pools.',
    remedy: [
      sharePools(facts) ??
        step(`Lower the pool sizes or max_db_connections in pgbouncer.ini, or ${RAISE}`),
    ],
  };
}
