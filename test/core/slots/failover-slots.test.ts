/** What the consumers of failover slots wait for, and which promotions they may have been ahead of. */
import { expect, it } from 'vitest';
import type { ClusterView, LogicalStatus } from '../../../src/core/model/cluster.ts';
import type { SlotFacts } from '../../../src/core/model/model.ts';
import { applicationName, PLACEHOLDER, slotName } from '../../../src/core/model/names.ts';
import { situation } from '../../../src/core/situation.ts';
import {
  failoverSettings,
  logicalStatus,
  synchronousSlots,
} from '../../../src/core/slots/failover-slots.ts';
import { forkChanges } from '../../../src/core/slots/forks.ts';
import { decodeStatus, encodeStatus } from '../../../src/store/codec/codecs.ts';
import * as given from '../observations.ts';

const SLOT: SlotFacts = {
  name: 'cdc',
  type: 'logical',
  active: false,
  restartLsn: 10,
  confirmedLsn: 20,
  failover: true,
};
const LOGICAL: LogicalStatus = {
  primary: 'n1',
  failoverSlots: ['cdc'],
  synchronous: false,
  standbySlots: {},
  forks: {},
};
const floor = { leader: 'n1', floorLsn: 90, timeline: 1, candidate: null, modRevision: 7 };
const sync = { leader: 'n1', standbys: ['n3'], quorum: 0, modRevision: 3 };
const failover = { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 9 };

function view(logical: Partial<LogicalStatus>, more: Partial<ClusterView> = {}): ClusterView {
  const status = {
    optime: 90,
    slots: {},
    retainSlots: [],
    modRevision: 7,
    logical: { ...LOGICAL, ...logical },
  };
  return given.cluster({ status, timelines: null, ...more });
}

it.each<[string, ClusterView, number | null | undefined, Partial<SlotFacts>?]>([
  ['the consumer waited for another standby', view({ standbySlots: { n3: 50 } }), 100],
  ['it waited for this one', view({ standbySlots: { n2: 50 } }), undefined],
  ['it began to wait too late', view({ standbySlots: { n2: 101 } }), 100],
  ['a synchronous failover', view({ synchronous: true }, { sync }), undefined],
  ["the operator's own list", view({}, { sync }), 100],
  ['a manual failover outside /sync', view({ synchronous: true }, { sync, failover }), 100],
  ['a copied slot', view({ synchronous: true, failoverSlots: [] }, { sync }), 100],
  ['a switchover', view({}, { floor }), undefined],
  ['a primary that ran again', view({}, { floor: { ...floor, modRevision: 6 } }), 100],
  [
    'another promotion in between',
    view({}, { floor, timelines: { claims: [[2, 'n3']], modRevision: 8 } }),
    100,
  ],
  ['the last primary itself', view({ primary: 'n2' }), undefined],
  ['an earlier fork', view({ forks: { cdc: 40 } }), 40],
  ['a fork that was cleared elsewhere', view({}, { floor }), null, { forkLsn: 40 }],
  ['a slot beyond the WAL', view({}), 0, { confirmedLsn: 101 }],
])('the fork at a promotion of n2: %s', (_what, cluster, fork, slot = {}) => {
  const sql = given.standbySql('n1', {
    timeline: 1,
    receiveLsn: 100,
    replayLsn: 100,
    slots: [{ ...SLOT, ...slot }],
  });
  const settings = given.settings({ synchronousMode: cluster.sync ? 'on' : 'off' });
  expect(forkChanges(situation(given.replica({ settings }), cluster), sql).cdc).toBe(fork);
});

it('waits for a lost asynchronous standby until /status no longer names it', () => {
  const physical: SlotFacts = { name: 'gone', type: 'physical', active: false, restartLsn: 10 };
  const sql = given.standbySql('n1', {
    inRecovery: false,
    slots: [SLOT, physical],
    standbySlots: ['gone'],
  });
  const named = view({ standbySlots: { gone: 50 } });
  const observation = given.replica({
    cluster: { known: true, value: named },
    postgres: { ...given.replica().postgres, sql: { known: true, value: sql } },
  });
  expect(failoverSettings(situation(observation, named), sql)?.standbySlots).toEqual(['gone']);
  const logical = logicalStatus(observation) ?? LOGICAL;
  expect(failoverSettings(situation(observation, view(logical)), sql)?.standbySlots).toEqual([]);
  // The publisher compares the two as JSON.
  const text = encodeStatus({ optime: 1, slots: {}, retainSlots: [], logical });
  const read = decodeStatus(text, undefined, expect.unreachable, expect.unreachable);
  expect(JSON.stringify(read.logical)).toBe(JSON.stringify(logical));
});

it('maps synchronous standbys to their slots', () => {
  const names = `ANY 1 ("Db-1","${applicationName('köln')}")`;
  expect(synchronousSlots(names, ['köln'])).toEqual(['db_1', slotName('köln')]);
  expect(synchronousSlots(`"${PLACEHOLDER}"`, [])).toEqual([]);
});

it.each<[string, Partial<LogicalStatus>, Partial<SlotFacts>[], Partial<LogicalStatus>]>([
  ["the former primary's slots", { otherSlots: ['plain'] }, [], { lost: ['cdc', 'plain'] }],
  ['a slot that survived', {}, [SLOT], {}],
  ['a slot that was dropped here', { primary: 'n2' }, [], {}],
  ['an earlier loss', { primary: 'n2', lost: ['cdc'] }, [], { lost: ['cdc'] }],
  ['a slot of that name', { lost: ['cdc'] }, [{ type: 'physical', temporary: true }], {}],
  ['an entry of slots', { failoverSlots: ['listed'] }, [], {}],
  [
    'slots without copies',
    { failoverSlots: [] },
    [{ name: 'plain' }, { name: 'listed' }, { name: 'pg_1_sync_2_3' }, { temporary: true }],
    { otherSlots: ['plain', 'pg_1_sync_2_3'] },
  ],
])('what the primary n2 publishes about %s', (_what, before, slots, expected) => {
  const { failover: _, ...plain } = SLOT;
  const sql = given.standbySql('n1', {
    inRecovery: false,
    slots: slots.map((slot) => ({ ...plain, ...slot })),
  });
  const logical = logicalStatus(
    given.replica({
      cluster: given.known(view(before)),
      postgres: given.running(sql),
      settings: given.settings({ logicalSlots: [{ name: 'listed', database: 'a', plugin: 'b' }] }),
    }),
  );
  expect({ lost: logical?.lost, otherSlots: logical?.otherSlots }).toEqual(expected);
  const text = encodeStatus({ optime: 1, slots: {}, retainSlots: [], ...(logical && { logical }) });
  const read = decodeStatus(text, undefined, expect.unreachable, expect.unreachable);
  expect(JSON.stringify(read.logical ?? null)).toBe(JSON.stringify(logical));
});
