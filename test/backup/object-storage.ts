/** An encrypted repository in S3, served by rclone with TLS on the loopback address. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Authority } from '../support/lab/certificates.ts';
import { fixture } from '../support/lab/failures.ts';
import { type Lab, waitFor } from '../support/lab/index.ts';

/** Set by scripts/env/test.sh. Without it, the repository is a directory. */
export const RCLONE = process.env.TENURE_LAB_RCLONE;

export const SECRETS = {
  's3-key': 'lab-access-key',
  's3-secret': 'lab-secret-key',
  'backup-passphrase': 'passphrase of the repository',
};

export interface Repository {
  /** For `tenure.backup`. */
  readonly section: Readonly<Record<string, unknown>>;
  /** Where its files are. */
  readonly folder: string;
}

export async function startRepository(lab: Lab, secrets: string): Promise<Repository> {
  for (const [name, text] of Object.entries(SECRETS)) writeFileSync(join(secrets, name), text);
  const folder = lab.path('storage', 'example-backups', 'postgres');
  const cipher = { 'repo1-cipher-type': 'aes-256-cbc' };
  const passphrase = { 'repo1-cipher-pass': join(secrets, 'backup-passphrase') };
  if (!RCLONE) {
    const options = { ...cipher, 'repo1-type': 'posix' };
    return { folder, section: { repository: folder, options, option_files: passphrase } };
  }
  const port = await lab.port();
  const authority = new Authority(lab.path('tls'));
  const { certfile, keyfile } = authority.issue('s3');
  const server = await lab.spawn(
    [
      ...[RCLONE, 'serve', 's3', lab.path('storage'), `--addr=127.0.0.1:${port}`, '--config='],
      ...[`--cert=${certfile}`, `--key=${keyfile}`],
      `--auth-key=${SECRETS['s3-key']},${SECRETS['s3-secret']}`,
    ],
    { name: 'rclone', cwd: lab.path('tls') },
  );
  await fixture(
    waitFor('rclone', 60_000, async () => server.tail().includes('Starting s3 server')),
  );
  const options = {
    ...cipher,
    'repo1-type': 's3',
    'repo1-s3-bucket': 'example-backups',
    'repo1-s3-region': 'eu-west-1',
    // pgBackRest 2.45 matches only DNS names in a certificate.
    'repo1-s3-endpoint': 'localhost',
    'repo1-s3-uri-style': 'path',
    'repo1-storage-port': port,
    'repo1-storage-ca-file': authority.file,
  };
  const option_files = {
    ...passphrase,
    'repo1-s3-key': join(secrets, 's3-key'),
    'repo1-s3-key-secret': join(secrets, 's3-secret'),
  };
  return { folder, section: { repository: '/postgres', options, option_files } };
}
