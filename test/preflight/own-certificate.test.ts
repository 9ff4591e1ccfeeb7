/** What `--validate-config` says of certificates that Patroni's members never looked at (C-3.8). */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { loadConfig, readTls } from '../../src/config/index.ts';
import { ownCertificateWarnings } from '../../src/preflight/own-certificate.ts';
import { file, MINIMAL } from '../config/files.ts';
import { Authority, type Certificate } from '../support/lab/certificates.ts';

let folder: string;
let ours: Authority;
let right: Certificate;
let other: Certificate;

beforeAll(() => {
  folder = mkdtempSync(join(tmpdir(), 'tenure-own-'));
  ours = new Authority(folder);
  right = ours.issue('right');
  other = ours.issue('other', { names: ['db1.example.com'] });
});
afterAll(() => rmSync(folder, { recursive: true }));

/** @param more of the section `restapi`, and what follows it */
function path({ certfile, keyfile }: Certificate, more = ''): string {
  const files = `restapi:\n  certfile: ${certfile}\n  keyfile: ${keyfile}\n${more}`;
  return file(MINIMAL.replace(/^restapi:\n/m, files));
}

function warnings(
  certificate: Certificate,
  more = '',
  insecure = false,
): Promise<readonly string[]> {
  const { config } = loadConfig(path(certificate, more), {});
  const ctl = { ...config.ctl, insecure };
  return ownCertificateWarnings(config, readTls({ ...config, ctl }));
}

it('a certificate that members believe is not worth a word', async () => {
  const trusted = `  cafile: ${ours.file}\n`;
  expect(await warnings(right, trusted)).toEqual([]);
  expect(await warnings(right, `${trusted}  verify_client: optional\n`)).toEqual([]);
  const { config } = loadConfig(file(MINIMAL), {});
  expect(await ownCertificateWarnings(config, readTls(config))).toEqual([]);
});

it('one of an authority that is not named is, unless nobody looks', async () => {
  expect(await warnings(right)).toEqual([
    expect.stringMatching(/not signed by an authority of ctl\.cacert \(not set\)/),
  ]);
  expect(await warnings(right, '', true)).toEqual([]);
});

it('one for another address is named by --validate-config', () => {
  const agent = join(import.meta.dirname, '../../src/agent.ts');
  const words = [agent, '--validate-config', '-i', path(other, `  cafile: ${ours.file}\n`)];
  const { status, stderr } = spawnSync(process.execPath, words, { encoding: 'utf8' });
  expect(status).toBe(0);
  expect(stderr).toMatch(/cannot connect to this REST API.*127\.0\.0\.1 is not in the cert's list/);
}, 60_000);
