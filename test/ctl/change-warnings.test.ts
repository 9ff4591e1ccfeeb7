/** `edit-config` warns of a change that another option would have made effective. */
import { expect, it } from 'vitest';
import { dynamicWarnings } from '../../src/config/dynamic-validation.ts';
import { withParameterHint } from '../../src/ctl/config/change-warnings.ts';
import { Scene } from './scene.ts';

const TLS = 'hostssl all all all scram-sha-256';
const BOB = 'host all bob all reject';
const DEFAULTS = [
  'local all all peer',
  'local replication replicator scram-sha-256',
  'hostssl replication replicator all scram-sha-256',
  TLS,
];

async function warningsOf(pg_hba: string[], option: string, value: string): Promise<string[]> {
  const scene = await Scene.of();
  await scene.change('config', { postgresql: { pg_hba } });
  const said = await scene.said('edit-config', '--force', option, `postgresql.pg_hba=${value}`);
  expect(said).toContain('Configuration changed');
  return scene.person.warnings;
}

it.each([
  [BOB, DEFAULTS, `for all TLS clients by the earlier rule "${TLS}"`],
  [BOB, [BOB, ...DEFAULTS], TLS],
  [BOB, ['host all all 0.0.0.0/0 md5'], 'shadowed by'],
  ['host all,replication bob all reject', DEFAULTS, TLS],
  ['hostssl shop app 10.1.0.0/16 scram-sha-256 clientcert=verify-full', DEFAULTS, TLS],
  ['local all app md5', DEFAULTS, 'local all all peer'],
])('warns that an appended "%s" is shadowed', async (rule, rules, text) => {
  expect(await warningsOf(rules, '--append', rule)).toEqual([
    expect.stringMatching(`${text}.*--add`),
  ]);
});

it.each<[string, string, string[]]>([
  ['--set', JSON.stringify(DEFAULTS), []],
  ['--add', BOB, ['host all bob all md5', ...DEFAULTS]],
  ['--append', 'host all all all reject', DEFAULTS],
  ['--append', 'host all app all scram-sha-256', DEFAULTS],
  ['--append', 'hostssl replication barman all md5', [...DEFAULTS, BOB]],
  ['--append', BOB, ['host all bob 10.1.0.7/32 md5']],
])('does not warn of %s %s', async (option, value, rules) => {
  expect(await warningsOf(rules, option, value)).toEqual([]);
});

it.each([
  [{ max_connections: 150 }, true],
  [{ postgresql: { max_connections: 150 } }, true],
  [{ tenure: { bogus: 1 } }, false],
])('suggests -p for %j: %s', (after, hinted) => {
  const warnings = dynamicWarnings({}, after).map(withParameterHint);
  expect(warnings.map((line) => line.includes('takes -p'))).toEqual([hinted]);
});

it('says where tags belong', () => {
  expect(dynamicWarnings({}, { tags: { nofailover: true } }).map(withParameterHint)).toEqual([
    expect.stringMatching(/no effect; tags belong in each member's own file$/),
  ]);
});

it.each<[string[], string | null]>([
  [['postgresql.parameters.recovery_min_apply_delay=1h'], 'delays every standby'],
  [['postgresql.recovery_conf.recovery_min_apply_delay=500'], 'delays every standby'],
  [['postgresql.parameters.recovery_min_apply_delay=0s'], null],
  [['pause=true'], 'turns off automatic failover'],
  [['maximum_lag_on_failover=0', 'synchronous_mode=off'], 'no automatic failover'],
  [['maximum_lag_on_failover=0', 'synchronous_mode=quorum'], null],
])('warns once if %j hinders a failover', async (pairs, text) => {
  const scene = await Scene.of();
  await scene.run('edit-config', '--force', ...pairs.flatMap((pair) => ['-s', pair]));
  expect(await scene.said('edit-config', '--force', '-p', 'work_mem=9MB')).toContain('changed');
  expect(scene.person.warnings).toEqual(text === null ? [] : [expect.stringContaining(text)]);
});
