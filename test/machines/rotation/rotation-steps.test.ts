import { expect, it } from 'vitest';
import type { Facts, MachineFacts } from '../../../src/ctl/machines/rotate/facts.ts';
import { nextStep } from '../../../src/ctl/machines/rotate/next-step.ts';
import { planOf } from '../../../src/ctl/machines/rotate/plan.ts';
import {
  type Authority,
  type Mode,
  positionOf,
  type Rotation,
} from '../../../src/machines/rotation/record.ts';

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
  ['all', 'retire', 'open', { kind: 'check-logins' }],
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

it('begins another rotation before --finish, and says what becomes of the new CA', () => {
  const { state, lines } = planOf('all', at('done', 'open'), SETTING);
  expect(nextStep('all', at('done', 'open'), state)).toMatchObject({
    action: { kind: 'begin', id: 8 },
  });
  expect(lines).toContainEqual(expect.stringContaining('Discards the new CA'));
});

it('does not claim a replacement in a second --finish', () => {
  const facts = at('done', 'done');
  const { why } = nextStep('finish', facts, planOf('finish', facts, SETTING).state);
  expect(why).toContain('this one replaced nothing');
});

const CLEAN = { failures: [], warnings: [], exceptions: [] };

it('ends the rotation of the passwords after the logins', () => {
  expect(nextStep('all', at('retire', 'open', {}, { logins: CLEAN }), STATE)).toMatchObject({
    action: { kind: 'passwords', phase: 'done' },
  });
});

it.each<[Partial<Facts>, RegExp]>([
  [{}, /^act Trying the previous and the new passwords/],
  [{ logins: CLEAN }, /^done the passwords are replaced$/],
  [{ logins: CLEAN, continued: true }, /^done .* by those of the interrupted run$/],
  [
    { logins: { ...CLEAN, exceptions: ['db3'] } },
    /^done .*, except on db3. Tenure replaces them there/,
  ],
  [{ logins: { ...CLEAN, failures: ['db3 accepts it'] } }, /^stop .* but db3 accepts it/],
])('reports only what the logins have shown, in case %#', (more, expected) => {
  const { kind, why } = nextStep('passwords', at('done', 'open', {}, more), STATE);
  expect(`${kind} ${why}`).toMatch(expected);
});

it.each<[Facts, RegExp]>([
  [at('done', 'done', {}, { stoppedServers: ['db3'] }), /does not run on db3.*with a clone/],
  [at('done', 'done', { report: 'off', prepared: false }), /db3 .* cannot return/],
  [at('done', 'open', { report: 'off', prepared: false }), /db3 is off. It catches up/],
])('says when a machine gets the new passwords, in case %#', (facts, expected) => {
  const lines = planOf('passwords', facts, SETTING).lines.filter((one) => one.includes('db3'));
  expect(lines).toEqual([expect.stringMatching(expected)]);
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
