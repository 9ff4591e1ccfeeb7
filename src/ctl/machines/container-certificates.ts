/** The CA and the certificates of sidecars, the Compose file and the chart. Their scripts call these hidden commands. */
import { mkdir, readFile } from 'node:fs/promises';
import { isIP } from 'node:net';
import { join } from 'node:path';
import { invalid } from '../../base/errors.ts';
import { exists, writeAtomically } from '../../base/files.ts';
import { parseAddress } from '../../config/schema/address.ts';
import {
  CA_SECONDS,
  createAuthority,
  ensureRequest,
  issue,
} from '../../machines/tls/certificates.ts';

/** X.509 allows no longer common name. */
const LONGEST_NAME = 64;
const REST_PORT = 8008;

const authorityIn = (folder: string) => ({
  caCert: join(folder, 'ca.crt'),
  caKey: join(folder, 'ca.key'),
});

/** Keeps an existing CA. */
export async function createContainerAuthority(folder: string): Promise<void> {
  const files = { ...authorityIn(folder), lib: folder };
  if (!(await exists(files.caCert))) await createAuthority(files, 'containers');
}

/**
 * Writes `tls.key`, `tls.crt` and `ca.crt` into `folder`. Nothing renews the certificate while its container runs, so it
 * lasts as long as a CA. An existing key is kept, because a running etcd reads both files for each connection.
 * @param address a further name or IP address of the container, with or without a port
 */
export async function issueContainerCertificate(
  authority: string,
  folder: string,
  name: string,
  address: string = name,
): Promise<void> {
  const host = (isIP(address) === 0 && parseAddress(address, REST_PORT)?.host) || address;
  const names = [...new Set(isIP(host) === 0 ? [name, host] : [name])];
  // The names go into a configuration file of OpenSSL.
  for (const one of names)
    if (!/^[\w.-]+$/.test(one)) throw invalid('the host name', one, 'letters, digits and . - _');

  await mkdir(folder, { recursive: true });
  const files = { ...authorityIn(authority), lib: folder };
  const subject = {
    name: name.slice(0, LONGEST_NAME),
    address: isIP(host) === 0 ? '127.0.0.1' : host,
    witness: false,
    request: await ensureRequest({
      key: join(folder, 'tls.key'),
      request: join(folder, 'tls.csr'),
    }),
  };
  const otherNames = names.filter((one) => one !== subject.name);
  await writeAtomically(join(folder, 'ca.crt'), await readFile(files.caCert, 'utf8'), 0o644);
  const certificate = await issue(files, subject, CA_SECONDS, otherNames);
  await writeAtomically(join(folder, 'tls.crt'), certificate, 0o644);
}
