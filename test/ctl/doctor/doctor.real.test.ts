/** The real `tenurectl doctor` on a cluster with TLS everywhere, which is broken and then repaired with the printed commands. */
import { appendFileSync, copyFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeAll, expect, it } from 'vitest';
import type { Report } from '../../../src/health/examine.ts';
import { typeRemedies as type } from '../../health/doctor-on.ts';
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
import { ACCOUNTS } from '../../support/lab/postgres.ts';

const DEADLINE_MS = 90_000;
const QUOTA_BYTES = 4 * 1024 ** 2;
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
    max_prepared_transactions: 2,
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
      arguments: [`--quota-backend-bytes=${QUOTA_BYTES}`],
    },
    dcs: { ttl: 30, retry_timeout: 10, postgresql: { parameters } },
    config: {
      restapi: { authentication, certfile, keyfile, cafile: authority.file },
      etcd3: { protocol: 'https', cacert: authority.file, cert: certfile, key: keyfile },
      bootstrap: { initdb: [{ encoding: 'UTF8' }, 'no-data-checksums', { auth: 'trust' }] },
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
  await type(
    findings.filter(({ id }) => ids.includes(id)),
    { env },
  );
}

const doctor = async (): Promise<Report> => JSON.parse((await ctl('doctor', '-f', 'json')).stdout);

/** Waits for these findings, types their commands, and sees them clear. @param edit what a remedy asks of the operator */
async function repairs(ids: readonly string[], edit?: () => void): Promise<void> {
  const among = (report: Report) =>
    ids.filter((id) => report.findings.some((one) => one.id === id));
  const report = await waitFor(`findings [${ids}]`, DEADLINE_MS, async (seen) => {
    const found = await doctor();
    seen(`${labels(found)}`);
    return among(found).length === ids.length && found;
  });
  edit?.();
  await typeRemedies(report, ...ids);
  await expect.poll(async () => among(await doctor()), { timeout: DEADLINE_MS }).toEqual([]);
}

function reconfigure(node: Node, changes: Record<string, unknown>): void {
  node.configure(changes);
  node.daemon?.signal('SIGHUP');
}

/** Bypasses the daemon's checks. */
async function storeConfig(changes: object): Promise<void> {
  const key = '/service/demo/config';
  const before = JSON.parse((await cluster.etcd.get(key))?.value ?? '');
  await cluster.etcd.put(key, JSON.stringify({ ...before, ...changes }));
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
    expect(await ctl('switchover', '--force', '--candidate', 'n2')).toMatchObject({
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
  'names each setting that the new primary would not have, as does the plan of a switchover',
  async () => {
    // The daemon's own sessions override the first two, and pg_settings lacks the application's.
    const shown = {
      default_transaction_isolation: 'serializable',
      statement_timeout: '7min',
      log_min_duration_statement: '3s',
      tcp_keepalives_count: '4',
    };
    const names = [...Object.keys(shown), 'app.signing'].sort();
    for (const [name, value] of Object.entries(shown))
      await n2.query(`ALTER SYSTEM SET ${name} = '${value}'`);
    appendFileSync(join(n2.dataDir, 'postgresql.auto.conf'), "app.signing = 'hunter2'\n");
    await n2.query('SELECT pg_reload_conf()');
    const differing = async () =>
      (await doctor()).findings.filter(({ id }) => id === 'settings.differ');
    const subjects = async () => (await differing()).map(({ subject }) => subject).sort();
    await expect.poll(subjects, { timeout: DEADLINE_MS }).toEqual(names);
    const plan = (await ctl('switchover', '--dry-run')).stdout;
    for (const name of names) expect(plan).toContain(`Warning: ${name} is `);
    const report = await doctor();
    expect(plan + JSON.stringify(report)).not.toContain('hunter2');

    await typeRemedies(report, 'settings.differ');
    await expect.poll(subjects, { timeout: DEADLINE_MS }).toEqual(['app.signing']);
    const inForce = `SELECT current_setting('default_transaction_isolation') AS isolation,
      current_setting('log_min_duration_statement') AS logged`;
    expect(await n2.query(inForce)).toEqual([{ isolation: 'serializable', logged: '3s' }]);
    // A standby would refuse every read with that isolation level.
    expect(await n1.query(inForce)).toEqual([{ isolation: 'read committed', logged: '3s' }]);
    await n2.query('ALTER SYSTEM RESET app.signing');
    const removed = Object.fromEntries(Object.keys(shown).map((name) => [name, null]));
    await patchConfig({ postgresql: { parameters: removed, parameters_primary: null } });
    await finds([]);
  },
  TEST_MS,
);

it(
  'removes a delay that edit-config has given to every standby, with a warning',
  async () => {
    const { stderr } = await ctl('edit-config', '--force', '-p', 'recovery_min_apply_delay=1h');
    expect(stderr).toContain('recovery_min_apply_delay delays every standby');
    await repairs(['timing.delayed-standbys']);
    expect((await ctl('show-config')).stdout).not.toContain('recovery_min_apply_delay');
    await finds([]);
  },
  TEST_MS,
);

it(
  'prints commands that correct the dynamic configuration',
  async () => {
    // The next test but one ends it, when it is old enough.
    await n2.query("BEGIN; PREPARE TRANSACTION 'it''s'");
    await patchConfig({
      postgresql: { use_pg_rewind: false },
      tenure: { takeover_after: '5s', synchronous_cross_zone: true },
    });
    await repairs([
      'rewind.disabled',
      'failover.no-standby-timeout',
      'failover.no-hang-timeout',
      'failover.zone-asynchronous',
    ]);
    expect.soft(labels(await doctor())).not.toContain('failover.short-standby-timeout');
    await patchConfig({ tenure: { standby_timeout: '4s' } });
    await repairs(['failover.short-standby-timeout', 'failover.zone-missing'], () => {
      for (const node of [n1, n2]) node.configure({ tags: { zone: node.name } });
    });
    reconfigure(n1, { tags: { nofailover: true } });
    await repairs(['failover.zone-no-candidate', 'failover.no-candidate'], () =>
      n1.configure({ tags: { nofailover: undefined } }),
    );
    await storeConfig({ synchronous_mode: false, tenure: { client_networks: ['192.0.2.0/24'] } });
    await repairs(['hba.key-ignored']);
  },
  TEST_MS,
);

it(
  "prints commands that correct a member's own settings",
  async () => {
    const hba = join(n1.dataDir, 'pg_hba.conf');
    const rules = readFileSync(hba);
    appendFileSync(hba, 'host all stranger all reject\n');
    await repairs(['hba.rules-differ'], () => {
      appendFileSync(join(n2.dataDir, 'pg_hba.conf'), 'host all stranger all reject\n');
    });
    writeFileSync(join(n2.dataDir, 'pg_hba.conf'), rules);
    appendFileSync(hba, 'nonsense\n');
    await repairs(['hba.invalid'], () => writeFileSync(hba, rules));

    await n1.query('ALTER SYSTEM SET full_page_writes = off');
    const delayed = (recovery_min_apply_delay?: string) => ({
      recovery_conf: { recovery_min_apply_delay },
    });
    const sampled = { authentication: { rewind: { password: 'change-me' } } };
    reconfigure(n1, {
      restapi: { authentication: undefined },
      postgresql: { ...delayed('1ms'), ...sampled },
    });
    await repairs(
      [
        'rewind.no-full-page-writes',
        'api.no-password',
        'api.sample-password',
        'timing.delayed-candidate',
      ],
      () =>
        n1.configure({
          restapi: { authentication },
          postgresql: { ...delayed(), authentication: ACCOUNTS },
        }),
    );

    const authorities = join(lab.folder, 'clients.pem');
    await execa({
      cwd: lab.path('tls'),
    })`openssl x509 -req -days -1 -in node.csr -out ${authorities} -CA ca.pem -CAkey ca.key -set_serial 1`;
    const trusts = (ssl_ca_file?: string) => ({ parameters: { ssl_ca_file } });
    reconfigure(n1, { postgresql: trusts(authorities) });
    await repairs(['certificates.expired'], () => copyFileSync(authority.file, authorities));
    reconfigure(n1, { postgresql: trusts() });

    expect(await ctl('drain', 'n1', '--force', '--skip-etcd-check')).toMatchObject({ exitCode: 0 });
    await repairs(['failover.drained']);
  },
  TEST_MS,
);

it(
  'prints commands that restart members or end sessions',
  async () => {
    await patchConfig({ postgresql: { parameters: { wal_log_hints: 'off' } } });
    await expect
      .poll(async () => labels(await doctor()), { timeout: DEADLINE_MS })
      .toEqual(
        expect.arrayContaining(['n1', 'n2'].map((one) => `settings.pending-restart ${one}`)),
      );
    await repairs(['settings.pending-restart']);
    await repairs(['rewind.no-hints']);
    await repairs(['transactions.prepared']);

    await n2.query("SELECT pg_create_physical_replication_slot('s' || generate_series(1, 8))");
    await repairs(['connections.wal-senders', 'slots.near-limit']);
    await n2.query("SELECT pg_drop_replication_slot('s' || generate_series(1, 8))");
    if ((await cluster.healthy(DEADLINE_MS)) !== n2) await ctl('switchover', '--force');

    const [{ free = 0 } = {}] = await n2.query(
      "SELECT current_setting('max_connections')::int - 3 - count(*)::int + 1 AS free FROM pg_stat_activity WHERE backend_type = 'client backend'",
    );
    const clients = [];
    while (clients.length < free) clients.push(await n2.connect());
    await typeRemedies(await finds(['connections.near-limit n2'], false), 'connections.near-limit');
    await Promise.all(clients.map((client) => client.end()));
    await flushArchiver(n2);
    await finds([]);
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
    await storeConfig({ retry_timeout: 30 });
    reconfigure(n1, { restapi: { authentication: undefined } });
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
    await repairs(['hba.login-failed', 'hba.replication-rejected'], () =>
      n1.configure({ postgresql: { pg_hba_primary: undefined, authentication: ACCOUNTS } }),
    );

    await n2.query("ALTER ROLE rewind_user PASSWORD 'changed'");
    const changed = await finds(['hba.login-failed n2']);
    await type(changed.findings, { env, password: ACCOUNTS.rewind.password });
    await finds([]);
  },
  TEST_MS,
);

it(
  'stays useful without a member, with a full etcd, and without etcd',
  async () => {
    await n1.killEverything();
    const down = ['failover.member-down n1', 'failover.no-candidate', 'failover.single-copy'];
    // One write can grow the database by several times its value, and must not raise the alarm yet.
    await waitFor('etcd to be nearly full', DEADLINE_MS, async () => {
      await cluster.etcd.etcdctl(['put', '/filler'], undefined, 'x'.repeat(50_000));
      const status = await cluster.etcd.etcdctl(['endpoint', 'status', '-w', 'json']);
      return JSON.parse(status)[0].Status.dbSize > 0.8 * QUOTA_BYTES;
    });
    await repairs(['etcd.quota']);
    expect(await cluster.etcd.etcdctl(['alarm', 'list'])).not.toContain('NOSPACE');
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
    // The finding is etcd.unreachable only until the daemon's next read of etcd has failed.
    const { stdout, exitCode } = await waitFor('the isolation of n2', DEADLINE_MS, async (seen) => {
      const result = await ctl('doctor');
      seen(result.stdout);
      return result.stdout.includes('ERROR failover.isolated on n2') && result;
    });
    expect(exitCode).toBe(1);
    expect(stdout).toContain("etcd's size and alarms are unknown");
  },
  TEST_MS,
);
