/** Tries a certificate with this machine's own PostgreSQL and libpq, on an empty cluster in a temporary directory. */

import { randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { clock } from '../../../base/clock.ts';
import { temporaryFolder } from '../../../base/files.ts';
import { occupy } from '../../../machines/system/network.ts';
import type { CompanyCertificate } from '../../../machines/tls/company-certificate.ts';
import { run, runOrThrow } from '../../../postgres/exec/run.ts';
import { startServer, stopServer } from '../setup/container/private-server.ts';

const REQUEST = { clock, timeoutMs: 120_000, cwd: '/' };
const USER = 'trial';

/**
 * Logs in as a standby does: with SCRAM, and with the channel binding that libpq uses whenever it has TLS.
 * @param loopback this machine's loopback address
 * @throws Error PostgreSQL does not load the certificate, or the login fails
 */
export async function tryLogin(
  { pem, root }: Pick<CompanyCertificate, 'pem' | 'root'>,
  binDir: string,
  loopback: string,
): Promise<void> {
  await using folder = await temporaryFolder('tenure-certificate-');
  const written = async (name: string, text: string): Promise<string> => {
    await writeFile(join(folder.path, name), text, { mode: 0o600 });
    return join(folder.path, name);
  };
  const [dataDir, password] = [join(folder.path, 'data'), randomUUID()];
  const login = ['-U', USER, '--auth=scram-sha-256', '--pwfile', await written('pw', password)];
  const args = ['-D', dataDir, '--no-sync', '--no-locale', ...login];
  await runOrThrow({ ...REQUEST, file: join(binDir, 'initdb'), args });
  const [file, port] = [await written('server.pem', pem), await freePort(loopback)];
  const settings = {
    ...{ listen_addresses: loopback, port, unix_socket_directories: '' },
    ...{ ssl_cert_file: file, ssl_key_file: file },
    ...{ fsync: 'off', shared_buffers: '1MB', max_connections: '10' },
  };
  const env = {
    ...{ PGPASSWORD: password, PGCHANNELBINDING: 'require' },
    ...{ PGSSLMODE: 'verify-ca', PGSSLROOTCERT: await written('root.crt', String(root)) },
  };
  await startServer({ binDir, dataDir, settings, ssl: 'on' }, join(folder.path, 'log'));
  const { exitCode, stderr } = await run({
    ...REQUEST,
    file: join(binDir, 'psql'),
    args: ['-Xw', '-h', loopback, '-p', port, '-U', USER, '-d', 'postgres', '-c', ''],
    env,
  });
  await stopServer({ binDir, dataDir });
  if (exitCode !== 0) throw new Error(`libpq cannot log in with it: ${stderr.trim()}`);
}

async function freePort(host: string): Promise<string> {
  const server = await occupy(host, 0);
  if (typeof server === 'string') throw new Error(`no port is free on ${host} (${server})`);
  const { port } = server.address() as AddressInfo;
  await new Promise((closed) => server.close(closed));
  return String(port);
}
