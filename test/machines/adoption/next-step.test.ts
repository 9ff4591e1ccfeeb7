import { expect, it } from 'vitest';
import {
  type Facts,
  formerIsInCharge,
  nextOfAdoption,
  nextOfRollback,
  type WithoutPhase,
} from '../../../src/ctl/machines/adopt/next-step.ts';
import type { Daemon, Phase } from '../../../src/machines/adoption/record.ts';
import type { Health, Report } from '../../../src/machines/adoption/report.ts';

const ORDER = ['db2', 'db3', 'db1'];
const LEADS = { role: 'primary', leads: true } as const;

function runs(daemon: Daemon, health: Partial<Health> = {}): Report {
  return {
    daemon,
    health: { role: 'standby', leads: false, paused: true, ...health },
    streams: true,
    obstacle: null,
    problems: [],
  };
}

/** @param reports of db1, which was the primary, and its standbys */
function facts(phase: Phase, reports: (Report | null)[], more: Partial<Facts> = {}): Facts {
  const machines = reports.map((report, index) => ({ name: `db${index + 1}`, report }));
  const wanted = phase.startsWith('return') ? 'former' : 'new';
  const done = machines.filter(({ report }) => report?.daemon === wanted).map(({ name }) => name);
  return {
    product: 'Patroni',
    adoption: { phase, order: ORDER, done },
    machines,
    paused: true,
    sharedKeys: false,
    ...more,
  };
}

const outcome = (step: ReturnType<typeof nextOfAdoption>) =>
  step.kind === 'act' ? step.action.do : step.kind;

const under = (daemon: Daemon, paused: boolean): Report[] => [
  runs(daemon, { ...LEADS, paused }),
  runs(daemon, { paused }),
  runs(daemon, { paused }),
];

// A new run has no state, and finds only the phase and the machines.
it.each<[string, Facts, continues: string, goesBack: string]>([
  ['before the pause', facts('joining', under('former', false)), 'pauseFormer', 'cancel'],
  ['with the pause recorded', facts('pausing', under('former', false)), 'pauseFormer', 'abort'],
  ['in the pause', facts('pausing', under('former', true)), 'pauseFormer', 'abort'],
  ['before any daemon has changed', facts('switching', under('former', true)), 'wait', 'return'],
  [
    "before the primary's daemon has changed",
    facts('switching', [runs('former', LEADS), runs('new'), runs('new')]),
    'wait',
    'return',
  ],
  ['when all daemons have changed', facts('switching', under('new', true)), 'resumeNew', 'return'],
  ['at its end', facts('adopted', under('new', false), { paused: false }), 'done', 'pauseNew'],
  ['in the pause of a rollback', facts('adopted', under('new', true)), 'wait', 'return'],
  ['before any daemon has returned', facts('returning', under('new', true)), 'stop', 'wait'],
  ['when all have returned', facts('returning', under('former', true)), 'stop', 'resumeFormer'],
  ['at the end of a rollback', facts('returned', under('former', false)), 'stop', 'done'],
])('continues or goes back after a kill %s', (_when, found, continues, goesBack) => {
  expect(outcome(nextOfAdoption(found, {}))).toBe(continues);
  expect(outcome(nextOfRollback(found, {}))).toBe(goesBack);
});

it('switches only when every former daemon reports the pause', () => {
  const next = (third: Report | null) =>
    outcome(
      nextOfAdoption(facts('pausing', [runs('former', LEADS), runs('former'), third]), {
        pausedFormer: true,
      }),
    );
  expect(next(runs('former'))).toBe('switch');
  expect(next(runs('former', { paused: false }))).toBe('wait');
  expect(next({ ...runs('former'), health: null })).toBe('abort');
  expect(next({ ...runs('former'), obstacle: 'its file has changed' })).toBe('abort');
  expect(next(null)).toBe('abort');
});

it.each([
  ['switching', 'former', 'new', nextOfAdoption, 'resumeNew'],
  ['returning', 'new', 'former', nextOfRollback, 'resumeFormer'],
] as const)(
  'lets nobody elect in %s while the primary may run without its new manager',
  (phase, from, to, step, resume) => {
    const next = (primary: Report | null, standby: Report | null = runs(to)) =>
      outcome(step(facts(phase, [primary, runs(to), standby]), { startedPrimary: true }));
    expect(next(null)).toBe('wait');
    expect(next(runs(from, LEADS))).toBe('wait');
    expect(next({ ...runs(to), health: null })).toBe('wait');
    expect(next(runs(to, { role: 'primary' }))).toBe('wait');
    expect(next(runs(to, { role: 'not running' }), null)).toBe('wait');
    expect(next(runs(to, { role: 'not running' }))).toBe(resume);
    expect(next(runs(to, LEADS), null)).toBe(resume);
  },
);

it('returns only under a pause that every running daemon has seen', () => {
  const reports = (paused: boolean) => [
    runs('new', { ...LEADS, paused }),
    runs('new', { paused }),
    null,
  ];
  expect(outcome(nextOfRollback(facts('adopted', reports(false), { paused: false }), {}))).toBe(
    'pauseNew',
  );
  expect(outcome(nextOfRollback(facts('adopted', reports(false)), {}))).toBe('wait');
  expect(outcome(nextOfRollback(facts('adopted', reports(true)), {}))).toBe('return');
});

it('starts a crashed primary before Patroni may elect with its outdated /sync', () => {
  const crashed = facts('returning', [
    runs('former', { role: 'not running' }),
    runs('former'),
    runs('former'),
  ]);
  expect(nextOfRollback(crashed, {})).toMatchObject({
    action: { do: 'startPrimary', primary: 'db1' },
  });
});

it('reports success only when the standbys stream, and names a machine that is off', () => {
  const [primary, standby] = [
    runs('new', { ...LEADS, paused: false }),
    runs('new', { paused: false }),
  ];
  expect(
    outcome(nextOfAdoption(facts('adopted', [primary, { ...standby, streams: false }]), {})),
  ).toBe('wait');
  expect(nextOfAdoption(facts('adopted', [primary, standby, null]), {})).toEqual({
    kind: 'done',
    why: expect.stringContaining('No answer came from db3'),
  });
});

it.each<[string, Partial<WithoutPhase>, boolean]>([
  ["Tenure's etcd has lost its quorum, and the former store has a leader", {}, true],
  ['the former store is paused', { paused: true, managesThisMember: true }, false],
  ['the former store has no leader', { hasLeader: false }, false],
  ["a read fails, and the leader in the shared keys may be Tenure's", { sharedKeys: true }, false],
  [
    'a read fails on a machine that may have missed the switch',
    { sharedKeys: true, managesThisMember: true },
    false,
  ],
  [
    'init was killed before it recorded anything',
    { sharedKeys: true, etcdAnswers: true, managesThisMember: true },
    true,
  ],
])('decides whether a machine goes back alone when %s', (_when, found, goesBack) => {
  const usual = {
    sharedKeys: false,
    etcdAnswers: false,
    managesThisMember: false,
    paused: false,
    hasLeader: true,
  };
  expect(formerIsInCharge({ ...usual, ...found })).toBe(goesBack);
});
