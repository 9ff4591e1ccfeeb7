/** `tenure.client_networks`, `tenure.dns_names` and `tenurectl connection`, on one cluster of three machines. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { join } from 'node:path';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { haproxyProcesses } from '../../../src/machines/haproxy/restart.ts';
import { askHaproxy } from '../../../src/machines/haproxy/socket.ts';
import { BACKENDS } from '../../../src/machines/haproxy/template.ts';
import { binDir, Lab, waitFor } from '../../support/lab/index.ts';
import { canCreateNamespaces } from '../../support/lab/namespaces.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { compileClients, HAS_DRIVERS, NEEDED } from './clients.ts';
import { deadPorts } from './dead-ports.ts';
import { APP, Applications, CHOOSING, MONITOR, POOLED, SINGLE_HOST } from './printed.ts';

const SOON = { timeout: 60_000, interval: 500 };
const CLIENT_PORTS = [PORTS.primary, PORTS.replicas, PORTS.pgbouncer, PORTS.postgres];
const WRITE_PORTS = CLIENT_PORTS.filter((port) => port !== PORTS.replicas);
const [OFFICE, CLOUD, OUTSIDE] = ['127.1.0.5', '127.2.0.5', '127.3.0.5'];
const ADMITTED = CLIENT_PORTS.map(() => 'admitted');
const REJECTED = [
  /terminated|ECONNRESET|EPIPE/,
  /terminated|ECONNRESET|EPIPE/,
  /login rejected/,
  /pg_hba.conf rejects/,
].map((text) => expect.stringMatching(text));
const NAME = 'db.shop.test';
const WITH_DRIVERS = needs(HAS_DRIVERS && (await canCreateNamespaces()), `namespaces, ${NEEDED}`);

let lab: Lab;
let token: string;
let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];

beforeAll(() => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
});
afterAll(() => lab.close());

/** With the checks of `verify-full` for `name`. */
async function connectFrom(
  localAddress: string,
  machine: TestMachine,
  port: number,
  {
    name = machine.address,
    ...login
  }: { name?: string; replication?: string } & pg.ClientConfig = {},
): Promise<pg.Client> {
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  socket.connect = () => connect({ host: machine.address, port, localAddress });
  const ssl = {
    ca: readFileSync(machine.layout.caCert),
    checkServerIdentity: (_host: string, certificate: PeerCertificate) =>
      checkServerIdentity(name, certificate),
  };
  const client = new pg.Client({
    ...machine.login(port),
    database: 'postgres',
    ...login,
    ssl,
    stream: () => socket,
    connectionTimeoutMillis: 20_000,
  });
  client.on('error', () => undefined);
  await client.connect();
  return client;
}

const outcome = (...args: Parameters<typeof connectFrom>): Promise<string> =>
  connectFrom(...args).then((client) => client.end().then(() => 'admitted'), String);

async function expectPorts(
  from: string,
  machine: TestMachine,
  expected: unknown[],
  name = machine.address,
): Promise<void> {
  const outcomes = () =>
    Promise.all(CLIENT_PORTS.map((port) => outcome(from, machine, port, { name })));
  await expect
    .poll(outcomes, { ...SOON, message: `from ${from} to ${machine.name}` })
    .toEqual(expected);
}

const set = (on: TestMachine, ...pairs: string[]) =>
  on.edit(...pairs.flatMap((pair) => ['-s', pair]));

function edit(file: string, change: (text: string) => string): string {
  writeFileSync(file, change(readFileSync(file, 'utf8')));
  return readFileSync(file, 'utf8');
}

describe('the list of client networks', { timeout: 240_000 }, () => {
  it('holds from init on', async () => {
    const options = ['--pgbouncer', '--client-networks', '127.1.0.0/16', '--dns-name', NAME];
    const report = await db1.setUp(...INIT, ...options);
    expect(await outcome(OFFICE, db1, PORTS.primary, { name: NAME })).toBe('admitted');
    expect(report).toContain(
      `Connect:    ${succeeded(await db1.run('connection', '--driver', 'libpq'))}`,
    );
    await expectPorts(OUTSIDE, db1, REJECTED);
    token = tokenIn(report);
  });

  it('changes without a reload of HAProxy, keeps open sessions, and comes before the pg_hba rules', async () => {
    const sessions = await Promise.all(WRITE_PORTS.map((port) => connectFrom(OFFICE, db1, port)));
    const worker = haproxyProcesses(db1.layout).worker?.pid;
    const own = 'host template1 all 127.2.0.0/24 reject';
    const rules = ['local all all peer', own, 'hostssl all,replication all all scram-sha-256'];
    const pairs = [
      'tenure.client_networks=["127.2.0.0/16","::/0"]',
      `postgresql.pg_hba=${JSON.stringify(rules)}`,
    ];
    expect(await set(db1, ...pairs)).toContain('Open sessions stay');
    for (const port of WRITE_PORTS)
      await expect.poll(() => outcome(CLOUD, db1, port), SOON).toBe('admitted');
    await expectPorts(OFFICE, db1, REJECTED);
    expect(await outcome(CLOUD, db1, PORTS.postgres, { database: 'template1' })).toMatch(/rejects/);
    expect(haproxyProcesses(db1.layout).worker?.pid).toBe(worker);
    const problems = async () =>
      (await db1.doctor()).findings.flatMap(({ id, problem }) =>
        id.startsWith('hba.') ? problem : [],
      );
    await expect
      .poll(problems, SOON)
      .toEqual([
        expect.stringContaining(`from ${OFFICE}, which is outside`),
        expect.stringContaining(`[${own}] is void`),
      ]);
    for (const session of sessions) await session.query('SELECT 1').finally(() => session.end());
  });

  it('admits machines that join, holds on them, and verify-full passes through each', async () => {
    expect(await outcome(db2.address, db1, PORTS.postgres)).toMatch(/rejects/);
    await db1.admit(token, db2, db3);
    for (const machine of [db1, db2, db3]) {
      await expectPorts(CLOUD, machine, ADMITTED);
      await expectPorts(db2.address, machine, ADMITTED, NAME);
      await expectPorts(OUTSIDE, machine, REJECTED);
    }
    const standby = { user: 'replicator', replication: 'true' };
    expect(await outcome(OUTSIDE, db1, PORTS.postgres, standby)).toMatch(/rejects replication/);
    expect(new X509Certificate(readFileSync(db1.layout.cert)).checkIP(db2.address)).toBeUndefined();
  });

  it('takes over the edited files of release d07aee3a, and closes no session', async () => {
    await set(db2, 'tenure.client_networks=null', 'tenure.dns_names=null');
    await db3.powerOff();
    const { layout } = db3;
    const withFormerCertificate = (text: string) =>
      text.replace(layout.serverCert, layout.cert).replace(layout.serverCert, layout.key);
    const withoutRule = (text: string) => text.replace(/.*tcp-request session.*\n/g, '');
    const haproxy = edit(layout.haproxy, (text) =>
      withoutRule(text).replace('maxconn 1000', 'maxconn 900'),
    );
    edit(layout.tenure, withFormerCertificate);
    edit(layout.pgbouncer, (text) =>
      withFormerCertificate(text)
        .replace(/auth_type = hba\n.*/, 'auth_type = md5')
        .concat('default_pool_size = 7\n'),
    );
    for (const file of [layout.serverCert, layout.haproxyClients, layout.pgbouncerHba])
      rmSync(file);
    await db3.powerOn();
    await expectPorts(OUTSIDE, db3, ADMITTED, db1.address);
    expect(readFileSync(layout.haproxy, 'utf8')).toBe(haproxy);

    const session = await connectFrom(CLOUD, db3, PORTS.primary);
    await set(db2, 'tenure.client_networks=127.2.0.0/16');
    await expectPorts(OUTSIDE, db3, REJECTED);
    await expectPorts(CLOUD, db3, ADMITTED);
    await session.query('SELECT 1').finally(() => session.end());
    expect(withoutRule(readFileSync(layout.haproxy, 'utf8'))).toBe(haproxy);
    expect(readFileSync(layout.pgbouncer, 'utf8')).toContain('pool_size = 7');
  });
});

/** db2 prints the settings, so a driver that takes one host gets that machine. */
const applications = () => new Applications(lab, db2);

describe('the printed settings', { timeout: 600_000 }, () => {
  beforeAll(async () => {
    const [user, database] = [APP.user, APP.database].map(pg.escapeIdentifier);
    await db1.values(`CREATE ROLE ${user} LOGIN PASSWORD '${APP.password}'`);
    await db1.values(`CREATE DATABASE ${database} OWNER ${user}`);
    await db1.values(`CREATE ROLE ${MONITOR} LOGIN PASSWORD '${APP.password}' IN ROLE pg_monitor`);
    if (HAS_DRIVERS) await compileClients(lab);
  }, 180_000);

  it('follow a switchover, in which no client of PgBouncer fails', WITH_DRIVERS, async () => {
    const running = applications();
    try {
      await running.start([], [...CHOOSING, ...SINGLE_HOST, 'postgres.js 3', 'tenure-client']);
      await running.start(['--direct'], CHOOSING);
      await running.start(['--pgbouncer'], [...POOLED, 'postgres.js 3']);
      // node-postgres does not decode every character of a URL's path.
      await running.start(['--dbname', 'postgres'], ['the plain URL in node-postgres']);
      await running.startExporter();
      await running.expectAnswersFrom(db1);
      const before = running.failures('--pgbouncer');
      succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force'));
      await running.expectAnswersFrom(db2);
      expect(running.failures('--pgbouncer')).toEqual(before);
    } finally {
      await running.end();
    }
  });

  it('lead pg_dump past PgBouncer, whose clients keep their search_path', async () => {
    const refused = await db2.run('connection', '--driver', 'pg_dump', '--pgbouncer');
    expect(refused).toEqual({ code: 1, text: expect.stringContaining('leave out --pgbouncer') });
    const { pg_dump: url, libpq: pooled } = await applications().printed(['--pgbouncer']);
    const tool = (name: string, ...args: string[]) =>
      run([join(binDir(), name), ...args], { env: { PGPASSWORD: APP.password } });
    const ask = (sql: string) =>
      expect.poll(() => tool('psql', '-XAtwc', sql, pooled), { ...SOON, message: sql });
    await ask('CREATE TABLE IF NOT EXISTS orders AS SELECT 7 AS id').toBeTruthy();
    const dump = join(lab.path('dumps'), 'shop');
    await tool('pg_dump', '--format=directory', '--jobs=2', '--file', dump, '--dbname', url);
    await tool('pg_restore', '--clean', '--jobs=2', '--dbname', url, dump);
    await ask('TABLE orders').toBe('7\n');
  });

  it('make reads that fall back to the primary read-only', WITH_DRIVERS, async () => {
    const flags = ['--direct', '--replicas', '--host', await primaryAddress()];
    await applications().expectToConnect(
      flags,
      [...CHOOSING, ...SINGLE_HOST.filter((one) => one !== 'node-postgres')],
      'f|on',
    );
  });

  // PgBouncer can complete a login without a server, so its clients may stay on that machine.
  it(
    'pass over a first machine that is cut off',
    WITH_DRIVERS,
    async ({ annotate, onTestFinished }) => {
      const servers = BACKENDS.flatMap((backend) =>
        ['m1', 'm2', 'm3'].map((one) => `${backend}/${one}`),
      );
      const setAll = (state: string) =>
        askHaproxy(
          db1.layout,
          servers.map((one) => `set server ${one} state ${state}`),
        );
      onTestFinished(async () => {
        await setAll('ready');
        await waitFor('db1 to open its ports', 60_000, () =>
          db1.values('SELECT 1', PORTS.pgbouncer),
        );
      });
      await setAll('maint');
      await askHaproxy(
        db1.layout,
        servers.map((one) => `shutdown sessions server ${one}`),
      );
      await annotate(await applications().expectToConnect([], CHOOSING, 'f|off'));
      await annotate(await applications().expectToConnect(['--replicas'], CHOOSING, 't|on'));
      // HAProxy drops the connection until the machine has closed its ports, and then it is refused.
      expect(await outcome(CLOUD, db1, PORTS.primary)).toMatch(
        /terminated|ECONNRESET|EPIPE|ECONNREFUSED/,
      );
    },
  );
});

async function primaryAddress(): Promise<string> {
  return String(await db2.values('SELECT host(inet_server_addr())', PORTS.primary));
}

describe('with the first machine off', { timeout: 600_000 }, () => {
  it('the list and the certificate hold on the new primary', async () => {
    succeeded(await db2.ctl('switchover', '--candidate', 'db3', '--force'));
    await db1.powerOff();
    await expectPorts(CLOUD, db2, ADMITTED);
    await expectPorts(OUTSIDE, db3, REJECTED);
  });

  async function whileFirstIs(state: 'off' | 'hung', work: () => Promise<void>): Promise<void> {
    const listeners = await deadPorts(lab, state, db1.address, CLIENT_PORTS);
    await work().finally(() => listeners.end('SIGTERM', 10_000));
  }

  it('the printed settings connect in each driver', WITH_DRIVERS, ({ annotate }) =>
    whileFirstIs('off', async () => {
      const connect = async (...args: Parameters<Applications['expectToConnect']>) =>
        annotate(await applications().expectToConnect(...args));
      await connect([], [...CHOOSING, 'tenure-client'], 'f|off');
      await connect(['--replicas'], [...CHOOSING, ...SINGLE_HOST], 't|on');
      await connect(['--pgbouncer'], POOLED, 'f|off');
      await connect(['--direct'], CHOOSING, 'f|off');
      await connect(['--direct', '--replicas'], CHOOSING, 't|on');
    }),
  );

  it(
    'they pass over a hung proxy, and fail in time if there is no other',
    WITH_DRIVERS,
    ({ annotate }) =>
      whileFirstIs('hung', async () => {
        await annotate(await applications().expectToConnect([], CHOOSING, 'f|off'));
        const all = [...CHOOSING, 'postgres.js 3', 'node-postgres', 'lib/pq'] as const;
        await annotate(
          await applications().expectToGiveUp(['--host', db1.address, '--long-statements'], all),
        );
      }),
  );

  it('they try each address of a DNS name', WITH_DRIVERS, ({ annotate }) =>
    whileFirstIs('off', async () => {
      const printed = async () =>
        (await db2.run('connection', '--driver', 'libpq', '--host', NAME)).text;
      await expect.poll(printed, SOON).toContain(`on db3 does not name ${NAME}`);
      await set(db2, `tenure.dns_names=[${NAME}]`);
      await expectPorts(CLOUD, db2, ADMITTED, NAME);
      const named = (...machines: TestMachine[]) =>
        new Applications(lab, db2, machines.map(({ address }) => `${address} ${NAME}\n`).join(''));
      const all = [
        ...CHOOSING,
        'postgres.js 3',
        'node-postgres',
        'tenure-client',
        'lib/pq',
      ] as const;
      const running = named(db1, db3, db2);
      await annotate(await running.expectToConnect([], all, 'f|off'));
      await running.startExporter();
      await running.expectAnswersFrom(db3).finally(() => running.end());
      await named(db2).expectToConnect(['--host', NAME], ['JDBC', 'asyncpg'], 'f|off');
    }),
  );

  it('it catches up with an empty list and a new name when it returns', async () => {
    await set(db2, 'tenure.client_networks=[]', 'tenure.dns_names=[new.shop.test]');
    await db1.powerOn();
    await expectPorts(db2.address, db1, ADMITTED, 'new.shop.test');
    await expectPorts(CLOUD, db1, REJECTED);
  });

  it('it is neither admitted nor named after its removal', async () => {
    await expectPorts(db1.address, db2, ADMITTED, db1.address);
    succeeded(await db2.run('member', 'remove', 'db1', '--force'));
    await expectPorts(db1.address, db2, REJECTED);
    const unnamed = CLIENT_PORTS.map(() => expect.stringContaining('does not match'));
    await expectPorts(db3.address, db2, unnamed, db1.address);
  });
});
