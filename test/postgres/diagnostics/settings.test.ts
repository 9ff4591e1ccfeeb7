/** From what two servers answer to the settings that a promotion would change. */
import { expect, it } from 'vitest';
import { Mask } from '../../../src/ctl/report/mask.ts';
import { describeDifference, settingDifferences } from '../../../src/health/setting-differences.ts';
import { reportedSettings, type SettingRows } from '../../../src/postgres/diagnostics/settings.ts';

const AUTO = '/data/postgresql.auto.conf';
const CONF = '/data/postgresql.conf';
const SECRET = 'correct horse';

interface Server extends Partial<SettingRows> {
  readonly asPrimary?: Record<string, string>;
  readonly unreported?: string[];
}

/** A server with one line in a file, which pg_settings shows too. */
function having(name: string, setting: string, sourceFile = CONF, more = {}): Server {
  const row = { name, type: 'string', context: 'user', source: 'configuration file', sourceFile };
  return {
    known: [{ ...row, setting, shown: setting, bootValue: '', ...more }],
    files: [{ name, setting, sourceFile }],
  };
}

/** The daemon's session has its own value. */
function masked(name: string, bootValue: string, inFile?: string): Server {
  const { known = [] } = having(name, 'own', CONF, { source: 'client', type: 'enum', bootValue });
  return { known, files: inFile ? [{ name, setting: inFile, sourceFile: AUTO }] : [] };
}

function member(name: string, { known = [], files = [], asPrimary = {}, unreported = [] }: Server) {
  const role = (parameters = {}) => ({ parameters, pgHba: null, pgIdent: null });
  const byRole = { primary: role(asPrimary), replica: role() };
  const value = reportedSettings({ known, files }, { byRole }, unreported);
  return {
    name,
    settings: { known: true, value } as const,
    unreportedSettings: unreported,
  };
}

function differences(primary: Server, standby: Server): string[] {
  return settingDifferences(member('n1', primary), member('n2', standby)).map((one) =>
    describeDifference(one, 'n1', 'n2'),
  );
}

const custom = (setting: string): Server => ({
  files: [{ name: 'app.signing', setting, sourceFile: AUTO }],
});

it.each<[string, Server, Server, string]>([
  [
    'any setting of the primary',
    having('log_statement', 'ddl', AUTO),
    {},
    "log_statement is at its default on n2 and 'ddl' on n1",
  ],
  [
    'any setting of the standby',
    {},
    having('log_statement', 'all'),
    "log_statement is 'all' on n2 and at its default on n1",
  ],
  [
    "one that the daemon's session overrides",
    masked('default_transaction_isolation', 'read committed', 'SERIALIZABLE'),
    masked('default_transaction_isolation', 'read committed'),
    "default_transaction_isolation is at its default on n2 and 'serializable' on n1",
  ],
  ["an application's own", custom(SECRET), {}, 'app.signing is set on n1, but not on n2'],
  [
    'another secret',
    custom(SECRET),
    custom('battery'),
    'app.signing has another value on n2 than on n1',
  ],
  [
    'a command from ALTER SYSTEM',
    having('archive_command', `send ${SECRET}`, AUTO),
    having('archive_command', 'send'),
    'archive_command has another value on n2 than on n1',
  ],
  [
    'a file that only the primary names',
    having('ssl_ca_file', '/ca.pem'),
    {},
    'ssl_ca_file is set on n1, but not on n2',
  ],
  [
    "one in only the primary's parameters_primary",
    { ...having('work_mem', '9MB'), asPrimary: { work_mem: '9MB' } },
    having('work_mem', '4MB'),
    "work_mem is '4MB' on n2 and '9MB' on n1",
  ],
  [
    'ALTER SYSTEM on top of parameters_primary',
    { ...having('work_mem', '1GB', AUTO), asPrimary: { work_mem: '9MB' } },
    { ...having('work_mem', '4MB'), asPrimary: { work_mem: '9MB' } },
    'work_mem is set by role, and n2 would not have the value of n1 as the primary',
  ],
])('names %s', (_what, primary, standby, text) => {
  expect(differences(primary, standby)).toEqual([text]);
});

it.each<[string, Server, Server]>([
  ['an equal secret', custom(SECRET), custom(SECRET)],
  ['a default that is spelt out', masked('jit', 'on', 'true'), masked('jit', 'on')],
  ["each machine's paths", having('ssl_cert_file', '/n1.pem'), having('ssl_cert_file', '/n2.pem')],
  ['a setting for standbys', {}, having('primary_conninfo', `password=${SECRET}`, AUTO)],
  [
    'a setting that each member has as the primary',
    { ...having('app.mode', 'rw'), asPrimary: { 'app.mode': 'rw' } },
    { asPrimary: { 'app.mode': 'rw' } },
  ],
  [
    'a value for a full disk',
    having('autovacuum', 'on'),
    { ...having('autovacuum', 'off'), unreported: ['autovacuum'] },
  ],
])('does not name %s', (_what, primary, standby) => {
  expect(differences(primary, standby)).toEqual([]);
});

it.each([
  custom(SECRET),
  having('archive_command', `send ${SECRET}`),
  having('ssl_passphrase_command', `echo ${SECRET}`),
  { ...having('pgsodium.getkey', SECRET), asPrimary: { 'pgsodium.getkey': SECRET } },
])('sends no secret, and a report has not even its hash: %#', (server) => {
  const reported = member('n1', server);
  const [{ credentialHash = '' } = {}] = Object.values(reported.settings.value);
  expect(credentialHash).toMatch(/^[\da-f]{12}$/);
  expect(JSON.stringify(reported)).not.toContain(SECRET);
  expect(JSON.stringify(new Mask(false).tree(reported))).not.toContain(credentialHash);
});

it('does not compare the mark of a standby that takes no reads', () => {
  const files = [{ name: 'tenure.noloadbalance', setting: 'on', sourceFile: CONF }];
  expect(differences({}, { files })).toEqual([]);
});
