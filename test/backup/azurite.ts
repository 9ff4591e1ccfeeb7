/** A container in Azurite, Microsoft's emulator of Azure Storage, served with TLS on the loopback address. */
import { createHmac } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { sendRequest } from '../../src/base/net/http.ts';
import { Authority } from '../support/lab/certificates.ts';
import { fixture } from '../support/lab/failures.ts';
import { type Lab, waitFor } from '../support/lab/index.ts';

/** Set by scripts/env/test.sh. */
export const AZURITE = process.env.TENURE_LAB_AZURITE;

export const ACCOUNT = 'labaccount';
export const KEY = Buffer.from('the shared key of the lab').toString('base64');

export interface Emulator {
  /** Every use of pgBackRest needs these options, or it would turn to Microsoft's servers. */
  readonly options: readonly string[];
  readonly caFile: string;
}

/** pgBackRest creates no container. The signature is that of the scheme Shared Key. */
async function createContainer(name: string, port: number, ca: Buffer): Promise<void> {
  const headers = { 'x-ms-date': new Date().toUTCString(), 'x-ms-version': '2021-06-08' };
  const signed = [
    `PUT${'\n'.repeat(11)}`,
    ...Object.entries(headers).map(([header, value]) => `${header}:${value}`),
    `/${ACCOUNT}/${ACCOUNT}/${name}`,
    'restype:container',
  ].join('\n');
  const signature = createHmac('sha256', Buffer.from(KEY, 'base64'))
    .update(signed)
    .digest('base64');
  const options = {
    ...{ protocol: 'https:', host: '127.0.0.1', port, ca, method: 'PUT' },
    path: `/${ACCOUNT}/${name}?restype=container`,
    headers: { ...headers, authorization: `SharedKey ${ACCOUNT}:${signature}` },
  };
  const status = await sendRequest({ options, timeoutMs: 30_000 }, async (one) => one.statusCode);
  if (status !== 201) throw new Error(`Azurite did not create the container: status ${status}`);
}

export async function startAzurite(lab: Lab, container: string): Promise<Emulator> {
  const port = await lab.port();
  const authority = new Authority(lab.path('tls'));
  const { certfile, keyfile } = authority.issue('azurite');
  const server = await lab.spawn(
    [
      ...[process.execPath, AZURITE ?? '', '--blobHost', '127.0.0.1', '--blobPort', String(port)],
      ...['--cert', certfile, '--key', keyfile, '--location', lab.path('azurite')],
      ...['--disableTelemetry', '--silent'],
    ],
    { name: 'azurite', cwd: lab.path('azurite'), env: { AZURITE_ACCOUNTS: `${ACCOUNT}:${KEY}` } },
  );
  await fixture(waitFor('Azurite', 60_000, () => server.tail().includes('successfully listens')));
  await createContainer(container, port, readFileSync(authority.file));
  const options = [
    // pgBackRest 2.45 matches only DNS names in a certificate.
    'repo1-azure-endpoint=localhost',
    'repo1-azure-uri-style=path',
    'repo1-azure-key-type=shared',
    `repo1-storage-port=${port}`,
  ];
  return { options, caFile: authority.file };
}
