import { expect, it } from 'vitest';
import type { Facts, MachineFacts } from '../../src/machines/rotation/facts.ts';
import { nextStep } from '../../src/machines/rotation/next-step.ts';
import { planOf } from '../../src/machines/rotation/plan.ts';
import {
  type Authority,
  type Mode,
  positionOf,
  type Rotation,
} from '../../src/machines/rotation/record.ts';

const STATE = { id: 7, lockedOut: [] };
const SETTING = {
  layout: { caCert: 'ca.crt', passwords: 'passwords.yml' },
  roles: ['postgres'],
  superuser: 'postgres',
  now: 1,
};
const BEHIND = { id: 7, applied: null, waiting: null, obstacles: [] };

function at(
  passwords: Rotation['passwords'],
  phase: Authority['phase'],
  db3: Partial<MachineFacts> = {},
  more: Partial<Facts> = {},
): Facts {
  const authority = { phase, certificate: '', previous: [], holders: [] };
  const rotation = { id: 7, passwords, passwordsOnly: false, authority };
  const report = { ...BEHIND, applied: positionOf(rotation) };
  const machine = (name: string): MachineFacts => ({
    name,
    address: name,
    voter: true,
    prepared: true,
    report,
    etcd: 'current',
  });
  const machines = [machine('db1'), machine('db2'), { ...machine('db3'), ...db3 }];
  return {
    rotation,
    machines,
    obstacles: [],
    removedHolders: [],
    lateStandbys: [],
    loginFailure: null,
    ...more,
  };
}

it.each([
  ['all', 'prepare', 'done', { kind: 'create' }],
  ['all', 'accept', 'open', { kind: 'passwords', phase: 'use' }],
  ['all', 'use', 'open', { kind: 'passwords', phase: 'retire' }],
  ['all', 'retire', 'open', { kind: 'passwords', phase: 'done' }],
  ['finish', 'done', 'open', { kind: 'authority', phase: 'switch' }],
  ['finish', 'done', 'switch', { kind: 'authority', phase: 'retire' }],
  ['finish', 'done', 'retire', { kind: 'authority', phase: 'done' }],
] as const)(
  '%s continues from %s, %s once every running machine has followed',
  (mode, passwords, phase, action) => {
    // Planned anew, as after another procedure has replaced the record.
    const { state } = planOf(mode, at(passwords, phase), SETTING);
    const next = (db3 = {}, more = {}) => nextStep(mode, at(passwords, phase, db3, more), state);
    expect([next(), next({ report: 'off' })]).toMatchObject([{ action }, { action }]);
    for (const report of [BEHIND, { error: 'no answer' }])
      expect(next({ report }).kind).toBe('wait');
    for (const more of [{ loginFailure: 'refused' }, { obstacles: ['paused'] }])
      expect(next({}, more).kind).toBe('wait');
  },
);

it.each<[Mode, Facts, RegExp]>([
  ['all', at('accept', 'open', { etcd: 'outdated' }), /^act Restarting etcd on db3/],
  ['passwords', at('accept', 'open', { etcd: 'outdated' }), /^act Changing the passwords/],
  ['finish', at('done', 'open', { etcd: 'outdated' }), /^act Restarting etcd on db3/],
  ['finish', at('done', 'retire', { etcd: 'unanswered' }), /^wait .*etcd on db3/],
  ['finish', at('done', 'open', { report: 'off', prepared: false }), /^stop db3 is now off/],
  ['finish', at('done', 'open', {}, { removedHolders: ['db4'] }), /^stop db4 got the new CA/],
  ['finish', at('done', 'open', {}, { rotation: undefined }), /^stop etcd no longer has/],
])('decides case %#', (mode, facts, expected) => {
  const { kind, why } = nextStep(mode, facts, STATE);
  expect(`${kind} ${why}`).toMatch(expected);
});

it('keeps the CA that applications are getting, unless a removed machine has its key', () => {
  const idWith = (removedHolders: string[]) =>
    planOf('all', at('done', 'open', {}, { removedHolders }), SETTING).state.id;
  expect([idWith([]), idWith(['db4'])]).toEqual([7, 8]);
});

it('exceeds the ids of the machines after etcd has lost the record', () => {
  expect(planOf('all', at('done', 'done', {}, { rotation: undefined }), SETTING).state.id).toBe(8);
});

it.each<[Mode, Facts, string]>([
  ['finish', at('use', 'open'), 'continue it first with tenurectl rotate'],
  ['passwords', at('done', 'switch'), 'continue it first with tenurectl rotate --finish'],
  ['finish', at('done', 'done', {}, { rotation: undefined }), 'no new CA'],
  ['all', at('done', 'done', { report: { error: 'earlier release' } }), 'db3: earlier release'],
  ['all', at('done', 'done', { report: { ...BEHIND, obstacles: ['edited'] } }), 'db3: edited'],
  ['all', at('done', 'done', { report: 'off' }, { shortTtl: true }), 'raise ttl to 20'],
])('refuses case %#', (mode, facts, problem) => {
  expect(planOf(mode, facts, SETTING).problems).toEqual([expect.stringContaining(problem)]);
});
