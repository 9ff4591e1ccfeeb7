import { expect, test } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { remember } from '../../../src/core/memory/memory.ts';
import type {
  ClusterView,
  FailoverRequest,
  Member,
  Observation,
  UpstreamFacts,
} from '../../../src/core/model/model.ts';
import { rememberDivergence } from '../../../src/core/replica/compare-wal.ts';
import * as given from '../observations.ts';

/** n2 is stopped, after it ran as a second primary beside n1 on the same timeline. */
const beside = (
  change: Partial<UpstreamFacts> | null,
  parted: Observation['memory']['parted'] = null,
): Observation =>
  given.replica({
    postgres: given.stopped('shut down'),
    upstream:
      change === null ? given.unknown('n1: no answer') : given.known(given.upstream(change)),
    memory: given.memory({ parted }),
  });
const FOUND = rememberDivergence(beside({ sameWal: false }));

test('divergence on the same timeline is remembered until the WAL matches or the data is replaced', () => {
  expect(FOUND).toEqual({
    timeline: 1,
    why: 'this server accepted writes on timeline 1 as a second primary, or n1 has lost some: its WAL differs from that of n1',
  });
  // The leader does not answer, is still a standby, or has removed that WAL.
  for (const change of [null, { inRecovery: true }, {}])
    expect(rememberDivergence(beside(change, FOUND))).toEqual(FOUND);
  expect(rememberDivergence(beside({ sameWal: true }, FOUND))).toBeNull();
  const look = { ...beside(null, FOUND), ended: given.ended('clone', true) };
  expect(remember(look.memory, look).parted).toBeNull();
  expect(remember(look.memory, { ...look, ended: null }).parted).toEqual(FOUND);
});

test('a leader with the data of another cluster, as after pg_upgrade in pause, proves no divergence', () => {
  const other = { systemIdentifier: '7000000000000000009', sameWal: false };
  expect(rememberDivergence(beside(other))).toBeNull();
  expect(rememberDivergence(beside({ ...other, sameWal: true }, FOUND))).toEqual(FOUND);
});

test('a copy or a backup that replaces diverged data is not barred', () => {
  const look = { ...beside(null, FOUND), ended: null };
  const dataDirectory = { kind: 'cluster', majorVersion: 17, unused: true } as const;
  const copied = { ...look, postgres: { ...look.postgres, dataDirectory } };
  expect(remember(look.memory, copied).parted).toBeNull();
  // A backup that was started until it had reached its target (docs/guide/operations.md).
  const control = given.known(given.control({ timeline: 2 }));
  const restored = { ...look, postgres: { ...look.postgres, control } };
  expect(remember(look.memory, restored).parted).toBeNull();
});

test('diverged data follows no leader, even after the WAL that showed it is removed', () => {
  const { why } = decide(beside({}, FOUND));
  expect(why).toMatch(
    /^not starting PostgreSQL: this server accepted writes on timeline 1 as a second/,
  );
  expect(decide(beside({}))).toMatchObject({ steps: [{ do: 'startJob' }] });
});

test('a diverged standby that was started is stopped before it replays WAL of the leader', () => {
  const started = (parted: Observation['memory']['parted']): Observation =>
    given.replica({ memory: given.memory({ parted }) });
  expect(decide(started(FOUND))).toMatchObject({
    rule: 'follow.parted',
    steps: [{ do: 'startJob', job: { kind: 'stop' } }],
  });
  expect(decide(started({ timeline: 7, why: '' })).rule).toBe('follow.steady');
});

test('a former primary waits until the next one can say whether both have the same WAL', () => {
  const looks = (change: Partial<ClusterView>, sameWal?: boolean): Observation => ({
    ...beside({ inRecovery: true, ...(sameWal !== undefined && { sameWal }) }),
    cluster: given.known(given.cluster(change)),
  });
  expect(decide(looks({})).why).toMatch(/^waiting for the promotion of n1/);
  expect(decide(looks({}, true)).steps).toMatchObject([{ do: 'startJob' }]);
  const handover = { leader: 'n2', floorLsn: 5, timeline: 1, candidate: 'n1', modRevision: 9 };
  expect(decide(looks({ handover })).steps).toMatchObject([{ do: 'startJob' }]);
});

test('a former leader is compared with a Patroni, which may have taken the number of its timeline', () => {
  const runs = (change: Partial<Member>, promotedHere = [1]): string => {
    const leader = given.member('n1', { tenure: null, role: 'primary', timeline: 1, ...change });
    const members = [leader, given.member('n2')];
    const cluster = given.known(given.cluster({ members }));
    return decide(given.replica({ cluster, memory: given.memory({ promotedHere }) })).rule;
  };
  expect(runs({})).toBe('follow.parted');
  expect([runs({ timeline: 2 }), runs({}, [])]).toEqual(['follow.steady', 'follow.steady']);
  expect(runs({ tenure: given.member('n1').tenure })).toBe('follow.steady');
  const started = given.ended('start', true, given.asStandby('n1'));
  const leader = given.member('n1', { tenure: null, timeline: 1 });
  const cluster = given.known(given.cluster({ members: [leader, given.member('n2')] }));
  const memory = given.memory({ promotedHere: [1] });
  expect(decide(given.replica({ cluster, memory, job: started })).rule).toBe('follow.steady');
});

test('diverged data stays out of the race unless an operator names the member', () => {
  const vacant = (failover: FailoverRequest | null): Observation => ({
    ...beside(null, FOUND),
    cluster: given.known(given.leaderless({ failover })),
  });
  const { why, steps } = decide(vacant(null));
  expect(why).toMatch(
    /^not starting PostgreSQL while there is no leader: this server accepted writes/,
  );
  expect(steps).toEqual([]);
  const named = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 9 };
  expect(decide(vacant(named)).steps).toMatchObject([{ do: 'startJob' }]);
});

test('a primary on the timeline of its leader has diverged, even if the leader never answers', () => {
  const finds = (
    change: Partial<Member>,
    known: Partial<Observation['memory']> = {},
    claim = 0,
  ) => {
    const timelines = { claims: [[claim, 'n1']], modRevision: 9 } as const;
    const members = [given.member('n1', { role: 'primary', timeline: 1, ...change })];
    return rememberDivergence({
      ...beside(null),
      postgres: given.running(given.primarySql()),
      cluster: given.known(given.cluster({ members, timelines })),
      memory: given.memory({ formerLeaseIds: ['earlier'], ...known }),
    });
  };
  expect(finds({})?.why).toMatch(
    /^this server accepted writes on timeline 1 while n\d was the primary/,
  );
  expect(finds({ state: 'stopped', timeline: null }, {}, 1)).toEqual(finds({}));
  // A former leader beside its successor, before and after the promotion.
  expect([finds({ role: 'replica' }), finds({ timeline: 2 })]).toEqual([null, null]);
  expect([finds({}, {}, 2), finds({ tenure: null })]).toEqual([null, null]);
  const { leaseId, modRevision: leaderKey = 0 } = given.cluster().leader ?? {};
  const rightful = [
    { promotedHere: [1] },
    { formerLeaseIds: [leaseId ?? ''] },
    { formerLeaseIds: [] },
    { store: { ...given.memory().store, leaderKey } },
  ];
  for (const known of rightful) expect(finds({}, known)).toBeNull();
});
