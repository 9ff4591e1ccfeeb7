import { expect, test } from 'vitest';
import { loadConfig, postgresOptions } from '../../../src/config/index.ts';
import { toolArguments } from '../../../src/postgres/exec/tool-options.ts';
import {
  lacksInitdbLogin,
  withInitdbDefaults,
} from '../../../src/postgres/provision/initdb-defaults.ts';
import { file, MINIMAL } from '../../config/files.ts';

const SUPERUSER = '    superuser: {password: top-secret}\n';
const NO_RULES = { pgHba: null, parameters: {} };
const [CHECKSUMS, PEER, SCRAM] = [
  '--data-checksums',
  '--auth-local=peer',
  '--auth-host=scram-sha-256',
];

function read(initdb: string, more = SUPERUSER) {
  const text = `${MINIMAL}${more}bootstrap: {initdb: ${initdb}}\n`;
  const options = postgresOptions(loadConfig(file(text), {}).config);
  return { options, given: toolArguments('bootstrap.initdb', options.initdb, new Set()) };
}

test.each<[string, object, object, string[]]>([
  ['[]', {}, {}, [CHECKSUMS, PEER, SCRAM]],
  ['[]', {}, { systemUser: 'dba' }, [CHECKSUMS, '--auth-local=scram-sha-256', SCRAM]],
  ['[]', { parameters: { password_encryption: 'md5' } }, {}, [CHECKSUMS, PEER, '--auth-host=md5']],
  ['[data-checksums]', { pgHba: ['local all all trust'] }, {}, [CHECKSUMS]],
  ['[{auth: trust}]', {}, {}, ['--auth=trust', CHECKSUMS]],
  ['[{auth-host: md5}]', {}, {}, ['--auth-host=md5', CHECKSUMS, PEER]],
  ['[no-data-checksums]', {}, {}, [PEER, SCRAM]],
  ['{data-checksums: false}', {}, {}, [PEER, SCRAM]],
  ['{data-checksums: false}', {}, { version: 18 }, ['--no-data-checksums', PEER, SCRAM]],
])('initdb: %s with %j on %j', (initdb, settings, machine, expected) => {
  const { given, options } = read(initdb);
  const usual = { version: 15, systemUser: 'postgres', ...machine };
  expect(withInitdbDefaults(given, options, { ...NO_RULES, ...settings }, usual)).toEqual(expected);
});

test.each([
  ['[]', '', true],
  ['[]', SUPERUSER, false],
  ['[]', '  use_unix_socket: true\n', false],
  ['[{auth-host: trust}]', '', false],
])('whether the daemon would lack a login after initdb: %s with %j', (initdb, more, lacks) => {
  const { given, options } = read(initdb, more);
  expect(lacksInitdbLogin(given, options, NO_RULES)).toBe(lacks);
});
