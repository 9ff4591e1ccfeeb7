/** What a lock queue explains, and the waits that a single server cannot show. transactions.real.test.ts has the rest. */
import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import { queuesIn } from '../../src/postgres/locks/queues.ts';
import type { SessionRow, WaitGroup } from '../../src/postgres/locks/waits.ts';
import type { LockQueue } from '../../src/protocol/lock-queues.ts';
import { type Changes, factsWith, known, UNKNOWN } from '../ctl/doctor/facts.ts';

const QUEUE: LockQueue = {
  root: { kind: 'prepared', gid: 'g', ageSeconds: 600 },
  waiters: 90,
  blockedSeconds: 30,
  database: 'shop',
  table: 'public.orders',
  blocksTable: true,
  head: null,
};
const FULL = { connections: { used: 97, max: 100, byState: { active: 97 } } };
const prepared = (...gids: string[]) => ({
  prepared: gids.map((name) => ({ name, database: 'shop', openSeconds: 600 })),
});
const READ_ONLY = {
  databases: [{ name: 'shop', cause: 'configuration', role: null, forDatabase: false }] as const,
  count: 1,
  others: 0,
};

it.each<[string, Changes['primary'], string[]]>([
  [
    'a queue that takes the connections',
    { server: FULL, resources: { lockQueues: known([QUEUE]), limits: prepared('g') } },
    ['transactions.lock-queue'],
  ],
  ['a brief queue', { resources: { lockQueues: known([{ ...QUEUE, blockedSeconds: 8 }]) } }, []],
  [
    'a small queue beside other faults',
    {
      server: FULL,
      resources: { lockQueues: known([{ ...QUEUE, waiters: 2 }]), limits: prepared('g', 'h') },
    },
    ['transactions.lock-queue', 'connections.near-limit', 'transactions.prepared'],
  ],
  [
    'a read-only primary',
    { resources: { limits: { unwritable: READ_ONLY } } },
    ['transactions.unwritable'],
  ],
  [
    'a primary that is read-only because its disk is full',
    { resources: { limits: { unwritable: READ_ONLY }, reserve: { refuses: 'writes', disks: [] } } },
    [],
  ],
])('%s', (_name, primary = {}, ids) => {
  expect(examine(factsWith({ primary })).findings.map(({ id }) => id)).toEqual(ids);
});

it('does not advise ending a session that holds its locks because the disk hangs', () => {
  const facts = factsWith({ primary: { resources: { lockQueues: known([QUEUE]) } } });
  if (!facts.status.known) throw new Error('the status is unknown');
  const faults = [{ id: 'failover.disk-hangs', member: 'n1', text: 'its disk hangs' }];
  const { findings } = examine({ ...facts, status: known({ ...facts.status.value, faults }) });
  expect(findings.map(({ id }) => id)).toEqual(['failover.disk-hangs']);
});

it('does not pass while the locks cannot be read', () => {
  const { passed } = examine(factsWith({ primary: { resources: { lockQueues: UNKNOWN } } }));
  expect(passed).not.toContain('transactions');
});

const session = (pid: number, waitEvent: string): SessionRow => ({
  pid,
  backendStart: '',
  transactionStart: '',
  ageSeconds: 60,
  backendType: 'client backend',
  state: 'active',
  application: '',
  roleOid: 10,
  databaseOid: 5,
  waitEvent,
});
const waits = (pid: number, blocker: number): WaitGroup => ({
  locktype: 'transactionid',
  mode: 'ShareLock',
  relation: null,
  pids: [pid],
  blockers: [blocker],
  prepared: [],
});

it.each([
  ['an idle session', 'ClientRead', [waits(2, 1)], 1],
  ['a commit that waits for a standby', 'SyncRep', [waits(2, 1)], 0],
  ['a deadlock', 'transactionid', [waits(2, 1), waits(1, 2)], 0],
])('finds the roots behind %s', (_name, waitEvent, groups, roots) => {
  const sessions = [session(1, waitEvent), session(2, 'transactionid')];
  expect(queuesIn({ groups, sessions, prepared: [] })).toHaveLength(roots);
});
