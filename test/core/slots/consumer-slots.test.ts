/** The slots that consumers create: which of them the primary lists, and what the members do with them. */
import { expect, it } from 'vitest';
import type { LogicalStatus } from '../../../src/core/model/cluster.ts';
import type { SlotFacts } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { situation } from '../../../src/core/situation.ts';
import {
  firstSlots,
  hasUnpublishedSlot,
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
}

function seenBy(role: 'primary' | 'standby', { slots, settings, logical, optime = 100 }: Scene) {
  const value = given.cluster({
    status: { optime, slots: {}, retainSlots: [], ...(logical && { logical }) },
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
  ['in a pause', { settings: { paused: true } }, undefined],
])('a promotion with the copy of a slot %s', (_what, scene, dropped) => {
  const [step] = firstSlots(seenBy('standby', { slots: [{ ...SLOT, mark: 'safe' }], ...scene }));
  expect(step?.leftovers).toEqual(dropped);
});
