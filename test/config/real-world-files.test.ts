/** Files as people have them: taken as they are, with a warning for what is really not there, and no other. */
import { join } from 'node:path';
import { expect, it, test } from 'vitest';
import {
  ConfigError,
  effectiveSettings,
  initialDynamicConfiguration,
  loadConfig,
  peerCredentials,
  restAccess,
  secretsOf,
} from '../../src/config/index.ts';
import { file, MINIMAL } from './files.ts';

const FIELD = join(import.meta.dirname, 'fixtures/field');

it.each([
  ['defaults.yml', []],
  ['distribution.yml', []],
  ['large.yml', []],
  ['operator.yml', []],
  ['playbook.yml', ['log.loggers']],
  ['tutorial.yml', ['bootstrap.users']],
] as const)('%s', (name, missing) => {
  const { config, warnings } = loadConfig(join(FIELD, name), { HOME: '/home/somebody' });
  expect(warnings.map((line) => line.split(' ')[0])).toEqual(missing);
  // What is in /config once this member has made the cluster.
  const stored = initialDynamicConfiguration(config);
  const effective = effectiveSettings(config, stored, { allMembersRunTenure: true });
  expect(effective.warnings).toEqual([]);
});

test('create_replica_method, the former name, decides how a replica is made', () => {
  const { config } = loadConfig(join(FIELD, 'distribution.yml'), {});
  const { server } = effectiveSettings(config, {}, { allMembersRunTenure: true });
  expect(server.replicaCreation?.replicaMethods).toMatchObject([
    { name: 'pg_clonecluster', command: '/usr/share/patroni/pg_clonecluster_patroni' },
  ]);
  const stored = { postgresql: { create_replica_method: ['own'], own: { command: '/bin/own' } } };
  const defaults = loadConfig(join(FIELD, 'defaults.yml'), {});
  const shared = effectiveSettings(defaults.config, stored, { allMembersRunTenure: true });
  expect(shared.warnings).toEqual([]);
  expect(shared.server.replicaCreation?.replicaMethods).toMatchObject([{ command: '/bin/own' }]);
});

test('auth, the former name, closes the REST API', () => {
  const read = (rest: string, ctl = '{}') => {
    const text = MINIMAL.replace(/^restapi:$/m, `restapi:\n  ${rest}`);
    return loadConfig(file(`${text}ctl: ${ctl}\n`), {});
  };
  const { config, warnings } = read('auth: "admin:one:two"', '{auth: "other:three"}');
  expect(warnings).toEqual([]);
  expect(restAccess(config).credentials).toEqual({ username: 'admin', password: 'one:two' });
  expect(peerCredentials(config)).toEqual({ username: 'other', password: 'three' });
  expect(secretsOf(config)).toEqual(expect.arrayContaining(['one:two', 'three']));
  const both = read('auth: a:b\n  authentication: {username: c, password: d}');
  expect(restAccess(both.config).credentials).toEqual({ username: 'c', password: 'd' });
  expect(restAccess(read("auth: ''").config).hasDefaultLogin).toBe(true);
  expect(() => read('auth: admin')).toThrow(ConfigError);
});

it.each([
  ['auto', 'automatic'],
  ['Require', 'required'],
  ['disabled', 'off'],
  ['off', 'off'],
])('watchdog.mode %s is %s, as in Patroni', (mode, read) => {
  const { config } = loadConfig(file(`${MINIMAL}watchdog: {mode: ${mode}}\n`), {});
  expect(config.watchdog.mode).toBe(read);
});
