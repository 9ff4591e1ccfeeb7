/** The slots that consumers create: which of them the primary lists, and what the members do with them. */
import { expect, it } from 'vitest';
import type { LogicalStatus } from '../../../src/core/model/cluster.ts';
import type { ClusterView, SlotFacts } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { situation } from '../../../src/core/situation.ts';
import {
  firstSlots,
  hasUnpublishedSlot,
  slotsAtShutdown,
  slotsStatus,
  wantedSlots,
} from '../../../src/core/slots/slots.ts';
import { decodeStatus, encodeStatus } from '../../../src/store/codec/codecs.ts';
import * as given from '../observations.ts';

const SLOT: SlotFacts = {
  name: 'feed',
  type: 'logical',
  active: false,
  restartLsn: 10,
  confirmedLsn: 20,
};
const BEFORE: LogicalStatus = {
  primary: 'n1',
  failoverSlots: [],
  synchronous: false,
  standbySlots: {},
  forks: {},
  otherSlots: ['feed'],
  consumerSlots: ['feed'],
};

interface Scene {
  readonly slots: readonly SlotFacts[];
  readonly settings?: Partial<Settings>;
  readonly logical?: LogicalStatus;
  readonly optime?: number | null;
  readonly timelines?: ClusterView['timelines'];
}

function seenBy(role: 'primary' | 'standby', scene: Scene) {
  const { slots, settings, logical, optime = 100, timelines } = scene;
  const value = given.cluster({
    status: { optime, slots: {}, retainSlots: [], modRevision: 10, ...(logical && { logical }) },
    ...(timelines && { timelines }),
  });
  const sql =
    role === 'primary'
      ? given.primarySql({ slots })
      : given.standbySql('n1', { slots, receiveLsn: 100, replayLsn: 100 });
  const observation = (role === 'primary' ? given.leader : given.replica)({
    settings: given.settings({ keepsConsumerSlots: true, ...settings }),
    cluster: { known: true, value },
    postgres: given.running(sql),
  });
  return situation(observation, value);
}

const listed = (scene: Scene) => slotsStatus(seenBy('primary', scene).observation).logical;

it.each<[string, Partial<SlotFacts>]>([
  ['a temporary slot', { temporary: true }],
  ['a failover slot', { failover: true }],
  ['a slot that is being created', { confirmedLsn: null }],
  ['an invalidated slot', { lost: true }],
  ["a table's initial copy", { name: 'pg_16395_sync_16388_7301' }],
  ['the slot of an import', { name: 'tenure_import_0123456789ab' }],
  ['an entry of slots', { name: 'entry' }],
])('the primary does not list %s', (_what, other) => {
  const settings = { logicalSlots: [{ name: 'entry', database: 'app', plugin: 'pgoutput' }] };
  const slots = [SLOT, { ...SLOT, name: 'other', ...other }];
  expect(listed({ slots, settings })?.consumerSlots).toEqual(['feed']);
});

it('lists none without the setting', () => {
  const { observation } = seenBy('primary', { slots: [SLOT] });
  const { logical } = slotsStatus({ ...observation, settings: given.settings() });
  expect([logical?.otherSlots, logical?.consumerSlots]).toEqual([['feed'], undefined]);
});

it('forgets a slot that its consumer has dropped, and remembers one that a promotion has lost', () => {
  expect(listed({ slots: [], logical: BEFORE })).toBeUndefined();
  const lost = listed({ slots: [], logical: { ...BEFORE, primary: 'n2' } });
  expect(lost).toMatchObject({ consumerSlots: ['feed'], lost: ['feed'] });
  const { observation, cluster } = seenBy('primary', { slots: [], ...(lost && { logical: lost }) });
  const text = encodeStatus({ optime: 100, ...slotsStatus(observation) });
  const status = decodeStatus(text, undefined, expect.unreachable, expect.unreachable);
  expect(status.logical).toEqual(lost);
  expect(hasUnpublishedSlot(observation, { ...cluster, status })).toBe(false);
});

it.each<[Partial<SlotFacts>, string[]]>([
  [{}, []],
  [{ mark: 'safe' }, []],
  [{ mark: 'original' }, ['feed']],
])('the primary drops only a removed entry, even with drop_unknown_slots: %j', (slot, unwanted) => {
  const scene = { slots: [{ ...SLOT, ...slot }], settings: { dropUnknownSlots: true } } as const;
  expect(wantedSlots(seenBy('primary', scene))?.logical?.unwanted ?? []).toEqual(unwanted);
});

it.each<[string, Partial<Scene>, string[] | undefined]>([
  ['that the primary lists', { settings: { consumerSlots: ['feed'] } }, undefined],
  ['that its consumer has dropped', {}, ['feed']],
  ['while /status is missing', { optime: null }, undefined],
  ['that was dropped in a pause', { settings: { paused: true } }, ['feed']],
])('a promotion with the copy of a slot %s', (_what, scene, dropped) => {
  const [step] = firstSlots(seenBy('standby', { slots: [{ ...SLOT, mark: 'safe' }], ...scene }));
  expect(step?.leftovers).toEqual(dropped);
});

const SYNC = 'pg_16395_sync_16388_7301';
const UNCOPIED = { ...BEFORE, consumerSlots: [] };

it.each<[string, Partial<SlotFacts>, Partial<Scene>, string[] | undefined]>([
  ['that was dropped on its successor', { listed: true }, {}, ['feed']],
  ['that is newer than /status', { listed: true }, { optime: 15 }, undefined],
  ['that it never listed', {}, {}, undefined],
  [
    'that its successor has lost',
    { listed: true },
    { logical: { ...UNCOPIED, lost: ['feed'] } },
    undefined,
  ],
  ['that it still lists', { listed: true }, { logical: { ...UNCOPIED, primary: 'n2' } }, undefined],
  ['whose entry was removed', { mark: 'original' }, {}, ['feed']],
])('a former primary with a slot %s', (_what, slot, scene, dropped) => {
  const seen = seenBy('standby', { slots: [{ ...SLOT, ...slot }], ...scene });
  expect(firstSlots(seen)[0]?.leftovers).toEqual(dropped);
  expect(wantedSlots(seen)?.logical?.leftovers).toEqual(dropped);
});

it.each([{}, { failover: true }] as const)(
  'a slot with %j whose creation waits is not listed, and ends no loss',
  (kind) => {
    const slots = [{ ...SLOT, ...kind, confirmedLsn: null }];
    expect(listed({ slots })).toBeUndefined();
    expect(listed({ slots, logical: { ...BEFORE, primary: 'n2' } })?.lost).toEqual(['feed']);
  },
);

it.each<[string, Scene]>([
  [
    'of an initial copy',
    { slots: [], logical: { ...UNCOPIED, primary: 'n2', otherSlots: [SYNC] } },
  ],
  [
    'under a primary that never wrote /status',
    {
      slots: [],
      logical: BEFORE,
      timelines: {
        claims: [
          [2, 'n2'],
          [3, 'n1'],
        ],
        modRevision: 11,
      },
    },
  ],
])('the primary reports the loss of a slot %s', (_what, scene) => {
  expect(listed(scene)?.lost).toEqual(scene.logical?.otherSlots);
});

it('reports an unverified copy that was promoted as lost before PostgreSQL 16, where it is dropped', () => {
  const { observation } = seenBy('primary', { slots: [], logical: { ...BEFORE, primary: 'n2' } });
  const lostOn = (serverVersion: number) => {
    const sql = given.primarySql({ serverVersion, slots: [{ ...SLOT, mark: 'unverified' }] });
    return slotsStatus({ ...observation, postgres: given.running(sql) }).logical?.lost;
  };
  expect([150_000, 160_000].map(lostOn)).toEqual([['feed'], undefined]);
});

it('drop_unknown_slots spares the slot of an initial copy', () => {
  const { observation, cluster } = seenBy('primary', { slots: [SLOT, { ...SLOT, name: SYNC }] });
  const settings = given.settings({ dropUnknownSlots: true });
  const step = wantedSlots(situation({ ...observation, settings }, cluster));
  expect(step?.logical?.unwanted).toEqual(['feed']);
});

it('the release of the leader key lists the slots that the stopped server has', () => {
  const { observation } = seenBy('primary', { slots: [SLOT], logical: BEFORE });
  const lists = (onDisk: Record<string, string | null> | null) =>
    slotsAtShutdown(observation, onDisk && new Map(Object.entries(onDisk))).logical;
  expect(lists({ late: null })).toMatchObject({ otherSlots: ['late'], consumerSlots: ['late'] });
  expect(lists({ feed: '5 pgoutput two_phase' })?.definitions).toEqual({
    feed: '5 pgoutput two_phase',
  });
  expect(lists({})).toBeUndefined();
  expect(lists(null)?.otherSlots).toEqual(['feed']);
});

it('a promotion drops a copy that lacks the two_phase which the primary has published', () => {
  const definition = '5 pgoutput two_phase';
  const { observation } = seenBy('primary', { slots: [{ ...SLOT, definition }] });
  const text = encodeStatus({ optime: 100, ...slotsStatus(observation) });
  const status = decodeStatus(text, undefined, expect.unreachable, expect.unreachable);
  expect(hasUnpublishedSlot(observation, given.cluster({ status }))).toBe(false);
  const discards = (own: string, logical = status.logical ?? BEFORE): boolean => {
    const slots = [{ ...SLOT, mark: 'safe', definition: own } as const];
    const seen = seenBy('standby', { slots, logical, settings: { consumerSlots: ['feed'] } });
    return firstSlots(seen)[0]?.discard?.feed !== undefined;
  };
  expect([discards('5 pgoutput'), discards(definition)]).toEqual([true, false]);
  // An earlier release publishes no definition.
  expect(discards('5 pgoutput', BEFORE)).toBe(false);
});
