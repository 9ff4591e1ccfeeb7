import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { certificateDates } from '../../../src/base/net/certificates.ts';
import { consequences, describe as described } from '../../../src/ctl/machines/certificate/plan.ts';
import { targetOf } from '../../../src/ctl/machines/connection/target.ts';
import { planCertificate } from '../../../src/ctl/machines/setup/former-certificate.ts';
import { checkDates } from '../../../src/health/checks/machine-certificates.ts';
import type { Facts } from '../../../src/health/facts.ts';
import type { Snapshot } from '../../../src/machines/cluster.ts';
import { DEFAULT_PORTS, layoutOf } from '../../../src/machines/layout.ts';
import { readLocalSecrets } from '../../../src/machines/secrets/files.ts';
import type { Machine } from '../../../src/machines/settings.ts';
import {
  companyCertificate,
  storedCertificate,
} from '../../../src/machines/tls/company-certificate.ts';
import type { Terminal } from '../../../src/procedures/terminal.ts';
import { Authority, type Certificate } from '../../support/lab/index.ts';

const folder = mkdtempSync(join(tmpdir(), 'company-certificate-'));
afterAll(() => rmSync(folder, { recursive: true }));

const text = (path: string): string => readFileSync(path, 'utf8');
const [ca, otherCa] = [new Authority(folder, 'company'), new Authority(folder, 'other')];
const filesOf = ({ certfile, keyfile }: Certificate, root = ca) => ({
  chain: text(certfile),
  key: text(keyfile),
  authorities: text(root.file),
});
const issued = (names: string[], root = ca) =>
  companyCertificate(filesOf(root.issue('db', { names }), root));

function selfSigned(...options: string[]): Certificate {
  const [certfile, keyfile] = [join(folder, 'self.crt'), join(folder, 'self.key')];
  const args = ['-noenc', '-subj', '/CN=db', '-keyout', keyfile, '-out', certfile];
  execFileSync('openssl', ['req', '-x509', ...args, ...options], { stdio: 'pipe' });
  return { certfile, keyfile };
}

describe('the files of the operator', () => {
  const good = filesOf(ca.issue('good'));

  it('may be in any order, with Windows line ends, or self-signed', async () => {
    const chain = (text(ca.file) + good.chain).replaceAll('\n', '\r\n');
    const found = await companyCertificate({ ...good, chain, authorities: '' });
    expect([found.leaf.subject, found.root.subject]).toEqual(['CN=good', 'CN=company']);
    expect((await companyCertificate(filesOf(selfSigned()))).root.subject).toBe('CN=db');
  });

  it.each<[RegExp, () => object]>([
    [/holds no certificate/, () => ({ chain: 'text' })],
    [/is damaged/, () => ({ chain: good.chain.replace(/\n.{8}/, '\nAAAAAAAA') })],
    [/not a private key/, () => ({ key: good.chain })],
    [/does not match/, () => ({ key: filesOf(ca.issue('another')).key })],
    [/is encrypted/, () => filesOf(ca.issue('locked', { password: 'secret' }))],
    [/"CN=company" is missing/, () => ({ authorities: text(otherCa.file) })],
    [/reject.*too small/, () => filesOf(selfSigned('-newkey', 'rsa:1024'))],
    [/Ed25519 key.*channel binding/, () => filesOf(selfSigned('-newkey', 'ed25519'))],
    [/reject.*purpose/, () => filesOf(selfSigned('-addext', 'extendedKeyUsage=clientAuth'))],
  ])('are refused with %s', async (message, change) => {
    await expect(companyCertificate({ ...good, ...change() })).rejects.toThrow(message);
  });
});

it('expires with the first CA of its chain, unless the chain has a renewal of that CA', async () => {
  const [certfile, keyfile] = [join(folder, 'short.crt'), join(folder, 'short.key')];
  const renewed = join(folder, 'renewed.crt');
  const request = (subject: string, days: number, ...more: string[]): void => {
    const args = ['-noenc', '-subj', `/CN=${subject}`, '-days', String(days), ...more];
    execFileSync('openssl', ['req', '-x509', ...args], { stdio: 'pipe' });
  };
  const ofRoot = ['-CA', ca.file, '-CAkey', join(folder, 'company.key')];
  request('short', 3, '-keyout', keyfile, '-out', certfile, ...ofRoot);
  request('short', 25, '-key', keyfile, '-out', renewed, ...ofRoot);
  const leaf = filesOf(selfSigned('-days', '20', '-CA', certfile, '-CAkey', keyfile));
  const wanted = await companyCertificate({ ...leaf, chain: leaf.chain + text(certfile) });
  const dates = certificateDates('server.pem', Buffer.from(wanted.pem), 'own');
  const remedy = { text: '', command: null };
  const certificate = { member: 'db1', subject: 'server.pem', dates, remedy };
  expect([...checkDates({ now: Date.now() } as Facts, certificate)]).toMatchObject([
    { id: 'certificates.expiring', problem: expect.stringContaining('CA "CN=short"') },
  ]);
  expect(described(wanted)).toContain(`${dates.notAfter.slice(0, 10)}, with its CA "CN=short"`);
  const withRenewal = Buffer.from(wanted.pem + text(renewed));
  expect(certificateDates('server.pem', withRenewal, 'own')).not.toHaveProperty('authority');
});

it('warns only of a change that locks clients out', async () => {
  const present = await issued(['db.example.com', 'old.example.com']);
  expect(consequences(present, await issued(['*.example.com']), [])).toEqual([]);
  expect(consequences(present, await issued(['db.example.com']), [])).toEqual([
    'Clients with verify-full can no longer connect to old.example.com.',
  ]);
  const [warning] = consequences(present, await issued(['*.example.com'], otherCa), []);
  expect(warning).toContain('trust only "CN=company"');
});

it.each([
  [['db.example.com'], ['db.example.com']],
  [
    ['10.0.0.1', 'db2.example.com', 'db.example.com'],
    ['10.0.0.1', 'db2.example.com'],
  ],
])('gives the clients of a certificate for %s the hosts %s', async (names, hosts) => {
  const machines = [1, 2].map((n) => ({ name: `db${n}`, address: `10.0.0.${n}` }));
  const cluster = { roles: { superuser: 'postgres' } };
  const machine = { ...machines[0], cluster, layout: layoutOf('/'), ports: DEFAULT_PORTS };
  const snapshot = { registry: { machines }, view: { members: [], config: { kind: 'absent' } } };
  const { leaf } = await issued(names);
  expect(targetOf(machine as Machine, snapshot as unknown as Snapshot, {}, leaf)).toMatchObject({
    hosts,
    fallback: [],
    caFile: '/etc/tenure/tls/server-ca.crt',
  });
});

describe('the certificate of an adopted server or volume', () => {
  const layout = layoutOf(folder);
  mkdirSync(layout.etc, { recursive: true });
  const own = ca.issue('adopted');
  writeFileSync(join(folder, 'server.crt'), text(own.certfile));
  writeFileSync(join(folder, 'server.key'), text(own.keyfile));
  const plan = async (settings: Record<string, string>, replace = false) => {
    const said: string[] = [];
    const note = (line: string): void => void said.push(line);
    const terminal = { say: note, warn: note } as Terminal;
    const server = { dataDir: folder, settings: { ssl: 'on', ...settings } };
    return { ...(await planCertificate({ terminal, layout }, server, replace)), said };
  };

  it('is kept, also under its default name', async () => {
    await (await plan({ ssl_ca_file: ca.file })).steps[0]?.run();
    expect(storedCertificate(await readLocalSecrets(layout))?.leaf.subject).toBe('CN=adopted');
  });

  it.each([{}, { ssl_cert_file: '/not/mounted.crt' }])('stops init with %o', async (settings) => {
    expect((await plan(settings)).problems).toEqual([
      expect.stringMatching(/cannot be kept.*--replace-certificate/),
    ]);
  });

  it("is replaced with a warning on request, or if it is Debian's", async () => {
    const replaced = { problems: [], steps: [], said: [expect.stringContaining('CA replaces')] };
    expect(await plan({}, true)).toEqual(replaced);
    expect(await plan({ ssl_cert_file: '/etc/ssl-cert-snakeoil.pem' })).toEqual(replaced);
    expect(await plan({ ssl: 'off' })).toEqual({ ...replaced, said: [] });
  });
});
