import { describe, expect, it } from 'vitest';
import type { RestoreRequest, RestoreSwitch } from '../../src/core/model/restore.ts';
import {
  type MemberFacts,
  type MemberStep,
  memberStep,
  unneededFolders,
} from '../../src/restore/member-step.ts';
import { factsOf, type Situation } from '../ctl/maintenance/drain/facts.ts';
import { PREVIEW, SWITCHED, SYSTEM } from './records.ts';

interface Scene extends Partial<Omit<MemberFacts, 'view' | 'name'>>, Omit<Situation, 'view'> {
  readonly request?: Partial<RestoreRequest>;
  readonly last?: Partial<RestoreSwitch>;
  readonly system?: string;
}

const on = (timeline: number, system = SYSTEM) =>
  ({ known: true, value: { system, timeline } }) as const;
const UNREADABLE = { known: false, why: 'I/O error' } as const;
const KEPT = 'before-timeline-12';
const EMPTY = { data: UNREADABLE, runs: null, step: 'waiting', folders: [KEPT] } as const;
const REWINDING = { ...EMPTY, last: { rewinds: ['n3'] }, defersToRewinds: true } as const;
const PAUSED = { config: { pause: true } };

/** n1 leads before a switch, and n2 after it. */
function memberFacts(
  name: string,
  { request, last, system = SYSTEM, ...scene }: Scene,
): MemberFacts {
  const { view } = factsOf(name, {
    leader: last ? 'n2' : 'n1',
    ...scene,
    keys: { n2: { timeline: last ? 12 : 1 }, ...scene.keys },
    view: {
      initialize: { kind: 'initialized', systemIdentifier: system, modRevision: 1 },
      restore: {
        request: request && { ...PREVIEW, ...request },
        last: last && { ...SWITCHED, ...last },
        modRevision: 1,
      },
    },
  });
  const leads = view.leader?.name === name;
  const runs = leads ? 'primary' : 'standby';
  return {
    name,
    view,
    step: null,
    data: on(last ? 12 : 1),
    runs,
    holdsLeaderKey: leads,
    folders: [],
    ...scene,
  };
}

const prepared = { request: { phase: 'prepared' } } as const;
const rollback = { last: {}, request: { phase: 'prepared', point: null, source: 'n1' } } as const;

describe("a member's step in a restore in place", () => {
  it.each<[string, string, Scene, MemberStep | null]>([
    ['the source restores', 'n2', { request: { phase: 'restoring' } }, 'restore'],
    ['the others do not', 'n3', { request: { phase: 'restoring' } }, null],
    ['a source that became the leader goes on', 'n2', { request: {}, leader: 'n2' }, 'preview'],
    [
      'a failed copy is deleted',
      'n2',
      { request: { phase: 'failed' }, folders: ['restored'] },
      'discard',
    ],
    ['a prepared copy stays', 'n2', { ...prepared, folders: ['restored'] }, null],
    ['the leader waits for the preparation', 'n1', { request: { phase: 'confirmed' } }, null],
    ['the leader switches', 'n1', prepared, 'switch'],
    ['not before its promotion', 'n1', { ...prepared, runs: 'standby' }, null],
    ["not on an earlier daemon's lease", 'n1', { ...prepared, holdsLeaderKey: false }, null],
    ['not in a pause', 'n1', { ...prepared, ...PAUSED }, 'withdraw'],
    [
      'not after a change of sites',
      'n1',
      { ...prepared, config: { standby_cluster: { host: 'west.invalid' } } },
      'withdraw',
    ],
    ['not without the source', 'n1', { ...prepared, members: ['n1', 'n3'] }, 'withdraw'],
    ['a restore waits for a leader', 'n2', { ...prepared, leader: null }, null],
    ['a rollback does not', 'n1', { ...rollback, leader: null }, 'switch-without-leader'],
    ['a rollback needs no running primary', 'n2', { ...rollback, runs: null }, 'switch'],
    ['abandoned data are moved aside', 'n3', { last: {}, data: on(11) }, 'replace-data'],
    [
      'also after the finish',
      'n3',
      { last: { finished: true }, data: on(1), leader: null },
      'replace-data',
    ],
    [
      'also during the next restore',
      'n3',
      { last: { finished: true }, request: {}, data: on(1) },
      'replace-data',
    ],
    ['also those of a clone', 'n3', { last: {}, data: on(1), step: 'cloning' }, 'replace-data'],
    ['not in a later pause', 'n3', { last: { finished: true }, data: on(1), ...PAUSED }, null],
    ['not data that cannot be read', 'n3', { last: {}, data: UNREADABLE }, null],
    ["not another cluster's", 'n3', { last: {}, data: on(1, '1') }, null],
    ['not after a major upgrade', 'n3', { last: {}, data: on(1), system: '2' }, null],
    ['an interrupted move goes on without a record', 'n2', { step: 'installing' }, 'replace-data'],
    [
      'an empty source installs',
      'n2',
      { ...EMPTY, last: { served: false, folder: KEPT } },
      'replace-data',
    ],
    ['the new primary reports', 'n2', { last: { served: false } }, 'report-served'],
    ['no clone before that', 'n3', { ...EMPTY, last: { served: false } }, null],
    ['a clone after it', 'n3', { ...EMPTY, last: {} }, 'allow-clone'],
    [
      'no clone of abandoned data',
      'n3',
      { ...EMPTY, last: {}, keys: { n1: { timeline: 1, tags: { clonefrom: true } } } },
      null,
    ],
    ['a clone waits for a rewind', 'n1', REWINDING, null],
    ['not for long', 'n1', { ...REWINDING, defersToRewinds: false }, 'allow-clone'],
    ['not for an absent member', 'n1', { ...REWINDING, members: ['n1', 'n2'] }, 'allow-clone'],
    ['not once it runs', 'n1', { ...REWINDING, keys: { n3: { timeline: 12 } } }, 'allow-clone'],
    [
      'rewinds do not wait for each other',
      'n1',
      { ...REWINDING, last: { rewinds: ['n1', 'n3'] } },
      'allow-clone',
    ],
    ['a keeper without room waits', 'n1', { ...EMPTY, last: { waiting: ['n1'] } }, null],
    [
      'and checks its room from time to time',
      'n1',
      { ...EMPTY, last: { waiting: ['n1'] }, isRoomCheckDue: true },
      'check-room',
    ],
    [
      'until the finish',
      'n1',
      { ...EMPTY, last: { waiting: ['n1'], finished: true } },
      'allow-clone',
    ],
    ['nothing is deleted during the clone', 'n3', { ...EMPTY, last: {}, step: 'cloning' }, null],
    ['but after it', 'n3', { last: {}, folders: [KEPT] }, 'discard'],
    ['the keeper reports its deletion', 'n1', { last: { finished: true } }, 'report-discarded'],
  ])('%s', (_title, name, scene, step) => {
    expect(memberStep(memberFacts(name, scene))).toBe(step);
  });

  it.each<[string, Scene, string[]]>([
    ['all but the kept data', { last: {} }, ['before-timeline-3']],
    ['these too after the finish', { last: { finished: true } }, ['before-timeline-3', KEPT]],
    [
      'not what is being rewound',
      { last: { finished: true }, rewinding: KEPT },
      ['before-timeline-3'],
    ],
    ['nothing without a primary', { last: { finished: true }, leader: null }, []],
    ['nothing without a record', {}, []],
  ])('the keeper deletes %s', (_title, scene, deleted) => {
    const folders = ['before-timeline-3', KEPT, 'before-timeline-23', 'notes'];
    expect(unneededFolders(memberFacts('n1', { ...scene, folders }))).toEqual(deleted);
  });
});
