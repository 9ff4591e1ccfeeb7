/** What is done with one logical slot, and when a copy is safe. */
import { expect, it } from 'vitest';
import type { LogicalSlotsTask } from '../../../src/core/model/logical-slots.ts';
import {
  becomesFailoverSlot,
  planSlot,
  type ServerSlots,
  type SlotRow,
  verifyCopy,
} from '../../../src/core/slots/logical-plan.ts';

const SLOT = { name: 'cdc', database: 'app', plugin: 'pgoutput' };
const ROW: SlotRow = {
  ...SLOT,
  type: 'logical',
  active: false,
  lost: false,
  failover: false,
  synced: false,
  temporary: false,
  catalogXmin: 700,
  confirmedLsn: 100,
  mark: null,
};
const TASK: LogicalSlotsTask = {
  role: 'primary',
  slots: [SLOT],
  published: {},
  primary: null,
  feedbackSlot: 'n2',
  unwanted: [],
  ignore: [],
  mayDrop: true,
};
const FAILOVER = { failover: true };
const SYNCED = { failover: true, synced: true };
const UNKNOWN = { slots: [], unwanted: ['cdc'] };
const CONSUMERS = { slots: [{ name: 'cdc' }] };
const MATCHER = { name: null, type: null, logicalOnly: true };

type Row = Partial<SlotRow> | null;
type Task = Partial<LogicalSlotsTask>;

function server(row: Row, inRecovery: boolean): ServerSlots {
  return {
    version: 150_000,
    inRecovery,
    walLevel: 'logical',
    slots: row ? [{ ...ROW, ...row }] : [],
  };
}

it.each<[string, Row, Task, string]>([
  ['a new slot', null, {}, 'create'],
  ['a slot that has existed', null, { published: { cdc: 100 } }, 'report'],
  ['an existing slot', {}, {}, 'adopt'],
  ['a safe copy', { mark: 'safe' }, {}, 'adopt'],
  ['an unverified copy', { mark: 'unverified' }, {}, 'drop'],
  ['an unverified copy in pause', { mark: 'unverified' }, { mayDrop: false }, 'report'],
  ['an invalidated slot', { lost: true }, {}, 'report'],
  ['a slot with another plugin', { plugin: 'wal2json' }, {}, 'report'],
  ['a failover slot', { failover: true }, {}, 'adopt'],
  ['a removed failover slot', { failover: true, mark: 'original' }, UNKNOWN, 'drop'],
  ['a slot with a fork', { mark: 'original', forkLsn: 0 }, {}, 'check'],
  ['an unknown slot', {}, UNKNOWN, 'drop'],
  ['an unknown failover slot', { failover: true }, UNKNOWN, 'nothing'],
  ['an ignored slot', {}, { ...UNKNOWN, ignore: [{ ...MATCHER, database: 'app' }] }, 'nothing'],
  ['a slot not ignored', {}, { ...UNKNOWN, ignore: [{ ...MATCHER, database: 'x' }] }, 'drop'],
  ["a consumer's new slot", {}, CONSUMERS, 'release'],
  ["a consumer's slot", { listed: true }, CONSUMERS, 'nothing'],
  ["a consumer's slot that is missing", null, CONSUMERS, 'nothing'],
  ["the copy of a consumer's slot", { mark: 'safe' }, CONSUMERS, 'release'],
  ['a task from before the promotion', {}, { role: 'none', unwanted: ['cdc'] }, 'nothing'],
])('on the primary: %s', (_what, own, task, action) => {
  expect(planSlot('cdc', { ...TASK, ...task }, server(own, false), null).do).toBe(action);
});

const NO_COPIES: Task = {
  role: 'none',
  unwanted: ['cdc'],
  primary: { name: 'n1', host: 'n1', port: 5432 },
};

it.each<[string, Row, Row, Task, string]>([
  ['no copy', null, {}, {}, 'copy'],
  ['a source that is being created', null, { confirmedLsn: null }, {}, 'nothing'],
  ['a failover slot as the source', null, FAILOVER, {}, 'synchronize'],
  ['a source that became a failover slot', { mark: 'safe' }, FAILOVER, {}, 'drop'],
  ['a synced slot', SYNCED, FAILOVER, {}, 'nothing'],
  ['a synced slot that was dropped', SYNCED, null, {}, 'wake'],
  ['a temporary copy', { ...SYNCED, temporary: true }, FAILOVER, {}, 'synchronize'],
  ['a synced slot in a cascade', SYNCED, FAILOVER, { cascades: true }, 'copy'],
  ["the daemon's copy in a cascade", FAILOVER, FAILOVER, { mayCascade: true }, 'advance'],
  ["a former primary's failover slot", FAILOVER, FAILOVER, {}, 'drop'],
  ['the same in ignore_slots', FAILOVER, FAILOVER, { ignore: [MATCHER] }, 'drop'],
  ['the last permanent failover slot', FAILOVER, null, {}, 'report'],
  ['a failover slot that its consumer dropped', FAILOVER, null, { slots: [] }, 'drop'],
  ["a user's slot with a failover slot's name", {}, FAILOVER, {}, 'report'],
  ["Patroni's copy", {}, {}, {}, 'advance'],
  ['a slot in use', { active: true }, {}, {}, 'nothing'],
  ["a user's slot of the same name", { database: 'x' }, {}, {}, 'report'],
  ['an invalidated copy', { lost: true }, {}, {}, 'drop'],
  ['an invalidated copy in pause', { lost: true }, {}, { mayDrop: false }, 'nothing'],
  ['a slot that the primary lacks', { mark: 'safe' }, null, {}, 'report'],
  ['a copy that is not needed', { mark: 'safe' }, {}, NO_COPIES, 'drop'],
  ["no copy of a consumer's slot", null, {}, CONSUMERS, 'copy'],
  ["the copy of a consumer's slot", { mark: 'safe' }, {}, CONSUMERS, 'advance'],
  ['a slot that its consumer has replaced', { mark: 'safe' }, { plugin: 'x' }, CONSUMERS, 'drop'],
  [
    'an ignored slot that its consumer has dropped',
    { mark: 'safe' },
    null,
    { ...UNKNOWN, leftovers: ['cdc'], ignore: [MATCHER] },
    'drop',
  ],
  [
    "a former primary's slot that was replaced",
    { listed: true },
    { plugin: 'x' },
    CONSUMERS,
    'drop',
  ],
  ['a copy without two_phase', { mark: 'safe' }, { twoPhase: true }, {}, 'drop'],
  ['the same in ignore_slots', { mark: 'safe' }, { twoPhase: true }, { ignore: [MATCHER] }, 'drop'],
  ['the last slot left', { mark: 'original' }, null, NO_COPIES, 'nothing'],
])('on a standby: %s', (_what, own, source, change, action) => {
  const task: LogicalSlotsTask = { ...TASK, role: 'copies', ...change };
  expect(planSlot('cdc', task, server(own, true), server(source, false)).do).toBe(action);
});

it.each([
  ['unverified', 700, 700, 700, null, 'safe'],
  ['unverified', 700, 700, null, null, 'unverified'],
  ['unverified', 700, 700, 701, null, 'unverified'],
  ['unverified', 700, 710, 700, null, 'unverified'],
  ['unverified', 710, 720, 700, 710, 'safe'],
  ['unverified', 5, 2 ** 32 - 5, 2 ** 32 - 9, null, 'safe'],
  ['original', 700, 690, null, null, 'safe'],
  ['safe', 700, 710, null, 690, 'unverified'],
] as const)(
  '%s at %d, source %d, feedback %s, anchor %s: %s',
  (mark, copy, source, feedback, anchor, expected) => {
    expect(verifyCopy(mark, { copy, source, feedback, anchor }).mark).toBe(expected);
  },
);

it.each([
  ['/status', {}, 'nothing'],
  ['a leader in failsafe mode', { direct: true }, 'advance'],
] as const)('an unverified copy with an LSN from %s', (_source, change, action) => {
  const task: LogicalSlotsTask = { ...TASK, role: 'copies', published: { cdc: 200 }, ...change };
  expect(planSlot('cdc', task, server({ mark: 'unverified' }, true), null).do).toBe(action);
});

it('flags a slot beyond the WAL, and replaces its copy once the slot is replaced', () => {
  const primary = (row: Row): ServerSlots => ({
    ...server({ mark: 'original', ...row }, false),
    endLsn: 100,
  });
  const ahead = { confirmedLsn: 101 };
  const onPrimary = (row: Row) => planSlot('cdc', TASK, primary(row), null).do;
  expect([{}, ahead, { ...ahead, forkLsn: 0 }].map(onPrimary)).toEqual([
    'nothing',
    'flag',
    'check',
  ]);
  const onStandby = (own: Row, source: Row) =>
    planSlot('cdc', { ...TASK, role: 'copies' }, server(own, true), primary(source)).do;
  expect([onStandby(null, ahead), onStandby(ahead, ahead), onStandby(ahead, {})]).toEqual([
    'nothing',
    'report',
    'drop',
  ]);
});

it.each<[string, Row, Task, boolean, version?: number]>([
  ['an entry of slots', {}, {}, true],
  ["a consumer's slot that is in use", { active: true }, CONSUMERS, true],
  ['a slot on PostgreSQL 16', {}, {}, false, 160_000],
  ['a failover slot', FAILOVER, {}, false],
  ['a slot that is not kept', {}, { slots: [] }, false],
  ['a slot that is being created', { confirmedLsn: null }, {}, false],
  ['an invalidated slot', { lost: true }, {}, false],
  ['an ignored slot', {}, { ignore: [MATCHER] }, false],
  ['a slot in a pause', {}, { mayDrop: false }, false],
  ['a slot without a standby', {}, { others: [] }, false],
])('makes %s a failover slot: %j, %j, %s', (_what, row, task, expected, version = 170_000) => {
  const others = [{ name: 'n2', host: '10.0.0.2', port: 5432 }];
  const whole = { ...TASK, createsFailover: true as const, others, ...task };
  expect(becomesFailoverSlot('cdc', whole, { ...server(row, false), version })).toBe(expected);
});
