/** The rows that are measured on machines in network namespaces, with the sample's settings. */
import type { Row } from '../rows.ts';

const outage = { unit: 's', better: 'lower', losesRows: true } as const;
const figure = { better: 'lower', losesRows: false } as const;

function fault<Id extends string>(id: Id, title: string, median: number): Row<Id> {
  return { id, title, target: { median }, ...outage };
}

export const MACHINE_ROWS = [
  fault('power-loss', "power loss of the primary's machine, with an etcd follower", 1.7),
  { id: 'power-loss-etcd-leader', title: "power loss with etcd's leader", target: {}, ...outage },
  { id: 'etcd-election', title: "of that, etcd's election", target: {}, unit: 's', ...figure },
  {
    id: 'after-etcd-election',
    title: "of that, after etcd's election",
    target: { median: 0.7 },
    unit: 's',
    ...figure,
  },
  fault('power-loss-300ms', 'power loss with `takeover_after: 300ms`', 1),
  { id: 'power-loss-no-takeover', title: 'power loss without takeover', target: {}, ...outage },
  fault('replay-blocked', 'power loss while a query blocks replay on a standby', 3.5),
  fault('replay-lagging', 'power loss while a standby lags in replay', 3.5),
  fault('replay-paused', 'power loss while replay is paused on a standby', 3.5),
  fault('replay-delayed', 'power loss with a delayed standby', 3.5),
  fault('nofailover-ahead', 'power loss while a `nofailover` standby is ahead', 3.5),
  fault('standby-died-before', 'power loss 8 s after a standby died', 3.5),
  fault('alter-system', 'power loss with `ALTER SYSTEM` left on the candidate', 3.5),
  fault('zone-lost', "power loss of the primary's zone (a, a, b, b)", 4),
  fault('last-standby-lost', 'power loss of the last standby', 4),
  fault('slow-repository', 'power loss with a slow backup repository', 1.7),
  fault('disk-hangs', "the primary's disk hangs", 13),
  fault('machines-killed', "three machines: the primary's daemon and PostgreSQL killed", 0.5),
  fault('machines-frozen', "three machines: the primary's daemon and PostgreSQL frozen", 2),
  fault('machines-postmaster', 'three machines: kill -9 of the postmaster', 0.5),
  fault('machines-switchover', 'three machines: switchover', 0.4),
  {
    id: 'machines-idle-cpu',
    title: "idle behind health checks: CPU of the leader's daemon and guard",
    target: { timesPatroni: 2 },
    unit: '%',
    ...figure,
  },
  {
    id: 'machines-idle-memory',
    title: "idle behind health checks: memory (RSS) of the largest member's daemon and guard",
    target: { median: 103 },
    unit: 'MB',
    ...figure,
  },
  {
    id: 'machines-etcd-requests',
    title: 'idle behind health checks: requests to etcd per node',
    target: { median: 25 },
    unit: '1/min',
    ...figure,
  },
] as const satisfies readonly Row<string>[];

export const MACHINE_ROW_IDS = MACHINE_ROWS.map(({ id }) => id);

export const isMachineRow = (id: string): boolean => MACHINE_ROW_IDS.some((own) => own === id);
