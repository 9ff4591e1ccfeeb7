/** `tenure.backup` in the dynamic configuration. */
import { readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { readCatalog } from '../../src/backup/catalog.ts';
import { PgBackRest } from '../../src/backup/pgbackrest.ts';
import { restoredDynamic } from '../../src/backup/source-settings.ts';
import type { Task } from '../../src/backup/task.ts';
import {
  backupOverrides,
  keepBackupSection,
  withClusterBackup,
} from '../../src/config/cluster-backup.ts';
import { dynamicFaults, effectiveSettings, loadConfig } from '../../src/config/index.ts';
import { Policy } from '../../src/daemon/policy.ts';
import { examine } from '../../src/health/examine.ts';
import { file, folder, MINIMAL } from '../config/files.ts';
import { factsWith, known } from '../ctl/doctor/facts.ts';

const load = (tenure: object = {}, text = MINIMAL) =>
  loadConfig(file(`${text}tenure: ${JSON.stringify(tenure)}\n`), {}).config;
const shared = (backup: unknown) => ({ tenure: { backup } });
const S3 = shared({ repository: 's3://bucket/pg', retention: 4, schedule: { full: '1d' } });

it("turns a bucket's URL into options, and lets the local file override single keys", () => {
  const local = load({ backup: { retention: 9, schedule: { verify: 0 } } });
  expect(withClusterBackup(local, S3).tenure.backup).toMatchObject({
    repository: '/pg',
    options: { 'repo1-type': 's3', 'repo1-s3-bucket': 'bucket' },
    retention: 9,
    schedule: { full: 86_400_000, verify: 0 },
  });
  expect(backupOverrides(local, S3)).toEqual(['tenure.backup.retention']);
});

it('takes nothing from /config for another repository', () => {
  const local = load({ backup: { repository: '/mnt/backups' } });
  expect(withClusterBackup(local, S3).tenure.backup).toEqual(local.tenure.backup);
  expect(backupOverrides(local, S3)).toEqual(['tenure.backup']);
});

it('warns of a local section that no repository completes', () => {
  const cluster = { allMembersRunTenure: true };
  const { server, warnings } = effectiveSettings(load({ backup: { port: 1 } }), {}, cluster);
  expect(server.archiveDefaults).toBeUndefined();
  expect(warnings.join()).toContain('backups are off');
});

it('moves the default port with the REST port', () => {
  const local = load({}, MINIMAL.replace('8008', '9108'));
  expect(withClusterBackup(local, S3).tenure.backup?.port).toBe(9532);
});

it('archives and builds replicas from the cached /config while etcd is down', async () => {
  const dynamic = shared({ repository: '/backups', create_replicas: true });
  const dataDir = dirname(file(JSON.stringify(dynamic), 'patroni.dynamic.json'));
  const policy = new Policy(load({}, MINIMAL.replace('/srv/n1/data', dataDir)), () => undefined);
  await policy.loadCache();
  expect(policy.server.archiveDefaults?.archive_mode).toBe('on');
  expect(policy.settings.clonesFromRepository).toBe(true);
  expect(policy.config.tenure.backup?.repository).toBe('/backups');
});

it('keeps the previous section in place of an invalid one, but not of a removed one', () => {
  expect(keepBackupSection(S3, shared({ repository: 'relative' }), [])).toEqual(S3);
  expect(keepBackupSection(S3, {}, [])).toEqual({});
});

it("gives a restored cluster no part of its source's section", () => {
  const source = shared({ repository: '/backups', stanza: 'shop' });
  expect(restoredDynamic(source, S3).dynamic).toEqual(S3);
  const { dynamic, leftOut } = restoredDynamic(source, {});
  expect([dynamic, leftOut]).toEqual([{}, {}]);
});

it.each([
  { options: { 'repo1-s3-key': 'hunter2' } },
  { options: { REPO1_CIPHER_PASS: 'hunter2' } },
  { options: ['repo1-s3-key-secret=hunter2'] },
  { option_files: { 'repo1-cipher-pass': 'hunter2' } },
  { 'repo1-s3-key-secret': 'hunter2' },
  { repository: 's3://key:hunter2@bucket/pg' },
])('refuses the secret in %j without repeating it', (section) => {
  const faults = dynamicFaults({}, shared({ repository: '/backups', ...section }), []);
  expect(faults.join()).toMatch(/^(?!.*hunter2).*tenurectl secret set repo1-/);
});

it('applies the files in secrets_dir that are named like options', async () => {
  const secrets = folder();
  const files = {
    'repo1-cipher-pass': 'words',
    'repo1-s3-key': 'overridden',
    'repo1-storage-ca-file': 'BEGIN\nEND\n',
    webhook: 'overridden',
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(secrets, name), text);
  const backup = { option_files: { 'repo1-s3-key': file('own') } };
  const config = withClusterBackup(load({ secrets_dir: secrets, backup }), S3);
  const text = readFileSync((await PgBackRest.open(config, folder())).file, 'utf8');
  expect(text.split('\n')).toEqual(
    expect.arrayContaining([
      'repo1-cipher-type=aes-256-cbc',
      'repo1-cipher-pass=words',
      'repo1-s3-key=own',
      `repo1-storage-ca-file=${secrets}/repo1-storage-ca-file`,
    ]),
  );
  expect(text).not.toContain('overridden');
});

it.each([
  [{ enabled: true, problem: known('pgbackrest is not installed') }, 'is not installed'],
  [{ enabled: true, problem: known(null) }, 'archive_mode is off'],
  [{ enabled: false, problem: known(null) }, 'it has no tenure.backup'],
])('names in doctor a standby with %j', (backup, text) => {
  const archive = known({
    mode: 'off',
    hasCommand: false,
    archived: [],
    needed: [],
    pending: 0,
    failed: 0,
  });
  const facts = factsWith({
    n1: { backup: { enabled: true, problem: known(null) } },
    n2: { backup, archive },
  });
  const found = examine(facts).findings.filter(({ id }) => id === 'backup.member-cannot-archive');
  expect(found).toMatchObject([{ member: 'n2', problem: expect.stringContaining(text) }]);
});

it('names the passphrase when pgBackRest quotes bytes that it could not decrypt', async () => {
  const message = 'FormatError: key/value found outside of section at line 1: Salted__\u0001';
  const output = `[{"status":{"code":99,"message":"${message}"},"db":[],"backup":[]}]`;
  const tool = { run: async () => output, mask: String } as unknown as PgBackRest;
  await expect(readCatalog({} as Task, tool)).rejects.toThrow(
    'at line 1; repo1-cipher-pass may be',
  );
});
