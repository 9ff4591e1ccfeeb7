/** From observations to failover records. n1 is the old primary, and n2 the new one. */
import { describe, expect, it } from 'vitest';
import type { ClusterView, Handover, Observation } from '../../../src/core/model/model.ts';
import { failoverHistory, timelineRecords } from '../../../src/ha/failovers/list.ts';
import { NO_OWN_WAL, type OwnWalEnd, trackOwnWal } from '../../../src/ha/failovers/own-wal.ts';
import {
  noFailovers,
  recordOf,
  type StoredRecord,
  withRecord,
  withWalEnd,
} from '../../../src/ha/failovers/records.ts';
import { promotionOf, trackVacancy, type Witnessed } from '../../../src/ha/failovers/vacancy.ts';
import * as given from '../../core/observations.ts';

const { NOW, known, member } = given;
const FORK = { timeline: 1, switchLsn: 5000, reason: '' };
const WATCHED: Witnessed = { freed: { at: NOW - 10, revision: 90 }, wroteAt: null, wasHeld: true };
const PROMOTED = {
  name: 'n2',
  timeline: 2,
  startedAt: NOW + 20,
  writableAt: NOW + 70,
  at: '2026-12-01T03:00:00.000Z',
};

const free = (change: Partial<ClusterView> = {}): Observation =>
  given.contender({
    cluster: known(given.leaderless(change)),
    memory: given.memory({ leaderlessSince: NOW }),
  });
const published = (optime: number | null, modRevision = 50) => ({
  status: { optime, modRevision, slots: {}, retainSlots: [] },
});
const released = (change: Partial<Handover> = {}) => ({
  handover: {
    leader: 'n1',
    floorLsn: 5000,
    timeline: 1,
    candidate: 'n2',
    modRevision: 90,
    note: { cause: 'why', downMs: 80 },
    ...change,
  },
});

function derive(cluster: Partial<ClusterView>, events: Partial<Witnessed> = {}): StoredRecord {
  const vacancy = trackVacancy(null, free(cluster), { ...WATCHED, ...events });
  const promotion = vacancy && promotionOf(vacancy, PROMOTED);
  if (promotion === null) throw new Error('no record');
  return recordOf(promotion, FORK);
}

describe('a record', () => {
  const request = { leader: 'n1', candidate: 'n2', scheduledAt: null, modRevision: 80 };
  const crashing = member('n1', { tenure: { version: '1', incarnation: null, crashLoop: true } });

  it.each([
    ['a dead node', {}, 'failover', 'the lease of n1 expired'],
    ['a switchover', released(), 'switchover', 'n1: why'],
    ['an older daemon', released({ note: undefined }), 'switchover', 'n1 shut down'],
    [
      'a Patroni',
      { members: [member('n1', { tenure: null })], failover: request },
      'switchover',
      'n1 shut down',
    ],
    [
      'a manual failover',
      { ...released(), failover: { ...request, leader: null } },
      'failover',
      'n1: why',
    ],
    ['a crashed PostgreSQL', released({ floorLsn: null }), 'failover', 'n1: why'],
    [
      'a slow disk',
      released({ note: { cause: 'why', downMs: 0, forFault: true } }),
      'failover',
      'n1: why',
    ],
    ['a crash loop', { ...released(), members: [crashing] }, 'failover', 'n1: why'],
  ])('has the kind and cause of %s', (_, cluster, kind, cause) => {
    expect(derive(cluster)).toMatchObject({
      kind,
      from: 'n1',
      to: 'n2',
      cause: expect.stringContaining(cause),
    });
  });

  it.each([
    ['an idle leader', {}, { wroteAt: 0 }, ['lease expiry 30000', 'election 30']],
    [
      'a write after the last renewal',
      {},
      { wroteAt: NOW - 27_010 },
      ['lease expiry 27000', 'election 30'],
    ],
    ['a deleted key', { members: [member('n1')] }, {}, ['election 30']],
    ['a switchover', released(), {}, ['shutdown 80', 'election 30']],
    ['a crash', released({ floorLsn: null }), {}, ['primary down 80', 'election 30']],
    ['a late watch', released(), { freed: { at: 0, revision: 4 } }, ['shutdown 80', 'election 20']],
    ['a daemon that came later', released(), { freed: null, wasHeld: false }, []],
  ])('has the phases of %s', (_, cluster, events, phases) => {
    expect(derive(cluster, events).phases.map(({ name, ms }) => `${name} ${ms}`)).toEqual([
      ...phases,
      'promotion 50',
    ]);
  });

  it.each([
    ['a clean shutdown', released(), 0, true],
    ['a shutdown that the winner missed', released({ floorLsn: 5200 }), 200, false],
    ['an LSN beyond the fork', published(5600), 600, false],
    ['an LSN before the fork', published(4000), 0, false],
    ['no LSN', published(null), null, false],
    ["an earlier leader's LSN", published(9000, 3), null, false],
  ])('has the loss after %s', (_, cluster, bytesLost, bytesLostExact) => {
    expect(derive(cluster)).toMatchObject({ bytesLost, bytesLostExact });
  });
});

describe('a vacancy', () => {
  const open = trackVacancy(null, free(), WATCHED);
  const leader = { name: 'n3', leaseId: 'lease-n3', createRevision: 95, modRevision: 95 };

  it.each([
    ['outlasts an etcd outage', given.replica({ cluster: given.unknown('down') }), true],
    ['outlasts a winner that is not promoted', free({ leader }), true],
    ['ends with a primary', free({ leader, members: [member('n3', { role: 'primary' })] }), false],
    ['ends with an unseen promotion', free({ history: [FORK] }), false],
  ])('%s', (_, seen, kept) => {
    expect(trackVacancy(open, seen, WATCHED) === open).toBe(kept);
  });

  it('gives no record when the old primary wins', () => {
    expect(open && [promotionOf(open, { ...PROMOTED, name: 'n1' })]).toEqual([null]);
  });
});

describe('the stored records', () => {
  const record = derive(published(5600));
  const stored = withRecord(noFailovers('1'), record);

  it('count each change once, also after it was dropped', () => {
    const later = Array.from({ length: 25 }, (_, n) => ({
      ...derive(released()),
      timeline: n + 3,
    }));
    const all = [...later, ...later, record].reduce(withRecord, stored);
    expect(all.totals).toEqual({ failovers: 1, switchovers: 25 });
    expect([all.records.length, all.records[0]?.timeline]).toEqual([20, 27]);
  });

  it.each<[string, OwnWalEnd, number, boolean]>([
    ['n1', { timeline: 1, lsn: 7000 }, 2000, true],
    ['n3', { timeline: 1, lsn: 7000 }, 600, false],
    ['n1', { timeline: 2, lsn: 7000 }, 600, false],
    ['n1', { timeline: 1, lsn: 5100 }, 600, false],
    ['n1', { timeline: 1, lsn: 'replicated' }, 600, false],
  ])(
    'with the WAL of %s ending at %j show %d bytes lost',
    (name, end, bytesLost, bytesLostExact) => {
      expect(withWalEnd(stored, name, end).records).toMatchObject([{ bytesLost, bytesLostExact }]);
    },
  );

  it.each<[OwnWalEnd['lsn'], boolean]>([
    [5000, true],
    ['replicated', true],
    [4000, false],
  ])('take the WAL end %s as proof that nothing was lost: %s', (lsn, bytesLostExact) => {
    const bound = withRecord(noFailovers('1'), derive(published(3000)));
    const { records } = withWalEnd(bound, 'n1', { timeline: 1, lsn });
    expect(records).toMatchObject([{ bytesLost: 0, bytesLostExact }]);
  });

  it('are completed from /history, whose timelines have gaps', () => {
    const history = [
      FORK,
      { ...FORK, timeline: 2, leader: 'n3', at: 'rubbish' },
      { ...FORK, timeline: 4, leader: 'n1', at: '2026-12-01T04:00:00.123456+01:00' },
    ];
    const rows = timelineRecords({
      history,
      timelines: {
        claims: [
          [2, 'n2'],
          [6, 'n1'],
        ],
        modRevision: 1,
      },
    });
    expect(failoverHistory(stored, rows).records).toMatchObject([
      { timeline: 6, kind: 'unknown', from: 'n3', to: 'n1', at: '2026-12-01T03:00:00.123Z' },
      { timeline: 4, kind: 'unknown', from: 'n2', to: 'n3', at: null, bytesLost: null },
      { timeline: 2, kind: 'failover' },
    ]);
  });
});

describe("a former primary's WAL end", () => {
  const stopped = (lsn: number) =>
    given.replica({
      postgres: given.stopped('in production', { walEnd: known({ timeline: 1, lsn }) }),
    });
  const walReceiver = {
    status: 'streaming',
    timeline: 2,
    host: null,
    port: null,
    slotName: null,
    latestEndLsn: null,
  };
  const follows = given.replica({
    postgres: given.running(given.standbySql('n2', { walReceiver })),
  });
  const job = given.ended('rewind', true);

  it.each([
    ['is the first one found', [stopped(7000), stopped(7120), follows], 7000],
    ['is forgotten when it writes again', [stopped(7000), given.leader()], undefined],
    ['is not read from rewound data', [{ ...stopped(7000), job }], undefined],
    ['was replicated if it just follows', [given.leader(), follows], 'replicated'],
    [
      'is unknown if it follows after a rewind',
      [given.leader(), { ...follows, job }, follows],
      undefined,
    ],
  ])('%s', (_, cycles, lsn) => {
    expect(cycles.reduce(trackOwnWal, NO_OWN_WAL).end?.lsn).toBe(lsn);
  });
});

it('leaves out the lease expiry after an etcd outage, unless the leader outlived the outage', () => {
  const memory = given.memory({
    leaderlessSince: NOW,
    lastLeader: { name: 'n1', leaseId: '404', tenure: true, modRevision: 5 },
  });
  const first = (wroteAt: number | null) =>
    trackVacancy(null, { ...free(), memory }, { ...WATCHED, wroteAt, readFailedAt: NOW - 2000 })
      ?.firstPhase;
  expect(first(null)).toBeNull();
  expect(first(NOW - 1000)?.name).toBe('lease expiry');
});
