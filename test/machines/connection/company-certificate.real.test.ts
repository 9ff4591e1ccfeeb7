/** A company's certificate with real clients: the trial of `certificate set`, and the settings that `connection` prints. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { tryLogin } from '../../../src/ctl/machines/certificate/trial-login.ts';
import { DRIVER_SETTINGS } from '../../../src/ctl/machines/connection/drivers.ts';
import type { Target } from '../../../src/ctl/machines/connection/target.ts';
import { ACCOUNTS, Authority, binDir, PostgresServer, withLab } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { CLIENTS, firstResult, HAS_DRIVERS, NEEDED } from './clients.ts';

it(
  'the trial logs in with an RSA signature, and gives the reason of libpq for Ed25519',
  { timeout: 120_000 },
  () =>
    withLab(async (lab) => {
      const trial = (key: string): Promise<void> => {
        const file = join(lab.path('company'), 'self.pem');
        const args = ['-newkey', key, '-noenc', '-subj', '/CN=db', '-keyout', file, '-out', file];
        execFileSync('openssl', ['req', '-x509', ...args], { stdio: 'pipe' });
        const pem = readFileSync(file, 'utf8');
        return tryLogin({ pem, root: new X509Certificate(pem) }, binDir(), '127.0.0.1');
      };
      await trial('rsa:2048');
      await expect(trial('ed25519')).rejects.toThrow(/libpq cannot log in.*could not find digest/s);
    }),
);

it(
  'the printed modules verify a certificate that names only addresses',
  needs(HAS_DRIVERS, NEEDED, { timeout: 120_000 }),
  () =>
    withLab(async (lab) => {
      const ca = new Authority(lab.path('company'), 'company');
      const serverFor = (address: string): Promise<PostgresServer> => {
        const { certfile, keyfile } = ca.issue(address, { names: [address] });
        const parameters = { ssl: 'on', ssl_cert_file: certfile, ssl_key_file: keyfile };
        return PostgresServer.start(lab, { name: address, parameters });
      };
      const answers = async ({ port }: PostgresServer): Promise<string[]> => {
        const hosts = ['127.0.0.1'];
        const target: Target = {
          ...{ hosts, fallback: [], single: '127.0.0.1', port, servers: { hosts, port } },
          ...{ direct: false, replicas: false, database: 'postgres', caFile: ca.file },
          user: ACCOUNTS.superuser.username,
        };
        const found: string[] = [];
        for (const name of [
          'node-postgres',
          'node-postgres 8.16',
          'postgres.js',
          'postgres.js 3',
        ] as const) {
          const text = DRIVER_SETTINGS[CLIENTS[name].driver].text(target);
          found.push((await firstResult(lab, name, text, 'SELECT 42', ACCOUNTS.superuser)).answer);
        }
        return found;
      };
      expect(await answers(await serverFor('127.0.0.1'))).toEqual(Array(4).fill('42'));
      expect(await answers(await serverFor('127.0.0.2'))).toEqual(
        Array(4).fill(expect.stringContaining('does not match')),
      );
    }),
);
