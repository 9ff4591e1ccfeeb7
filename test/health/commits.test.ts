/** Settings of synchronous_commit with which a failover loses commits. */
import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import { type Changes, factsWith, setting } from '../ctl/doctor/facts.ts';

const QUORUM = { synchronousMode: 'quorum' } as const;
const subscribed = (value: string, name = 'o"1') => ({
  commitSettings: { value: { subscriptions: [{ name, database: 'shop', value }] } },
});
const defaulted = (role: string | null, database: string | null) => ({
  commitSettings: { value: { defaults: [{ role, database, value: 'local' }] } },
});
const server = (value: string, more = {}) => ({
  settings: { value: { synchronous_commit: setting(value, more) } },
});
const found = (changes: Changes) => examine(factsWith({ status: QUORUM, ...changes })).findings;

it.each<[command: string, Changes]>([
  [
    '-d shop -c \'ALTER SUBSCRIPTION "o""1" SET (synchronous_commit = on)\'',
    { both: subscribed('off') },
  ],
  ['-s synchronous_mode=quorum', { both: subscribed('on'), status: {} }],
  ['ALTER ROLE "a" RESET synchronous_commit', { both: defaulted('a', null) }],
  ['ALTER ROLE "a" IN DATABASE "d" RESET', { both: defaulted('a', 'd') }],
  ['ALTER DATABASE "d" RESET', { both: defaulted(null, 'd') }],
  ['ALTER ROLE ALL RESET', { both: defaulted(null, null) }],
  ['-p \'synchronous_commit="on"\'', { both: server('remote_write') }],
  ['-h 10.0.0.2', { n1: server('on'), n2: server('off', { alterSystem: true }) }],
])('gives one finding, with %s', (command, changes) => {
  expect(found(changes)).toMatchObject([
    { remedy: [{ command: expect.stringContaining(command) }] },
  ]);
});

it.each<[string, Changes]>([
  ['a subscription that waits', { both: subscribed('remote_apply') }],
  [
    "an import's subscription",
    { both: subscribed('on', 'tenure_import_0123456789ab'), status: {} },
  ],
  ['a role in an asynchronous cluster', { both: defaulted('a', null), status: {} }],
  ['parameters_replica', { n2: server('off', { byRole: true }) }],
  [
    'a member that is never promoted',
    { n2: server('off'), standby: { tags: { nofailover: true } } },
  ],
  ['a standby cluster', { both: subscribed('off'), primary: { role: 'standby_leader' } }],
])('finds nothing in %s', (_name, changes) => {
  expect(found(changes)).toEqual([]);
});
