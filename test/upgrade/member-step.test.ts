import { describe, expect, it } from 'vitest';
import type { ClusterView } from '../../src/core/model/model.ts';
import type { Upgrade } from '../../src/core/model/upgrade.ts';
import type { Journal } from '../../src/upgrade/journal.ts';
import { cloneHold, type MemberFacts, memberStep } from '../../src/upgrade/member-step.ts';

const [OLD, NEW] = [
  { version: 15, system: '15', binDir: '/15' },
  { version: 17, system: '17', binDir: '/17' },
];
const UPGRADE: Upgrade = {
  id: 'u',
  phase: 'switched',
  rollback: false,
  former: OLD,
  target: NEW,
  source: 'p',
  keeper: 'k',
  standbys: ['s', 'k'],
  ready: [],
  modRevision: 1,
};
const BACK = {
  rollback: true,
  former: NEW,
  target: OLD,
  source: 'k',
  keeper: 'p',
  standbys: ['s', 'p'],
};

const journal = (step: Journal['step'], more: Partial<Journal> = {}): Journal => ({
  id: 'u',
  step,
  dataDir: '/d',
  former: OLD,
  target: NEW,
  isSource: false,
  layout: {},
  ...more,
});

interface Scene extends Partial<Omit<MemberFacts, 'view' | 'system'>> {
  readonly system?: string | null;
  readonly isUnreadable?: true;
  readonly upgrade?: Partial<Upgrade> | null;
  readonly initialize?: string;
  readonly leader?: string | null;
  readonly members?: readonly string[];
}

function stepOf(
  name: string,
  { upgrade = {}, initialize = '17', leader = 'p', members = ['p', 's', 'k'], ...facts }: Scene,
) {
  const view = {
    initialize: { kind: 'initialized', systemIdentifier: initialize },
    leader: leader && { name: leader },
    members: members.map((one) => ({ name: one, state: 'running' })),
    ...(upgrade && { upgrade: { ...UPGRADE, ...upgrade } }),
  } as unknown as ClusterView;
  const system: MemberFacts['system'] = facts.isUnreadable
    ? { known: false, why: 'I/O error' }
    : { known: true, value: facts.system ?? null };
  return memberStep({ name, view, journal: null, runs: null, ...facts, system });
}

describe("a member's step in an upgrade", () => {
  const converting = journal('converting', { isSource: true });
  const waiting = journal('waiting');
  const linking = journal('waiting', { links: true });
  const offering = journal('done', { links: true, isSource: true });

  it.each<[string, string, Scene, string | null]>([
    ['the leader converts', 'p', { upgrade: { phase: 'requested' }, initialize: '15' }, 'convert'],
    [
      'a replaced source gives up',
      'p',
      { upgrade: { phase: 'requested' }, initialize: '15', leader: 's' },
      'fail',
    ],
    [
      'a standby keeps its data until the commit',
      's',
      { upgrade: { phase: 'converting' }, initialize: '15', system: '15' },
      null,
    ],
    [
      'a restarted source rules out a late commit first',
      'p',
      { upgrade: { phase: 'converting' }, initialize: '15', journal: converting },
      'fail',
    ],
    [
      'and then undoes its work',
      'p',
      { upgrade: { phase: 'failed' }, initialize: '15', journal: converting },
      'undo',
    ],
    [
      'also if the record is gone',
      'p',
      { upgrade: null, initialize: '15', journal: converting },
      'undo',
    ],
    ['a restarted source completes a commit', 'p', { journal: converting }, 'switch'],
    [
      'an interrupted switch is completed',
      's',
      { upgrade: null, journal: journal('switching') },
      'switch',
    ],
    ['a standby with the old data switches', 's', { system: '15' }, 'switch'],
    ['a standby links in its turn', 's', { journal: linking, upgrade: { ready: ['p'] } }, 'link'],
    ['but not before the primary has served', 's', { journal: linking }, null],
    [
      'it keeps its old data while its disk does not answer',
      's',
      { journal: linking, upgrade: { ready: ['p'] }, isUnreadable: true },
      null,
    ],
    [
      'and deletes its old data once the new ones are in place',
      's',
      { journal: linking, upgrade: { ready: ['p'] }, system: '17' },
      'take-turn',
    ],
    [
      'the source keeps its files for a standby that has yet to link',
      'p',
      { journal: offering, upgrade: { links: ['s'], ready: ['p'] }, system: '17' },
      null,
    ],
    [
      'and deletes them afterwards',
      'p',
      { journal: offering, upgrade: { links: ['s'], ready: ['p', 's'] }, system: '17' },
      'end-links',
    ],
    ['unreadable data are left alone', 's', { isUnreadable: true }, null],
    ["another cluster's data are left alone", 's', { system: '99' }, null],
    ['a member that the record does not name is left alone', 'x', { system: '15' }, null],
    [
      'the record does not apply to a replaced cluster',
      's',
      { upgrade: { phase: 'finished' }, initialize: '15', system: '15' },
      null,
    ],
    ['no data are deleted before the new primary has run', 's', { journal: waiting }, null],
    [
      'nor without a leader',
      's',
      { upgrade: { ready: ['p'] }, leader: null, journal: waiting },
      null,
    ],
    [
      'the first standby has its turn',
      's',
      { upgrade: { ready: ['p'] }, journal: waiting },
      'take-turn',
    ],
    ['the second waits for it', 'k', { upgrade: { ready: ['p'] }, journal: waiting }, null],
    [
      'unless it is absent',
      'k',
      { upgrade: { ready: ['p'] }, members: ['p', 'k'], journal: waiting },
      'take-turn',
    ],
    [
      'a keeper without room waits',
      'k',
      { upgrade: { ready: ['p', 's'], keeperWaits: true }, journal: waiting },
      null,
    ],
    [
      'and checks its room from time to time',
      'k',
      { upgrade: { ready: ['p', 's'], keeperWaits: true }, journal: waiting, isRoomCheckDue: true },
      'check-room',
    ],
    [
      'until the finish',
      'k',
      { upgrade: { ready: ['p', 's'], keeperWaits: true, phase: 'finished' }, journal: waiting },
      'take-turn',
    ],
    [
      'a keeper keeps',
      'k',
      { upgrade: { ready: ['p', 's', 'k'] }, journal: journal('keeping'), system: '17' },
      null,
    ],
    [
      'and deletes at the finish',
      'k',
      { upgrade: { phase: 'finished' }, journal: journal('keeping'), system: '17' },
      'discard',
    ],
    [
      'but not while no primary runs',
      'k',
      { upgrade: { phase: 'finished' }, journal: journal('keeping'), leader: null },
      null,
    ],
    [
      'a clone reports',
      's',
      { journal: journal('done'), system: '17', runs: 'standby' },
      'report-ready',
    ],
    [
      'any primary rebuilds the statistics',
      's',
      { upgrade: { ready: ['s'] }, journal: journal('done'), system: '17', runs: 'primary' },
      'analyze',
    ],
    [
      'the leader stops for a rollback',
      'p',
      {
        upgrade: { ...BACK, phase: 'stopping' },
        journal: journal('done'),
        system: '17',
        runs: 'primary',
      },
      'switch',
    ],
    [
      'the keeper then leads',
      'k',
      {
        upgrade: { ...BACK, phase: 'stopping' },
        journal: journal('waiting', { former: NEW, target: OLD }),
        system: '15',
      },
      'lead',
    ],
    [
      'a primary that missed the rollback switches',
      'p',
      { upgrade: BACK, initialize: '15', journal: journal('done'), system: '17' },
      'switch',
    ],
    [
      'a member that is rebuilt after the finish is left alone',
      's',
      { upgrade: { phase: 'finished', ready: ['s'] } },
      null,
    ],
  ])('%s', (_title, name, scene, step) => expect(stepOf(name, scene)).toBe(step));

  it('holds a clone only while the record of the upgrade exists', () => {
    expect(cloneHold('s', waiting, UPGRADE)).toContain('turn');
    expect(cloneHold('k', waiting, { ...UPGRADE, keeperWaits: true })).toContain('--finish');
    expect([cloneHold('s', waiting, undefined), cloneHold('s', journal('done'), UPGRADE)]).toEqual([
      null,
      null,
    ]);
  });
});
