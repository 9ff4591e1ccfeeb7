/** The lab's S3 server, as the options and the secrets file of `init`. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { SECRETS, startRepository } from '../backup/object-storage.ts';
import { type Lab, waitFor } from '../support/lab/index.ts';
import type { TestMachine } from './site.ts';

export const BUCKET = 's3://example-backups/postgres';
export const NO_SCHEDULE = ['-s', 'tenure.backup.schedule={full: 0, incremental: 0, verify: 0}'];

export async function startStorage(lab: Lab) {
  const { folder, section } = await startRepository(lab, lab.path('keys'));
  const all = section.options as Record<string, string>;
  const secretsFile = join(lab.path('keys'), 'secrets');
  writeFileSync(
    secretsFile,
    `repo1-s3-key=${SECRETS['s3-key']}
repo1-s3-key-secret=${SECRETS['s3-secret']}
repo1-cipher-pass=${SECRETS['backup-passphrase']}
repo1-storage-ca-file=${all['repo1-storage-ca-file']}
`,
  );
  const options = ['s3-endpoint', 's3-region', 's3-uri-style', 'storage-port'].map(
    (name) => `repo1-${name}=${all[`repo1-${name}`]}`,
  );
  const flags = [
    '--secrets-file',
    secretsFile,
    ...options.flatMap((one) => ['--backup-option', one]),
  ];
  return { folder, secretsFile, options, flags };
}

export async function archiveAll(primary: TestMachine): Promise<void> {
  await primary.values("SELECT pg_create_restore_point('test')");
  const [file] = await primary.values('SELECT pg_walfile_name(pg_switch_wal())');
  const sql = `SELECT last_archived_wal >= '${file}' FROM pg_stat_archiver`;
  await waitFor(`${file} in the archive`, 90_000, async () => (await primary.values(sql))[0], 250);
}
