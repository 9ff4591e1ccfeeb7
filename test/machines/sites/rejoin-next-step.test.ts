import { expect, it } from 'vitest';
import {
  awaitedMember,
  type Course,
  courseOf,
  nextStep,
  type RejoinFacts,
} from '../../../src/ctl/sites/rejoin-next-step.ts';
import type { Relation } from '../../../src/machines/sites/link.ts';
import type { Role } from '../../../src/machines/sites/roles.ts';

const RELATIONS = {
  follows: { kind: 'follows' },
  diverged: { kind: 'diverged', why: '', own: [] },
  behind: { kind: 'needs-clone', why: '' },
  leaderless: null,
} as const satisfies Record<string, Relation | null>;

const course = (role: Role, relation: keyof typeof RELATIONS, mustClone = false): Course =>
  courseOf({ role, following: role === 'standby' }, RELATIONS[relation], {
    mustClone,
    hadDrill: role === 'drill',
  });

it.each([
  ['standby', 'follows', false, [], false],
  ['standby', 'leaderless', false, [], false],
  ['standby', 'follows', true, ['clone'], false],
  ['standby', 'diverged', false, [], true],
  ['stopped', 'follows', false, ['follow'], false],
  ['stopped', 'diverged', false, ['follow'], true],
  ['stopped', 'behind', false, ['clone', 'follow'], true],
  ['drill', 'follows', false, ['stop-drill', 'follow'], true],
] as const)(
  'plans for a %s site that is %s, --clone %s',
  (role, relation, clone, actions, mayClone) => {
    expect(course(role, relation, clone)).toMatchObject({ actions, mayClone });
  },
);

const FAILURE = { attempt: '1', why: 'the rewind failed' };
const failing = (leaderStreams: boolean): RejoinFacts => ({
  awaited: FAILURE,
  lastingFailure: 'it keeps failing',
  link: { why: 'stalled', leaderStreams },
});
const [DIVERGED, FOLLOWS] = [course('standby', 'diverged'), course('standby', 'follows')];
const STOPPED_DRILL: Course = { ...course('drill', 'follows'), actions: ['follow'] };

it.each<[string, RejoinFacts, Course, object]>([
  ['stops a drill', { primary: 'w1' }, course('drill', 'follows'), { action: 'stop-drill' }],
  ["waits for the drill's primary", { primary: 'w1' }, STOPPED_DRILL, { kind: 'wait' }],
  ['follows after that', {}, STOPPED_DRILL, { action: 'follow' }],
  ['lets a rewind try again', { awaited: FAILURE }, DIVERGED, { awaited: FAILURE.why }],
  ['clones after a rewind that keeps failing', failing(false), DIVERGED, { action: 'clone' }],
  ['orders no clone that was not announced', failing(false), FOLLOWS, { kind: 'stop' }],
  ['spares a site whose leader streams', failing(true), DIVERGED, { kind: 'stop' }],
  ['orders no second clone', failing(false), { ...DIVERGED, replaced: [] }, { awaited: FAILURE }],
  [
    'waits for the link',
    { link: { why: 'stalled', leaderStreams: true } },
    FOLLOWS,
    { kind: 'wait' },
  ],
  ['is not done while the link is unknown', {}, FOLLOWS, { kind: 'wait' }],
  ['is done', { link: { why: null, leaderStreams: true } }, FOLLOWS, { kind: 'done' }],
])('%s', (_what, facts, given, step) => expect(nextStep(facts, given)).toMatchObject(step));

it('does not take a server that the clone has yet to replace for the new copy', () => {
  const live = { state: 'running', replication_state: 'streaming', postmaster_start_time: 'then' };
  expect(awaitedMember([['w1', live]], FOLLOWS)).toBeNull();
  expect(awaitedMember([['w1', live]], { ...FOLLOWS, replaced: ['then'] })).toContain('w1');
});
