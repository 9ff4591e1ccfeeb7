/** `tenure.client_networks`, `tenure.dns_names` and `tenurectl connection`, on one cluster of three machines. */
import { X509Certificate } from 'node:crypto';
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { Socket } from 'node:net';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DRIVERS } from '../../../src/ctl/machines/arguments.ts';
import { haproxyProcesses } from '../../../src/machines/haproxy/restart.ts';
import { Lab } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { askWith, dropPackets, HAS_DRIVERS, type TriedDriver } from './drivers.ts';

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
const APP = { user: "o'app@shop", database: 'a b/c?d&e+%', password: 'secret' };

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

describe('with the first machine off', { timeout: 600_000 }, () => {
  it('the list and the certificate hold on the new primary', async () => {
    await db1.values(
      `CREATE ROLE ${pg.escapeIdentifier(APP.user)} LOGIN PASSWORD '${APP.password}'`,
    );
    await db1.values(`CREATE DATABASE ${pg.escapeIdentifier(APP.database)}`);
    succeeded(await db1.ctl('switchover', '--candidate', 'db3', '--force'));
    await db1.powerOff();
    await expectPorts(CLOUD, db2, ADMITTED);
    await expectPorts(OUTSIDE, db3, REJECTED);
  });

  const printed = async (driver: TriedDriver, ...flags: string[]) =>
    succeeded(
      await db2.run(
        'connection',
        '--driver',
        driver,
        '-U',
        APP.user,
        '--dbname',
        APP.database,
        ...flags,
      ),
    ).trim();

  /** Beyond 3 s, only what a loaded machine also needs for a host that answers is allowed. */
  async function timeOf(driver: TriedDriver, flags: string[], more = {}): Promise<string> {
    const text = await printed(driver, ...flags);
    const expected = `${APP.user}|${APP.database}|${flags.includes('--replicas') ? 't' : 'f'}`;
    const running = ['--host', db3.address, ...(driver === 'tenure-client' ? ['--direct'] : [])];
    let measured = 0;
    const attempt = async () => {
      const { answer, ms } = await askWith(lab, driver, text, { ...APP, ...more });
      const usual =
        ms < 3000 ? 0 : (await askWith(lab, driver, await printed(driver, ...running), APP)).ms;
      measured = ms;
      return { answer, inTime: ms - usual < 3000 };
    };
    await expect
      .poll(attempt, { ...SOON, message: text })
      .toEqual({ answer: expected, inTime: true });
    return `${[driver, ...flags].join(' ')}: ${measured} ms`;
  }

  it(
    'the printed settings connect in each driver',
    needs(HAS_DRIVERS, 'SQLAlchemy, psycopg2, a JDK and the JDBC driver'),
    async ({ annotate, onTestFinished }) => {
      const dropping = await dropPackets(lab, db1.address, CLIENT_PORTS);
      onTestFinished(async () => {
        await dropping.end('SIGTERM', 10_000);
      });
      const proxied = [[], ['--replicas'], ['--pgbouncer']];
      for (const driver of ['libpq', 'sqlalchemy', 'jdbc'] as const)
        for (const flags of [...proxied, ['--direct'], ['--direct', '--replicas']])
          await annotate(await timeOf(driver, flags));
      for (const flags of proxied) await timeOf('node-postgres', flags);

      await expect
        .poll(() => printed('libpq', '--host', NAME), SOON)
        .toContain(`on db3 does not name ${NAME}`);
      await set(db2, `tenure.dns_names=[${NAME}]`);
      await expectPorts(CLOUD, db2, ADMITTED, NAME);
      const dns = { name: NAME, addresses: [db1.address, db3.address, db2.address] };
      for (const driver of DRIVERS.filter((one) => one !== 'rails'))
        await annotate(`with a DNS name, ${await timeOf(driver, [], { dns })}`);
      await timeOf('jdbc', ['--host', NAME], { dns: { ...dns, addresses: [db2.address] } });
    },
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
