import { expect, it } from 'vitest';
import { writesOf } from '../../src/notify/writes.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';

const primary = { name: 'db1', server: { inRecovery: false }, replication: null };
const standby = (name: string, syncState: string, answers = true) => ({
  name,
  server: answers ? { inRecovery: true } : null,
  replication: { upstream: 'db1', syncState },
});
const finding = (id: string, member: string | null = null) => ({
  health: { findings: [{ id, member }] },
});
const full = { ...primary, resources: { reserve: { refuses: 'writes' } } };

it.each<[object[], object, boolean | null, number | null, string]>([
  [
    [primary, standby('db2', 'quorum')],
    {},
    true,
    2,
    'work. New commits have 2 copies, on db1 and db2.',
  ],
  [[primary, standby('db2', 'async')], {}, true, 1, 'only 1 copy, on db1, and reach db2 later.'],
  [[primary, standby('db2', 'quorum', false)], {}, true, 1, 'at least 1 copy, on db1.'],
  [[primary], { synchronousModeStrict: true }, false, 1, 'Writes on db1 wait for a standby.'],
  [[full], {}, false, 1, 'Writes on db1 are refused'],
  [[primary], finding('failover.commits-wait', 'db2'), false, 1, 'wait for a standby'],
  [[primary], finding('failover.logins-fail', 'db2'), true, 1, 'Writes on db1 work.'],
  [[], finding('failover.no-primary'), false, 0, 'Writes fail'],
  [[standby('db2', 'quorum')], {}, null, null, 'is unknown: no primary answers db2.'],
])('describes the writes of %j with %j', (members, more, work, copies, text) => {
  const status = {
    source: 'db2',
    leader: { name: 'db1' },
    members,
    ...more,
  } as unknown as ClusterStatus;
  expect(writesOf(status)).toEqual({ work, copies, text: expect.stringContaining(text) });
});
