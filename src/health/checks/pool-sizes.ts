/** Whether the poolers' server connections fit into the primary's max_connections. */
import type { MachineReport } from '../../protocol/machine-services.ts';
import {
  diagnosticsOf,
  type Facts,
  leaderOf,
  type Results,
  type Step,
  statusOf,
  step,
} from '../facts.ts';
import { editConfig } from '../remedies.ts';

const OVERBOOKED = { id: 'poolers.overbooked', severity: 'warning', member: null } as const;
const RAISE = 'raise max_connections, which needs a restart.';
const COUNTED = "A database's size counts for each busy role, and again for its read route.";

const machinesOf = ({ services }: Facts): readonly MachineReport[] =>
  services?.known ? services.value : [];

/** Null unless the machines run PgBouncer without `tenure.pools`. */
export function sharePools(facts: Facts): Step | null {
  if (!machinesOf(facts).some(({ health }) => health?.pools?.isShared === false)) return null;
  return step(
    "Let tenure-machine keep PgBouncer's pools within max_connections",
    editConfig(facts, 'tenure.pools.mode=transaction'),
  );
}

export function* checkPoolSizes(facts: Facts): Results {
  for (const { name, health } of machinesOf(facts)) {
    if (health?.pools?.shortage === undefined) continue;
    const { needed, share } = health.pools.shortage;
    return yield {
      ...OVERBOOKED,
      problem: `The pools on ${name} need ${needed} server connections, and max_connections leaves ${share} for each machine.`,
      impact:
        'Pools are smaller than their settings, so clients wait longer. Each keeps one connection, even if that leaves none for direct clients.',
      remedy: [
        step(`Lower the sizes or direct_connections in tenure.pools, or ${RAISE} ${COUNTED}`),
      ],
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
