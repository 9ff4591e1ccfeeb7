/** The steps follow from the facts alone, so each case is also a command that is continued at that point. */
import { describe, expect, it } from 'vitest';
import { nextDrainStep } from '../../../../src/ctl/maintenance/drain/next-step.ts';
import { nextUndrainStep } from '../../../../src/ctl/maintenance/drain/undrain-step.ts';
import type { Reads } from '../../../../src/ctl/maintenance/reads.ts';
import { factsOf, type Situation } from './facts.ts';

const reads = (name: string, more: Partial<Reads> = {}): Situation['facts'] & object => ({
  reads: { name, clients: { count: 0, oldest: null }, watchedMs: 0, withdrawnMs: null, ...more },
});
const REPORT = { pid: 7, application: 'report', state: 'active', startedAt: 'noon', ageMs: 9e6 };
const writes = (watchedMs: number, ageMs: number): Situation['facts'] & object => ({
  writes: {
    name: 'n1',
    clients: { count: 1, oldest: { ...REPORT, ageMs } },
    watchedMs,
    withdrawnMs: 0,
  },
});
const SWITCHING = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 1 };

describe('a drain of n1', () => {
  const marked: Situation = { drained: ['n1'] };
  const moved: Situation = { ...marked, leader: 'n2', sync: ['n3'] };
  const withEtcd = (etcd: string[] | null): Situation => ({
    leader: 'n2',
    view: { drained: [{ name: 'n1', since: null, etcd }] },
  });
  const sender = (name: string, state: string): Situation => ({
    ...moved,
    live: { n1: { replication: [{ application_name: name, state }] } },
  });

  it.each<[string, Situation, object]>([
    ['Marking n1 as drained', { leader: 'n2' }, { action: { do: 'mark', etcd: ['e1'] } }],
    ['Marking n1 as drained', withEtcd([]), { action: { do: 'mark', etcd: ['e1'] } }],
    ['Marking n1 as drained', withEtcd(null), { action: { do: 'mark', etcd: ['e1'] } }],
    [
      'Marking n1 as drained',
      { leader: 'n2', facts: { etcd: null } },
      { action: { do: 'mark', etcd: null } },
    ],
    ['Draining n1 of reads', { leader: 'n2', facts: reads('n1') }, { withoutReads: 'n1' }],
    ['Waiting for n1 to apply the drain', withEtcd(['e1']), {}],
    ['Draining n2 of reads', { facts: reads('n2') }, { withoutReads: 'n2' }],
    ['a transaction on n1 to end (pid 7', { facts: writes(0, 5000) }, {}],
    ['a transaction is still running on n1', { facts: writes(3e5, 9e6) }, { kind: 'stop' }],
    ['Switching over', { facts: writes(7000, 5000) }, { action: { do: 'switchover' } }],
    [
      'Switching over from n1 to n2',
      { facts: reads('n2', { withdrawnMs: 5000 }) },
      { action: { do: 'switchover', candidate: 'n2' }, withoutReads: 'n2' },
    ],
    [
      'Switching over from n1 to n3',
      { ...marked, silent: ['n2'], facts: reads('n3') },
      { action: { do: 'switchover', candidate: 'n3' } },
    ],
    ['Waiting, because no other member could lead', { ...marked, silent: ['n2', 'n3'] }, {}],
    ['Waiting for the switchover to end', { ...marked, view: { failover: SWITCHING } }, {}],
    ['Waiting, because the cluster has no leader', { ...marked, leader: null }, {}],
    ['n2 is not promoted yet', { ...moved, live: { n2: { role: 'replica' } } }, {}],
    ['Waiting, because n1 does not answer', { ...moved, silent: ['n1'] }, {}],
    ['commits no longer need n1', { ...moved, sync: ['n1', 'n3'], confirming: ['n3'] }, {}],
    ['commits no longer need n1', { ...moved, confirming: ['n1', 'n3'] }, {}],
    [
      'commits no longer need n1',
      { ...moved, keys: { n2: { tenure: { version: '1', awaited: ['n1'] } } } },
      {},
    ],
    [
      'the job of n1 to end (rewind)',
      { ...moved, live: { n1: { tenure: { job: { kind: 'rewind', outcome: null } } } } },
      {},
    ],
    ['n1 to run as a standby', { ...moved, live: { n1: { role: 'primary' } } }, {}],
    ['n1 to run as a standby', { ...moved, live: { n1: { state: 'unknown' } } }, {}],
    ['until n3 no longer copies from n1', sender('n3', 'streaming'), {}],
    ['until pg_basebackup no longer copies from n1', sender('pg_basebackup', 'backup'), {}],
    [
      'n3 to stream from the leader',
      {
        ...moved,
        keys: { n3: { tags: { replicatefrom: 'n1' } } },
        live: { n3: { replication_state: 'in archive recovery' } },
      },
      {},
    ],
    ['n1 to archive its WAL', { ...moved, live: { n1: { tenure: { unarchived_files: 2 } } } }, {}],
    ['backup job to leave n1', { ...moved, facts: { backup: { known: true, value: true } } }, {}],
    ['backup jobs on n1: why', { ...moved, facts: { backup: { known: false, why: 'why' } } }, {}],
    [
      'a transaction on n1 to end (pid 7',
      { ...moved, facts: reads('n1', { withdrawnMs: 6e4, clients: { count: 1, oldest: REPORT } }) },
      {},
    ],
    [
      'a transaction is still running on n1 (pid 7',
      { ...moved, facts: reads('n1', { watchedMs: 3e5, clients: { count: 1, oldest: REPORT } }) },
      { kind: 'stop' },
    ],
    [
      "Moving etcd's leadership to e3",
      { ...moved, etcdLeader: 'e1' },
      { action: { do: 'moveEtcdLeader', to: 'e3' } },
    ],
    ['Waiting, because etcd would lose its quorum', { ...moved, etcdDown: ['e3'] }, {}],
    ['n1 is drained', { ...moved, etcdLeader: 'e3' }, { kind: 'done' }],
    ['n1 is drained', { ...moved, live: { n1: { state: 'start failed' } } }, { kind: 'done' }],
    ['etcd was not checked', { ...moved, facts: { etcd: null } }, { kind: 'done' }],
    ['still receive WAL from n1: barman', sender('barman', 'streaming'), { kind: 'done' }],
    [
      'will be cut off: 3',
      { ...moved, facts: reads('n1', { withdrawnMs: 6e4, clients: { count: 3, oldest: null } }) },
      { kind: 'done' },
    ],
  ])('%#: %s', (why, situation, fields) => {
    const kind = 'action' in fields ? 'act' : 'wait';
    const expected = { kind, why: expect.stringContaining(why), ...fields };
    expect(nextDrainStep(factsOf('n1', situation))).toMatchObject(expected);
  });
});

describe('an undrain of n2', () => {
  const drained: Situation = { drained: ['n2'], sync: ['n3'] };
  const behind = { n2: { xlog: { replayed_location: 5 } } };
  const off = ['n1', 'n3'];

  it.each<[string, string, Situation, boolean?]>([
    ['wait', 'n2 has no member key', { ...drained, members: off }],
    ['wait', 'n2 is not streaming', { ...drained, live: { n2: { replication_state: '' } } }],
    ['wait', 'n2 is catching up', { ...drained, live: behind }],
    ['act', 'Ending the drain of n2', drained],
    ['act', 'Ending the drain of n2', { ...drained, members: off }, true],
    ['act', 'Ending the drain of n2', { ...drained, leader: null, live: behind }],
    ['wait', 'to publish its own tags', { ...drained, view: { drained: [] } }],
    ['wait', 'to become a synchronous standby', { sync: [] }],
    ['done', 'n2 is in service', { sync: [], keys: { n2: { tags: { nosync: true } } } }],
    ['done', 'n2 is in service', { sync: ['n3'] }],
    ['done', 'no longer drained, but n2 has no member key', { members: off }, true],
    ['done', 'The cluster has no leader', { leader: null }],
  ])('%#: %s, %s', (kind, why, situation, now = false) => {
    const step = nextUndrainStep(factsOf('n2', situation), 'n2', now);
    expect(step).toMatchObject({ kind, why: expect.stringContaining(why) });
  });
});

it.each([
  ['n1', 'wait'],
  ['n2', 'wait'],
  ['n3', 'act'],
])('before a switchover from n1 to n2, unsteady health of %s means: %s', (name, kind) => {
  const facts = factsOf('n1', { facts: { unsteady: [{ name, forMs: 0 }] } });
  expect(nextDrainStep(facts).kind).toBe(kind);
});
