/** The real `tenurectl doctor` on a cluster with TLS everywhere, which is broken and then repaired with the printed commands. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Report } from '../../../src/health/examine.ts';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import {
  Authority,
  binDir,
  CHECKOUT,
  Cluster,
  Lab,
  type Node,
  waitFor,
} from '../../support/lab/index.ts';

const DEADLINE_MS = 90_000;
const TEST_MS = 240_000;
const authentication = { username: 'operator', password: 'secret' };
const headers = { authorization: `Basic ${btoa('operator:secret')}` };
const DATABASE = `"it's a=$x ""db"""`;
let lab: Lab;
let cluster: Cluster;
let authority: Authority;
let archive: WalArchive;
let n1: Node;
let n2: Node;
let env: Record<string, string>;

beforeAll(async () => {
  lab = Lab.open();
  authority = new Authority(lab.path('tls'));
  archive = new WalArchive(lab);
  const [node, server] = [authority.issue('node'), authority.issue('etcd')];
  const { certfile, keyfile } = node;
  env = {
    PATH: `${join(CHECKOUT, 'bin')}:${binDir()}:${process.env.PATH}`,
    ETCDCTL_CACERT: authority.file,
    ETCDCTL_CERT: certfile,
    ETCDCTL_KEY: keyfile,
  };
  const parameters = {
    ...archive.parameters,
    ssl: 'on',
    ssl_cert_file: certfile,
    ssl_key_file: keyfile,
  };
  cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    trust: { authority: authority.file },
    etcdOptions: {
      security: { authority: authority.file, server, client: node },
      arguments: [`--quota-backend-bytes=${4 * 1024 ** 2}`],
    },
    dcs: { ttl: 30, retry_timeout: 10, postgresql: { parameters } },
    config: {
      restapi: { authentication, certfile, keyfile, cafile: authority.file },
      etcd3: { protocol: 'https', cacert: authority.file, cert: certfile, key: keyfile },
      postgresql: { pg_hba: undefined },
    },
  });
  [n1, n2] = cluster.nodes as [Node, Node];
  await n1.start();
  await cluster.waitForPrimary({ deadlineMs: DEADLINE_MS });
  await n2.start();
  await cluster.healthy(DEADLINE_MS);
}, TEST_MS);
afterAll(() => lab?.close());

const ctl = (...args: string[]) =>
  execa('tenurectl', ['-c', n2.configFile, ...args], { env, reject: false });

/** A loaded machine really is slow. */
const labels = ({ findings }: Report): string[] =>
  [
    ...new Set(
      findings
        .filter(({ id }) => !/\.slow/.test(id))
        // What the cluster found before a member died stays open.
        .filter((finding) => !('unverified' in finding))
        .map(({ id, member }) => `${id} ${member ?? ''}`.trim()),
    ),
  ].sort();

/** Waits for exactly these findings. */
function finds(expected: readonly string[], complete = true) {
  return waitFor(`findings [${expected}]`, DEADLINE_MS, async (seen) => {
    const { stdout, stderr, exitCode } = await ctl('doctor', '-f', 'json');
    seen(stderr);
    const report = JSON.parse(stdout) as Report;
    seen(`${labels(report)}: ${stdout}`);
    return (
      `${labels(report)}` === `${expected.toSorted()}` &&
      (!complete || report.unchecked.length === 0) && { ...report, exitCode }
    );
  });
}

async function typeRemedies({ findings }: Report, ...ids: string[]): Promise<void> {
  for (const { command } of findings
    .filter(({ id }) => ids.includes(id))
    .flatMap(({ remedy }) => remedy))
    if (command !== null)
      await execa('bash', ['-c', command], { env, input: 'y\n', cwd: lab.folder });
}

async function patchConfig(body: object): Promise<void> {
  expect(
    (await n2.rest('/config', { method: 'PATCH', body, headers, deadlineMs: DEADLINE_MS })).status,
  ).toBe(200);
}

async function reissue(days: number): Promise<void> {
  for (const name of ['node', 'etcd'])
    await execa({
      cwd: lab.path('tls'),
    })`openssl x509 -req -days ${days} -in ${name}.csr -out ${name}.pem -extfile ${name}.ext -CA ca.pem -CAkey ca.key -set_serial ${days}`;
}

it(
  'passes a healthy cluster after a change of the primary',
  async () => {
    await flushArchiver(n1);
    await finds([]);
    expect(await ctl('--strict', 'switchover', '--force', '--candidate', 'n2')).toMatchObject({
      exitCode: 0,
    });
    expect(await finds([])).toMatchObject({
      exitCode: 0,
      passed: expect.arrayContaining(['archive', 'hba']),
    });
  },
  TEST_MS,
);

it(
  'finds many faults at once, shows no secret, and prints remedies that work',
  async () => {
    const hba = join(n1.dataDir, 'pg_hba.conf');
    const ldap =
      'host all app 127.0.0.9/32 ldap ldapserver=127.0.0.1 ldapbasedn=x ldapbinddn=y ldapbindpasswd=secret\n';
    writeFileSync(
      hba,
      `host replication all all reject\nhost all rewind_user 127.0.0.1/32 reject\n${ldap}${readFileSync(hba)}`,
    );
    await n1.query("ALTER SYSTEM SET work_mem = '7MB'");
    await n2.query('REVOKE EXECUTE ON FUNCTION pg_read_binary_file(text) FROM rewind_user');
    await n2.query("SELECT pg_create_physical_replication_slot('forgotten', true)");
    await n2.query(
      `CREATE DATABASE ${DATABASE} TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en' COLLATION_VERSION '1'`,
    );
    await reissue(3);
    await patchConfig({ postgresql: { parameters: { archive_command: 'false secret' } } });
    const key = '/service/demo/config';
    await cluster.etcd.put(
      key,
      JSON.stringify({
        ...JSON.parse((await cluster.etcd.get(key))?.value ?? ''),
        retry_timeout: 30,
      }),
    );
    n1.configure({ restapi: { authentication: undefined } });
    n1.daemon?.signal('SIGHUP');
    await n1.query('SELECT pg_reload_conf()');
    await waitFor(
      'the new archive_command',
      DEADLINE_MS,
      async () => (await n2.query('SHOW archive_command'))[0]?.archive_command === 'false secret',
    );
    await n2.query('SELECT pg_switch_wal()');

    const manual = ['api.no-password n1', 'hba.rules-differ n1'];
    const report = await finds([
      ...manual,
      'archive.failing n2',
      'certificates.expiring',
      'certificates.expiring n1',
      'certificates.expiring n2',
      'collation.version-mismatch n2',
      'hba.replication-rejected n1',
      'hba.rewind-rejected n1',
      'rewind.no-privileges',
      'settings.differ n1',
      'slots.idle n2',
      'timing.contradictory',
    ]);
    expect(report.exitCode).toBe(1);
    const { stdout } = await ctl('doctor');
    for (const name of ['restapi.certfile', 'ssl_cert_file', 'etcd at'])
      expect(stdout).toContain(`The certificate of ${name}`);
    const { text } = await n1.rest('/api/db/diagnostics', {
      method: 'POST',
      deadlineMs: DEADLINE_MS,
    });
    expect(text).toContain('"ldap"');
    expect(text).not.toContain('secret');
    expect(
      (await n2.rest('/api/db/diagnostics', { method: 'POST', deadlineMs: DEADLINE_MS })).status,
    ).toBe(401);

    await reissue(30);
    await typeRemedies(
      report,
      'timing.contradictory',
      'certificates.expiring',
      'collation.version-mismatch',
      'hba.replication-rejected',
      'hba.rewind-rejected',
      'rewind.no-privileges',
      'settings.differ',
      'slots.idle',
    );
    await patchConfig({ postgresql: { parameters: archive.parameters } });
    // After three failures the archiver sleeps until the next segment.
    await n2.query('CREATE TABLE wake ()');
    await flushArchiver(n2);
    expect(await finds(manual)).toMatchObject({ exitCode: 0 });
    appendFileSync(hba, 'host all all all ldap secret\n');
    await finds(['api.no-password n1', 'hba.invalid n1']);
    expect(
      (await n1.rest('/api/db/diagnostics', { method: 'POST', deadlineMs: DEADLINE_MS })).text,
    ).not.toContain('secret');
  },
  TEST_MS,
);

it(
  'judges the rules that a standby would have as the primary, and a wrong password',
  async () => {
    const local = 'host all all 127.0.0.1/32 trust';
    const pg_hba = [local, 'host replication all 127.0.0.1/32 trust'];
    n1.configure({
      restapi: { authentication },
      postgresql: {
        pg_hba,
        pg_hba_primary: [local],
        authentication: { rewind: { password: 'wrong' } },
      },
    });
    n2.configure({ postgresql: { pg_hba: ['host all rewind_user 127.0.0.1/32 md5', ...pg_hba] } });
    for (const node of [n1, n2]) node.daemon?.signal('SIGHUP');
    const { findings } = await finds(['hba.login-failed n2', 'hba.replication-rejected n1']);
    expect(JSON.stringify(findings)).toContain(
      'configuration file of n1, under postgresql.pg_hba_primary',
    );
  },
  TEST_MS,
);

it(
  'stays useful without a member, with a full etcd, and without etcd',
  async () => {
    await n1.killEverything();
    const down = ['failover.member-down n1', 'failover.no-candidate'];
    await waitFor('etcd to be full', DEADLINE_MS, () =>
      cluster.etcd.etcdctl(['put', '/filler'], undefined, 'x'.repeat(300_000)).then(
        () => false,
        (error) => /space exceeded/.test(String(error)),
      ),
    );
    const report = await finds([...down, 'etcd.alarm', 'etcd.quota'], false);
    // Only this check needs no standby.
    expect(report.passed).toEqual(['wraparound', 'transactions']);
    await typeRemedies(report, 'etcd.alarm');
    await finds(down, false);

    await cluster.etcd.members[0]?.kill();
    const { stdout, exitCode } = await ctl('doctor');
    expect(exitCode).toBe(1);
    expect(stdout).toContain('ERROR etcd.unreachable on n2');
    expect(stdout).toContain("etcd's size and alarms are unknown");
  },
  TEST_MS,
);
