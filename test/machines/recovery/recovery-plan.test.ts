/** The decisions of `tenurectl recover`. */
import { describe, expect, it } from 'vitest';
import { type Archive, inspectArchive } from '../../../src/ctl/machines/recover/archive.ts';
import { movesFrom } from '../../../src/ctl/machines/recover/command.ts';
import { continuationOf, hasExpired } from '../../../src/ctl/machines/recover/continuation.ts';
import type { Listing } from '../../../src/ctl/machines/recover/listing.ts';
import { newKeys } from '../../../src/ctl/machines/recover/new-keys.ts';
import { siteVerdict } from '../../../src/ctl/machines/recover/other-site.ts';
import {
  recoveryProblems,
  situationOf,
  verdictOf,
} from '../../../src/ctl/machines/recover/plan.ts';
import {
  archiveRefusal,
  type Plan,
  planText,
  siteRefusal,
} from '../../../src/ctl/machines/recover/plan-text.ts';
import type { RecoveryRecord } from '../../../src/ctl/machines/recover/record.ts';
import type { Answer } from '../../../src/ctl/machines/recover/survey.ts';
import { replaceAddresses } from '../../../src/machines/recovery/addresses.ts';
import { registryOf, viewOf } from '../../../src/machines/recovery/kept-keys.ts';
import type { SurvivorReport } from '../../../src/machines/recovery/report.ts';
import { sha256 } from '../../../src/machines/registry.ts';
import type { Site } from '../../../src/machines/sites/record.ts';
import type { Side } from '../../../src/machines/sites/report.ts';
import { segmentName } from '../../../src/postgres/wal/wal-math.ts';

const SYSTEM = '7000000000000000001';
const OTHER = '7000000000000000002';
const DATA = { system: SYSTEM, timeline: 1, lsn: 1000 };
const entry = (n: number) => ({
  name: `db${n}`,
  address: `10.0.0.${n}`,
  witness: false,
  request: `key ${n}`,
  slot: n,
});
const REMOVED = { id: sha256('key 9'), name: 'db9', address: '10.0.0.9' };

function keysWith(
  more: Record<string, unknown> = {},
  revision = 10,
): NonNullable<SurvivorReport['keys']> {
  const all = {
    initialize: SYSTEM,
    config: { ttl: 20, pause: true },
    sync: { leader: 'db1', quorum: 1, sync_standby: 'db2,db3' },
    'tenure/elected': { leader: 'db1', lease: '1' },
    'tenure/timeline': [[1, 'db1']],
    'tenure/machines': { machines: [1, 2, 3].map(entry), tokens: [], removed: [REMOVED] },
    ...more,
  };
  const values = Object.entries(all).map(([key, value]) => [
    `/service/shop/${key}`,
    typeof value === 'string' ? value : JSON.stringify(value),
  ]);
  return { source: 'etcd', recoveredAt: 0, revision, values: Object.fromEntries(values) };
}

const silent = (n: number): Answer => ({
  address: entry(n).address,
  report: null,
  hasQuorum: false,
  isPrimary: false,
  failure: null,
});

function db(n: number, more: Partial<SurvivorReport> = {}): Answer {
  const peers = [1, 2, 3].filter((one) => one !== n).map((one) => entry(one).address);
  const usual = {
    hasAddress: true,
    recoveredAt: 0,
    hold: null,
    isPrimary: false,
    keys: keysWith(),
    data: DATA,
    diskProblem: null,
  };
  return {
    ...silent(n),
    report: { ...entry(n), former: entry(n).address, peers, ...usual, ...more },
  };
}

function planOf(...answers: Answer[]): Plan {
  const situation = situationOf('shop', answers);
  const settings = { paused: true, synchronousModeStrict: true, standbyCluster: false };
  return {
    ...situation,
    data: DATA,
    archive: null,
    commit: null,
    verdict: verdictOf(situation, null),
    settings,
  };
}

const keysAfter = (...answers: Answer[]) =>
  newKeys(planOf(...answers), { text: '', signature: '' });
const heldBy = (by: string): SurvivorReport['hold'] => ({
  command: 'recover',
  by,
  time: 1,
  survivors: [],
});

it.each<[string, Answer[], RegExp]>([
  ['the only survivor', [db(3)], /^$/],
  ['equal WAL', [db(3), db(2)], /^$/],
  ['a quorum elsewhere', [db(3), { ...silent(1), hasQuorum: true }], /10.0.0.1 has a quorum/],
  ['a missing disk', [db(3), db(2, { diskProblem: 'no disk' })], /on db2, no disk/],
  ['a primary', [db(3), { ...silent(1), isPrimary: true }], /still runs as the primary/],
  [
    'a machine without a report',
    [db(3), { ...silent(1), failure: 'refused' }],
    /restart tenure-machine/,
  ],
  ['more WAL', [db(3), db(2, { data: { ...DATA, lsn: 1008 } })], /db2 has the most WAL/],
  [
    'a later timeline',
    [db(3), db(2, { data: { ...DATA, timeline: 2, lsn: 8 } })],
    /db2 has the most WAL/,
  ],
  [
    'more WAL of a former version',
    [db(3), db(2, { data: { ...DATA, system: OTHER, lsn: 9000 } })],
    /^$/,
  ],
  ['more WAL on a removed machine', [db(3), db(9, { data: { ...DATA, lsn: 9000 } })], /^$/],
  ['a removed machine', [db(9)], /db9 was removed/],
  ['no data', [db(3, { data: 'empty' })], /init --restore-from/],
  ['a lost address', [db(3, { hasAddress: false })], /--address NAME=IP/],
  ['a second operator', [db(3), db(2, { hold: heldBy('db2') })], /recover on db2 has not finished/],
  ['the hold of a lost machine', [db(3, { hold: heldBy('db2') })], /^$/],
])('judges a recovery with %s', (_name, answers, expected) => {
  expect(recoveryProblems(situationOf('shop', answers), []).join()).toMatch(expected);
});

const ALONE = keysWith({ sync: { leader: 'db1', quorum: 0, sync_standby: 'db3' } });

it.each<[string, Answer[], string]>([
  ['every database machine', [db(1), db(2), db(3)], 'yes'],
  ['all, of which two lack data', [db(3), db(1, { data: '' }), db(2, { data: '' })], 'unknown'],
  ['the primary', [db(1)], 'unless-continued'],
  ['one of two quorum standbys', [db(3)], 'unknown'],
  ['both quorum standbys', [db(3), db(2)], 'unless-continued'],
  ['the only synchronous standby', [db(3, { keys: ALONE })], 'unless-continued'],
  [
    'that standby with only a copy of /sync',
    [db(3, { keys: { ...ALONE, source: 'copy' } })],
    'unknown',
  ],
  ['an asynchronous standby', [db(3, { keys: keysWith({ sync: {} }) })], 'unknown'],
])('says whether every commit is held by %s', (_name, answers, expected) => {
  expect(planOf(...answers).verdict.holdsAll).toBe(expected);
});

it('warns of strict mode, of the end of a pause and of a second primary', () => {
  expect(planText(planOf(db(3)))).toMatch(
    /pause ends.*commits wait.*SECOND PRIMARY.*db1 and db2 are off/s,
  );
});

it('says what old keys can hide', () => {
  expect(planText(planOf(db(3)))).toMatch(
    /Revoked ones are then valid again.*settings on db3 name no archive.*If backups were turned on/s,
  );
  expect(planText(planOf(db(3), db(2), db(1)))).not.toMatch(/Revoked|If backups/);
});

describe('the other site', () => {
  const site = { other: { scope: 'west' }, leads: true, term: 5 } as Site;
  const west = (server: object | null, more = {}) =>
    ({
      leads: false,
      term: 0,
      following: true,
      server: server && { ...DATA, history: [], lastCommitAt: null, ...server },
      ...more,
    }) as Side;
  const planWith = (other: Side | string, ...answers: Answer[]): Plan => ({
    ...planOf(db(3), ...answers),
    otherSite: siteVerdict({ site, other }, DATA, null),
  });
  const forkedAt = (switchLsn: number) =>
    west({ timeline: 12, lsn: 5000, history: [{ timeline: 1, switchLsn }] }, { following: false });

  it.each<[string, Side | string, RegExp]>([
    ['the same WAL', west({}), /^$/],
    ['later WAL', west({ lsn: 1008 }), /later WAL.*promote-cluster.*--ignore-other-site/],
    ['a later timeline', west({ timeline: 2, lsn: 900 }), /later WAL/],
    ['only WAL of its own', forkedAt(900), /^$/],
    ['later WAL before its own', forkedAt(1008), /later WAL, to 0\/3F0 on timeline 1/],
    ['no leader', west(null), /no running leader.*--ignore-other-site/],
    ['another system', west({ system: OTHER }), /major upgrade/],
    ['no answer', 'refused', /does not answer \(refused\).*--ignore-other-site/],
  ])('is judged if it has %s', (_name, other, refusal) => {
    expect(siteRefusal(planWith(other)) ?? '').toMatch(refusal);
  });

  it('is no obstacle if the archive has its WAL, or if no database machine is lost', () => {
    const replayEnd = { timeline: 1, lsn: 2000 };
    const { kind } = siteVerdict({ site, other: west({ lsn: 2000 }) }, DATA, replayEnd);
    expect(kind).toBe('nothing-more');
    expect(siteRefusal(planWith('refused', db(1), db(2)))).toBeNull();
  });

  it('keeps this one from accepting writes once it has been promoted', () => {
    const keys = newKeys(planWith(west(null, { leads: true, term: 6 })), {
      text: '',
      signature: '',
    });
    expect(JSON.parse(keys['/service/shop/config'] ?? '')).toHaveProperty('standby_cluster');
  });
});

describe('the new etcd', () => {
  it('has the newest keys, no leadership, and a candidate that is held back', () => {
    const keys = keysWith({ 'tenure/future': 'kept', failsafe: { db1: 'x' } }, 11);
    const values = keysAfter(db(3), db(2, { keys, address: '10.1.0.2' }));
    expect(values).toMatchObject({
      '/service/shop/tenure/future': 'kept',
      '/service/shop/config': '{"ttl":20}',
    });
    expect(viewOf('shop', values)).toMatchObject({
      sync: null,
      elected: null,
      failsafe: null,
      drained: [{ name: 'db3', recovering: true }],
      removedMembers: ['db9', 'db1'],
      timelines: {
        claims: [
          [1, 'db1'],
          [11, 'db3'],
        ],
      },
    });
    expect(registryOf('shop', values)?.machines).toEqual([
      { ...entry(2), address: '10.1.0.2' },
      entry(3),
    ]);
  });

  it("is made from the daemon's files if nothing else is left", () => {
    const own = db(3, {
      keys: { ...keysWith(), source: 'daemon', values: { '/service/shop/config': '{}' } },
    });
    expect(planOf(own).lost.map(({ address }) => address)).toEqual(['10.0.0.1', '10.0.0.2']);
    expect(keysAfter(own)['/service/shop/initialize']).toBe(SYSTEM);
    expect(registryOf('shop', keysAfter(own))?.machines).toMatchObject([{ name: 'db3' }]);
  });

  it.each([
    [SYSTEM, 'db3', 'switched'],
    [SYSTEM, 'db2', 'finished'],
    [OTHER, 'db3', undefined],
  ])('has an upgrade to %s with the keeper %s in the phase %s', (system, keeper, phase) => {
    const release = { version: 17, system };
    const upgrade = {
      id: 'u',
      phase: 'switched',
      rollback: false,
      former: release,
      target: release,
      source: 'db1',
      keeper,
      standbys: [],
      ready: [],
    };
    const view = viewOf(
      'shop',
      keysAfter(db(3, { keys: keysWith({ initialize: system, 'tenure/upgrade': upgrade }) })),
    );
    expect(view.upgrade?.phase).toBe(phase);
    expect(view.initialize).toMatchObject({ systemIdentifier: SYSTEM });
  });

  it.each([
    [1, 'db3', { keepers: ['db3'], waiting: ['db3'], finished: false }],
    [1, 'db1', { keepers: [], waiting: [], finished: true }],
    [2, 'db3', undefined],
  ])('has a restore to timeline %i with the keeper %s as %o', (timeline, keeper, expected) => {
    const change = { id: 'r', system: SYSTEM, point: null, source: 'db3' };
    const last = {
      ...change,
      timeline,
      folder: '',
      at: '2026-01-01T00:00:00Z',
      keepers: [keeper],
      waiting: [keeper],
      served: true,
      finished: false,
    };
    const keys = keysWith({
      'tenure/restore': { request: { ...change, phase: 'prepared' }, last },
    });
    const { restore } = viewOf('shop', keysAfter(db(3, { keys })));
    expect(restore?.request?.phase).toBe('failed');
    expect(restore?.last).toEqual(expected && { ...last, ...expected });
  });
});

describe('the archive', () => {
  const SIZE = 0x100_0000;
  /** Each segment, given as `timeline:number`, has a commit at its byte 100. Timeline 2 begins at `fork`. */
  const archive = (segments: string[], fork: string | null): Archive => ({
    segmentSize: SIZE,
    history: async (timeline) => (timeline === 2 && fork ? `1\t${fork}\tpromoted\n` : null),
    segment: async (name) => {
      const [timeline, number] = [Number(name.slice(0, 8)), Number(name.slice(16))];
      const time = `${timeline}:${number}`;
      return segments.includes(time) ? { commit: { lsn: number * SIZE + 100, time } } : null;
    },
  });

  it.each<[string, string[], string | null, string | undefined, RegExp]>([
    ['nothing new', ['1:3'], null, undefined, /^$/],
    ['only earlier files', ['1:1', '1:2'], null, undefined, /^$/],
    ['no file, as when it is not mounted', [], null, undefined, /may not be mounted/],
    ['more WAL before a gap', ['1:3', '1:4', '1:6'], null, '1:4', /lacks WAL file 0+10+5/],
    ['a later timeline', ['1:3', '1:4', '1:5', '2:4'], '0/4000050', '2:4', /^$/],
    [
      'a gap before a later timeline',
      ['1:3', '2:5'],
      '0/5000050',
      undefined,
      /lacks WAL file 0+10+4/,
    ],
    [
      'another history',
      ['2:3'],
      '0/3000050',
      undefined,
      /left this machine's history at 0\/3000050/,
    ],
    ['only a history file', ['1:3'], '0/3000050', undefined, /^$/],
  ])('has %s', async (_name, segments, fork, commit, problem) => {
    const found = await inspectArchive(archive(segments, fork), {
      timeline: 1,
      lsn: 3 * SIZE + 200,
    });
    expect(found.commit?.time).toBe(commit);
    expect(found.problem ?? '').toMatch(problem);
  });

  const file = (timeline: number, number: number) => segmentName(timeline, number * SIZE, SIZE);
  const restoreTo = (segment: string) => ({ end: 'NOON', segment, command: 'RESTORE' });

  /** All database machines answer, which alone would prove that nothing is lost. */
  async function planWith(segments: string[], changes: Partial<Listing>): Promise<Plan> {
    const usual = { title: 'stanza shop in /b', elsewhere: null, lacks: null };
    const listing = {
      ...usual,
      lastSegment: file(1, 3),
      restore: restoreTo(file(1, 3)),
      ...changes,
    };
    const found = await inspectArchive(
      { ...archive(segments, null), list: async () => listing },
      { timeline: 1, lsn: 3 * SIZE + 200 },
    );
    const plan = planOf(db(3), ...(changes.lacks || changes.secondError ? [] : [db(1), db(2)]));
    return { ...plan, archive: found, verdict: verdictOf(plan, found) };
  }

  it.each<[string, string[], Partial<Listing>, RegExp]>([
    ['nothing later', ['1:3'], {}, /^$/],
    [
      'expired the next file',
      [],
      { lastSegment: file(1, 90), restore: restoreTo(file(1, 90)) },
      /lacks WAL file 0+10+3.*reaches NOON: run RESTORE.*--ignore-archive/,
    ],
    [
      'a gap without a later backup',
      ['1:3'],
      { lastSegment: file(1, 90) },
      /lacks WAL file 0+10+4.*No backup in it restores them.*--ignore-archive/,
    ],
    [
      'a later timeline whose beginning has expired',
      ['1:3'],
      { lastSegment: file(30, 2), restore: restoreTo(file(30, 2)) },
      /run RESTORE/,
    ],
    [
      'later data of another version',
      ['1:3'],
      { elsewhere: 'is upgraded' },
      /is upgraded.*run RESTORE/,
    ],
    ['a second repository that is down', ['1:3'], { secondError: 'down' }, /second repository/],
    ['lost a backup that the keys name', ['1:3'], { lacks: 'F' }, /outdated copy/],
  ])('is judged by a catalog that has %s', async (_name, segments, listing, refusal) => {
    expect(archiveRefusal(await planWith(segments, listing)) ?? '').toMatch(refusal);
  });

  it('is promoted above a timeline that only the catalog knows, and announces the loss', async () => {
    const plan = await planWith([], { lastSegment: file(30, 9), restore: restoreTo(file(30, 9)) });
    const { timelines } = viewOf('shop', newKeys(plan, { text: '', signature: '' }));
    expect(timelines?.claims.at(-1)).toEqual([40, 'db3']);
    expect(planText(plan)).toMatch(/NOT known.*a restore would keep: it reaches NOON/s);
    expect(planText(plan)).not.toContain('no later commit');
  });
});

it('replaces whole addresses, and no network', () => {
  const changes = [
    ['10.0.0.1', '10.0.0.2'],
    ['10.0.0.2', '10.0.0.1'],
    ['fd00::1', 'fd00::7'],
  ].map(([former = '', address = '']) => ({ former, address }));
  const others = '10.0.0.11 110.0.0.1 10.0.0.1/24 fd00::12 fd00::1/64';
  expect(
    replaceAddresses(`https://10.0.0.1:2379,10.0.0.2/32 [fd00::1]:5432 ${others}`, changes),
  ).toBe(`https://10.0.0.2:2379,10.0.0.1/32 [fd00::7]:5432 ${others}`);
});

it('reads --address', () => {
  expect(movesFrom(['10.0.0.5,db2=10.0.0.6'], 'db1')).toEqual([
    { name: 'db1', address: '10.0.0.5' },
    { name: 'db2', address: '10.0.0.6' },
  ]);
  for (const text of ['', 'db2=', '=10.0.0.5', 'db2=host', '10.0.0.5,db1=10.0.0.6'])
    expect(() => movesFrom([text], 'db1')).toThrow(/^--address: found/);
});

it('withdraws what /status assures about logical consumers, and keeps their slots known', () => {
  const status = {
    logical: { primary: 'db1', synchronous: true, other_slots: ['a'], lost: ['b'] },
  };
  const plain = planOf(db(1, { keys: keysWith({ status }) }));
  const logicalSlots = [{ name: 'feed', database: 'app', plugin: 'pgoutput' }];
  const plan = { ...plain, settings: { ...plain.settings, logicalSlots } };
  const keys = newKeys(plan, { text: '', signature: '' });
  expect(JSON.parse(keys['/service/shop/status'] ?? '')).toMatchObject({
    slots: { feed: 0 },
    logical: { primary: '', synchronous: false, other_slots: ['a'], lost: ['b'] },
  });
});

describe('a recovery that is continued', () => {
  const record = {
    hold: heldBy('db3'),
    notice: { time: 1000 },
    values: keysAfter(db(3)),
    histories: {},
    commit: { lsn: 900, time: 'noon' },
    replaysArchive: false,
    isStandbyCluster: false,
    done: 2,
  } as RecoveryRecord;
  const archive = {
    problem: null,
    hasMore: false,
    timeline: 1,
    histories: {},
    commit: null,
    end: null,
    listing: null,
  };
  const site = (kind: 'has-more' | 'unknown' | 'replaced') => ({
    otherSite: { kind, name: 'west', why: kind },
  });
  const continued = (found: Partial<Plan>, options = {}, from = record) =>
    continuationOf('shop', from, { data: DATA, archive, ...found }, options);

  it('goes on from its step if nothing has changed', () => {
    expect(continued({})).toEqual({ record, change: null, problems: [] });
  });

  it.each([
    ['the other site has more', site('has-more'), 'ignoreOtherSite', '--ignore-other-site'],
    ['the other site is silent', site('unknown'), 'ignoreOtherSite', '--ignore-other-site'],
    [
      'the archive cannot be read',
      { archive: { ...archive, problem: 'cannot be read' } },
      'ignoreArchive',
      '--ignore-archive',
    ],
  ])('is refused if by now %s', (_case, found, option, flag) => {
    expect(continued(found).problems).toEqual([
      expect.stringContaining(`every commit after noon (0/384) instead, add ${flag}`),
    ]);
    expect(continued(found, { [option]: true }).problems).toEqual([]);
    expect(continued(found, {}, { ...record, holdsAll: true }).problems).toEqual([]);
  });

  it('replays the commits that have reached the archive since the plan', () => {
    const later = { commit: { lsn: 5000, time: 'night' }, histories: { '00000002.history': 'x' } };
    expect(continued({ archive: { ...archive, ...later } }).record).toEqual({
      ...record,
      ...later,
      replaysArchive: true,
      done: 0,
    });
  });

  it('makes a standby site if the other one was promoted since the plan, whatever the flags', () => {
    const { record: next } = continued(site('replaced'), { ignoreOtherSite: true });
    expect(next).toMatchObject({ isStandbyCluster: true, done: 0 });
    const asPlanned = newKeys(
      { ...planOf(db(3)), ...site('replaced') },
      { text: '', signature: '' },
    );
    expect(next.values).toEqual(asPlanned);
    expect(next.values).not.toEqual(record.values);
  });

  it('is confirmed again after an hour', () => {
    expect([3_601_000, 3_601_001].map((now) => hasExpired(record, now))).toEqual([false, true]);
  });
});
