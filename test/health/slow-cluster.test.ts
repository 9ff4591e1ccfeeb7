/** One finding for slow members or a slow etcd, and none for what follows from another. */
import { expect, it } from 'vitest';
import { examineWithHistory } from '../../src/ctl/doctor/with-history.ts';
import { type Changes, endpoint, factsWith, known, login } from '../ctl/doctor/facts.ts';
import { Daemon } from './daemon.ts';

const TIMED_OUT = { known: false, why: 'no answer in 4000 ms' } as const;
const SILENT = { server: null, state: 'unknown', stale: TIMED_OUT.why } as const;
const SLOW = { ...SILENT, slow: true } as const;
const HUNG = { server: null, stale: `PostgreSQL does not answer (${TIMED_OUT.why})` } as const;
const STREAMS = { replication: { upstream: 'n1' } } as const;
const down = (...names: string[]) => ({
  state: 'degraded' as const,
  faults: names.map((member) => ({ id: 'failover.member-down', member, text: 'gone' })),
});
const SLOW_ETCD = {
  etcd: [
    endpoint({ readMs: known(400) }),
    endpoint({ url: 'http://e2:2379', readMs: known(500) }),
    endpoint({ url: 'http://e3:2379', readMs: TIMED_OUT }),
  ],
};
const LOADED: Changes = {
  both: { ...SLOW_ETCD, poolers: [{ address: 'p:1', result: TIMED_OUT }] },
  n2: { logins: known([login({ target: 'n1', outcome: 'unreachable', error: TIMED_OUT.why })]) },
};
const ALL_SLOW: Changes = {
  ...LOADED,
  standby: SLOW,
  status: { ...down('n2'), failoverCandidate: null },
};

it.each<[string, Changes, ids: string, survives: boolean | null]>([
  ['a slow standby', ALL_SLOW, 'failover.slow', null],
  ['a slow leader', { primary: SLOW, standby: STREAMS, status: down('n1') }, 'failover.slow', null],
  [
    'two slow daemons',
    { primary: SLOW, standby: SLOW, status: down('n1', 'n2') },
    'failover.slow',
    null,
  ],
  [
    'two slow servers',
    { primary: HUNG, standby: HUNG, status: down('n1', 'n2') },
    'failover.slow',
    null,
  ],
  ['a slow etcd', { both: SLOW_ETCD }, 'etcd.slow', null],
  [
    'diagnostics that come too late for tenurectl',
    {
      facts: {
        members: ['n1', 'n2'].map((name) => ({ name, diagnostics: TIMED_OUT, unreachable: true })),
      },
    },
    'failover.slow',
    null,
  ],
  [
    'a leader that only its standby reaches',
    { primary: SILENT, standby: STREAMS, status: down('n1') },
    'failover.member-down',
    null,
  ],
  [
    'a slow leader that its standby has lost',
    { primary: SLOW, status: down('n1') },
    'failover.slow failover.no-primary',
    false,
  ],
  [
    'one server that hangs',
    { standby: { ...HUNG, ...STREAMS }, status: { failoverCandidate: null } },
    'failover.no-candidate failover.member-down',
    false,
  ],
  [
    'a switchover',
    {
      status: {
        takeover: { afterMs: 1, obstacle: 'a switchover or manual failover is in progress' },
      },
    },
    '',
    null,
  ],
])('doctor on %s', (_name, changes, ids, survivesMachineLoss) => {
  const { findings, summary } = examineWithHistory(factsWith(changes));
  expect(findings.map(({ id }) => id).sort()).toEqual(ids.split(' ').filter(Boolean).sort());
  expect(summary).toMatchObject({ survivesMachineLoss });
});

it('raises one finding for members that answer now and then, and clears it once', () => {
  const daemon = new Daemon();
  const seen: string[] = [];
  for (let round = 0; round < 12; round++)
    for (const changes of [ALL_SLOW, LOADED]) seen.push(daemon.sees(15, changes).join());
  seen.push(daemon.sees(40).join(), daemon.sees(10).join());
  expect(seen.filter((ids, at) => ids !== seen[at - 1])).toEqual(['', 'failover.slow', '']);
});

it('raises nothing for a few late answers', () => {
  const daemon = new Daemon();
  for (let round = 0; round < 5; round++)
    expect([...daemon.sees(20, ALL_SLOW), ...daemon.sees(40)]).toEqual([]);
});

it('raises a frozen member as down once its lease has expired', () => {
  const daemon = new Daemon();
  daemon.sees(30, ALL_SLOW);
  const expired = { standby: SILENT, status: { failoverCandidate: null } };
  expect(daemon.sees(15, expired)).toEqual(['failover.member-down']);
  expect(daemon.sees(30, expired)).toEqual(['failover.no-candidate', 'failover.member-down']);
});

it("raises a dead machine's member, but neither its voter nor each request to it", () => {
  const voters = [{ name: 'n2', host: '10.0.0.2', healthy: false, drained: false }];
  const dead: Changes = {
    n1: {
      etcd: [endpoint(), endpoint({ url: 'https://10.0.0.2:2379', readMs: TIMED_OUT })],
      poolers: [{ address: '10.0.0.2:6432', result: TIMED_OUT }],
    },
    standby: { ...SILENT, tags: { nofailover: true } },
    status: {
      etcd: { voters },
      failoverCandidate: null,
      takeover: { afterMs: 1, obstacle: 'the leader n1 has no synchronous standby' },
    },
  };
  expect(new Daemon().sees(120, dead)).toEqual(['failover.no-candidate', 'failover.member-down']);
});

it('raises one finding for a mismatch in many databases, which doctor lists one by one', () => {
  const mismatched = (length: number): Changes => {
    const mismatches = Array.from({ length }, (_, at) => ({
      database: `d${at}`,
      recorded: '1',
      actual: '2',
    }));
    return { both: { collations: { value: { mismatches } } } };
  };
  const daemon = new Daemon();
  expect(daemon.sees(15, mismatched(100))).toEqual(['collation.version-mismatch']);
  expect(daemon.health.findings[0]?.problem).toContain('99 more');
  const status = { health: daemon.health };
  expect(examineWithHistory(factsWith({ ...mismatched(100), status })).errors).toBe(100);
  expect(daemon.sees(5, mismatched(3))).toHaveLength(1);
  expect(daemon.sees(5)).toEqual([]);
});

it('shows in doctor that the cluster is slow, also if the status has just had all answers', () => {
  const daemon = new Daemon();
  daemon.sees(70, ALL_SLOW);
  const facts = factsWith({ ...LOADED, status: { health: daemon.health } });
  const members = facts.members.with(1, { name: 'n2', diagnostics: TIMED_OUT, unreachable: true });
  expect(examineWithHistory({ ...facts, members }).findings).toMatchObject([
    { id: 'failover.slow', since: expect.any(String) },
  ]);
});
