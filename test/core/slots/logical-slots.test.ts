/** Which slots a standby keeps, when it restarts for one, and which survive its promotion. */
import { expect, it } from 'vitest';
import type { ClusterView, SlotFacts, SqlFacts } from '../../../src/core/model/model.ts';
import type { Settings, Tags } from '../../../src/core/model/settings.ts';
import { type Situation, situation } from '../../../src/core/situation.ts';
import { slotCopyRules } from '../../../src/core/slots/copy-restart.ts';
import {
  cascadeSlots,
  firstSlots,
  slotsStatus,
  wantedSlots,
} from '../../../src/core/slots/slots.ts';
import { decodeStatus, encodeStatus } from '../../../src/store/codec/codecs.ts';
import * as given from '../observations.ts';

const logicalSlots = [{ name: 'cdc', database: 'app', plugin: 'pgoutput' }];
const COPY: SlotFacts = {
  name: 'cdc',
  type: 'logical',
  active: false,
  restartLsn: 10,
  confirmedLsn: 20,
  mark: 'safe',
};
const physical = (name: string): SlotFacts => ({
  name,
  type: 'physical',
  active: false,
  restartLsn: 10,
});
const tagged = (tags: Partial<Tags>): { tags: Tags } => ({ tags: { ...given.plainTags, ...tags } });
const published = (cdc: number): Partial<ClusterView> => ({
  status: { optime: 100, slots: { cdc }, retainSlots: [] },
});

const copying = (slotCopy: 'waiting' | 'restarting') => ({
  tenure: { version: '1', incarnation: null, slotCopy },
});

interface Scene {
  readonly settings?: Partial<Settings>;
  readonly sql?: Partial<SqlFacts>;
  readonly cluster?: Partial<ClusterView>;
  readonly n3?: Parameters<typeof given.member>[1];
  readonly n2?: Parameters<typeof given.member>[1];
  readonly waitedMs?: number;
}

/** As n2 sees it. */
function standby({
  settings,
  sql,
  cluster,
  n2 = copying('waiting'),
  n3,
  waitedMs = 0,
}: Scene): Situation {
  const members = [
    given.member('n1', { role: 'primary' }),
    given.member('n2', n2),
    given.member('n3', { replicationState: 'streaming', ...n3 }),
  ];
  const value = given.cluster({ members, ...cluster });
  const facts = given.standbySql('n1', {
    serverVersion: 150_000,
    receiveLsn: 100,
    replayLsn: 100,
    ...sql,
  });
  const seen = given.replica({
    settings: given.settings({ logicalSlots, ...settings }),
    cluster: { known: true, value },
    postgres: given.running(facts, {
      copyableSlots: { names: ['cdc'], since: given.NOW - waitedMs },
    }),
  });
  return situation(seen, value);
}

const SYNCHRONOUS: Scene = {
  settings: { synchronousMode: 'on' },
  cluster: { sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 1 } },
};

it.each<[string, Scene, string | undefined]>([
  ['the first standby', {}, 'startJob'],
  ['in pause', { settings: { paused: true } }, undefined],
  ['with replay paused', { sql: { replayPaused: true } }, undefined],
  ['with nofailover', { settings: tagged({ nofailover: true }) }, undefined],
  [
    'below nostream',
    { settings: tagged({ replicatefrom: 'n3' }), n3: tagged({ nostream: true }) },
    undefined,
  ],
  ['while another restarts', { n3: { state: 'restarting' } }, undefined],
  ['before its member key says so', { n2: {} }, undefined],
  ['while a later one has begun, and still streams', { n3: copying('restarting') }, undefined],
  ['while a later one waits', { n3: copying('waiting') }, 'startJob'],
  [
    'while an earlier one waits',
    { ...SYNCHRONOUS, n3: copying('waiting'), waitedMs: 9000 },
    undefined,
  ],
  [
    'until another is back in the quorum',
    { ...SYNCHRONOUS, settings: { synchronousMode: 'quorum' }, waitedMs: 9000 },
    undefined,
  ],
  ['when another stays down', { n3: { state: 'stopped' }, waitedMs: 60_000 }, 'startJob'],
  ['a synchronous standby before its turn', SYNCHRONOUS, undefined],
  ['a synchronous standby in its turn', { ...SYNCHRONOUS, waitedMs: 2000 }, 'withdraw'],
])('restart for a copy: %s', (_what, scene, step) => {
  expect(slotCopyRules[0]?.(standby(scene))?.steps[0]?.do).toBe(step);
});

it.each<[string, Partial<SlotFacts>, Scene, boolean]>([
  ['a safe copy', {}, {}, false],
  ['an unverified copy', { mark: 'unverified' }, {}, true],
  ['an unverified copy on 16', { mark: 'unverified' }, { sql: { serverVersion: 160_000 } }, false],
  ['a copy beyond the WAL', { confirmedLsn: 101 }, {}, true],
  ['a consumer beyond the WAL', {}, { cluster: published(101) }, true],
  ["a former primary's own slot", { mark: 'original' }, { cluster: { timelines: null } }, false],
  [
    'the same after following another leader',
    { mark: 'original' },
    { sql: { timeline: 2 }, cluster: { timelines: { claims: [[2, 'n1']], modRevision: 1 } } },
    true,
  ],
])('promotion with %s', (_what, slot, scene, dropped) => {
  const [step] = firstSlots(
    standby({ ...scene, sql: { ...scene.sql, slots: [{ ...COPY, ...slot }] } }),
  );
  expect(step?.discard?.cdc !== undefined).toBe(dropped);
});

it('the feedback of a cascading standby arrives in the slot of its source', () => {
  const scene = { settings: tagged({ replicatefrom: 'n3' }), sql: given.standbySql('n3') };
  expect(wantedSlots(standby(scene))?.logical?.feedbackSlot).toBe('n3');
});

it('a nofailover standby keeps slots only for its cascade', () => {
  const sql = { slots: [physical('n1'), COPY] };
  const scene = {
    settings: tagged({ nofailover: true }),
    n3: tagged({ replicatefrom: 'n2' }),
    sql,
  };
  expect(wantedSlots(standby(scene))).toMatchObject({
    create: ['n3'],
    drop: ['n1'],
    logical: { unwanted: ['cdc'] },
  });
});

it('unknown slots are dropped only with drop_unknown_slots', () => {
  const sql = { slots: [physical('a'), { ...physical('b'), type: 'logical' as const }] };
  expect(wantedSlots(standby({ sql }))).toMatchObject({ drop: [], logical: { unwanted: [] } });
  expect(wantedSlots(standby({ sql, settings: { dropUnknownSlots: true } }))).toMatchObject({
    drop: ['a'],
    logical: { unwanted: ['b'] },
  });
});

it('/status keeps a lost logical slot, and lists permanent member slots apart', () => {
  const seen = given.leader({
    settings: given.settings({ logicalSlots, permanentSlots: ['n1'] }),
    cluster: { known: true, value: given.cluster({ ...published(20), members: [] }) },
  });
  const text = encodeStatus({ optime: 100, ...slotsStatus(seen) });
  expect(JSON.parse(text).retain_slots ?? []).not.toContain('n1');
  const status = decodeStatus(text, undefined, expect.unreachable, expect.unreachable);
  expect(status.slots.cdc).toBe(20);
  expect(status.retainSlots).toContain('n1');
});

it('a leader in failsafe mode advances the slot of a cascading member', () => {
  const postgres = given.running(given.primarySql({ slots: [physical('n3')] }));
  expect(cascadeSlots(given.leader({ postgres }), { n3: 50 })).toMatchObject([
    { advance: { n3: 50 } },
  ]);
});

it.each([
  ['its primary is shutting down', 'primary', null, []],
  ['its primary has stopped', 'demoted', null, []],
  ['only an earlier demotion is recorded', 'demoted', 1, []],
  ['it is on the timeline of its demotion', 'standby_leader', 2, []],
  ['it follows the other site on a new timeline', 'standby_leader', 1, ['site']],
] as const)("a demoted cluster and the other site's slot: %s", (_when, role, timeline, drop) => {
  const demotion = { leader: 'n1', floorLsn: 100, timeline, candidate: null, modRevision: 1 };
  const config = { kind: 'valid', values: { slots: { site: {} } }, modRevision: 1 } as const;
  const members = [given.member('n1', { role }), given.member('n2')];
  const scene = standby({
    settings: { standbyCluster: true, dropUnknownSlots: true, inapplicableSlots: ['site'] },
    sql: { timeline: 2, slots: [physical('site')] },
    cluster: { ...(timeline !== null && { demotion }), config, members },
  });
  expect(wantedSlots(scene)?.drop).toEqual(drop);
});
