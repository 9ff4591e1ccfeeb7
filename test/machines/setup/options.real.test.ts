/** The options of `init` and `join`, on real servers. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { connect as connectTls, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { Etcd, Lab, PostgresServer, query, waitFor, withLab } from '../../support/lab/index.ts';
import { read, rotate, SOON } from '../rotation/rotation-site.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';
import { expectUnchanged } from './repeated.ts';

/** The serial number that a port presents in a verified handshake. */
async function servedSerial({ address, layout }: TestMachine, port: number): Promise<string> {
  const [ca, cert, key] = [layout.caCert, layout.cert, layout.key].map((one) => readFileSync(one));
  const socket = connectTls({ host: address, port, ca, cert, key });
  await once(socket, 'secureConnect');
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

async function postgresSerial(machine: TestMachine, port: number): Promise<string> {
  const client = await machine.connect(port);
  const { serialNumber } = (client.connection.stream as TLSSocket).getPeerCertificate();
  await client.end();
  return serialNumber;
}

describe('two database machines and a witness, with PgBouncer and short-lived certificates', () => {
  let lab: Lab;
  let [db1, db2, witness] = [] as unknown as [TestMachine, TestMachine, TestMachine];
  let firstSerials: string[];
  let started: unknown[];
  const STARTED = 'SELECT pg_postmaster_start_time()';
  const certificateOf = ({ layout }: TestMachine) => new X509Certificate(readFileSync(layout.cert));

  beforeAll(() => {
    lab = Lab.open();
    const machine = siteIn(lab);
    [db1, db2, witness] = [machine('db1'), machine('db2'), machine('witness')];
  });
  afterAll(() => lab.close());

  it('has three voters, and no secret on the witness', async () => {
    const more = ['--pgbouncer', '--certificate-lifetime', '1min', '--zone', 'a'];
    const token = tokenIn(await db1.setUp(...INIT, ...more));
    started = await db1.values(STARTED);
    expect(await witness.join(db1, token, '--witness')).toContain('witness is a witness');
    firstSerials = [db1, witness].map((one) => certificateOf(one).serialNumber);
    const refused = await db2.run('join', witness.contact, '--token', token, ...db2.identity);
    expect(refused.text).toContain('it is a witness; name a database machine');
    expect(await db2.join(db1, token)).toContain('3 voters (db1, db2, witness)');
    // A join also replaces the certificate of PostgreSQL, so its renewal counts from here.
    firstSerials.push(await postgresSerial(db1, PORTS.postgres));
    expect([witness.layout.caKey, witness.layout.passwords].filter(existsSync)).toEqual([]);
  });

  it('lets tenurectl on the witness verify the REST API, which asks for a login', async () => {
    const file = ['-c', witness.layout.machine];
    expect((await witness.tenurectl([...file, 'token', 'list'])).text).toContain('401');
  });

  it('sets up PgBouncer and the zone', async () => {
    expect(await db2.values('SELECT pg_is_in_recovery()', PORTS.pgbouncer)).toEqual([false]);
    expect((await db2.ctl('list', '-e')).text).toContain('zone: a');
    const report = async () => (await db2.ctl('doctor')).text;
    await expect.poll(report, { timeout: 90_000 }).not.toMatch(/poolers\./);
  });

  it('renews every certificate without a restart of PostgreSQL', async () => {
    const served = [
      () => postgresSerial(db1, PORTS.postgres),
      () => postgresSerial(db1, PORTS.pgbouncer),
      ...[PORTS.rest, PORTS.etcdClient, PORTS.etcdPeer].map(
        (port) => () => servedSerial(db1, port),
      ),
      ...[PORTS.machine, PORTS.etcdClient].map((port) => () => servedSerial(witness, port)),
    ];
    for (const [index, serial] of served.entries()) {
      const isNew = async () => !firstSerials.includes(await serial());
      await waitFor(`a new certificate on port number ${index}`, 90_000, isNew, 500);
    }
    expect(await db1.values(STARTED)).toEqual(started);
  });

  it('removes a drained standby, and leaves the witness as the voter', async () => {
    // These machines are all one host.
    expect((await db1.ctl('drain', 'db2', '--force')).text).toContain('lose its quorum, 2 of 3');
    succeeded(await db1.ctl('drain', 'db2', '--force', '--skip-etcd-check'));
    expect(succeeded(await db1.ctl('list'))).toContain('Drained: db2');
    const text = succeeded(await db1.run('member', 'remove', 'db2', '--force'));
    expect(text).toContain('one voter (witness) and a learner (db1)');
    await db2.stopped();
    expect(succeeded(await db1.ctl('list'))).not.toContain('db2');
    expect(await db1.values('SELECT slot_name FROM pg_replication_slots', PORTS.primary)).toEqual(
      [],
    );
  });
});

it('names all problems at once, and changes nothing', () =>
  withLab(async (lab) => {
    const db1 = siteIn(lab)('db1');
    const data = lab.path('db1/var/lib/postgresql/shop');
    writeFileSync(join(data, 'PG_VERSION'), '15\n');
    const server = createServer().listen(PORTS.backup, db1.address);
    await once(server, 'listening');
    const missing = join(lab.folder, 'missing');
    const { code, text } = await db1.run(...INIT, ...db1.identity, '--backup-repository', missing);
    server.close();
    expect(code).toBe(1);
    expect(text).toContain(`${db1.address}:${PORTS.backup} is in use`);
    expect(text).toContain(`${data} already exists`);
    expect(text).toContain(`${missing} does not exist`);
    expect(text).toContain('3 problems found; nothing was changed');
    expect(readdirSync(db1.layout.root)).toEqual(['var']);
  }));

it(
  'adopts a running server with an external etcd and a backup repository, and rotates there',
  { timeout: 360_000 },
  () =>
    withLab(async (lab) => {
      const machine = siteIn(lab);
      const [db1, db2] = [machine('db1'), machine('db2')];
      const etcd = await Etcd.start(lab);
      const sockets = lab.path('old');
      const parameters = { unix_socket_directories: sockets, work_mem: '7MB' };
      const old = await PostgresServer.create(lab, { name: 'old', parameters });
      const rules = 'local all all peer\nhost all all 127.0.0.0/8 scram-sha-256\n';
      writeFileSync(join(old.dataDir, 'pg_hba.conf'), rules);
      await old.start();
      await old.query('CREATE TABLE orders AS SELECT 42 AS id');
      const adopt = [
        ...[...INIT, '--adopt', '--dsn', `host=${sockets} port=${old.port}`],
        ...['--etcd', etcd.urls.join(), '--backup-repository', lab.path('backups')],
      ];
      // The state that an interruption leaves after main.yml is written.
      succeeded(await db1.run(...adopt, ...db1.identity));
      rmSync(join(old.dataDir, 'pg_hba.conf.before-tenure'));
      const text = await db1.setUp(...adopt);
      expect(readFileSync(join(old.dataDir, 'pg_hba.conf.before-tenure'), 'utf8')).toBe(rules);
      expect(text).toContain("The adopted server's pg_hba rules apply");
      await expectUnchanged(db1, ...adopt);
      expect(await db2.join(db1, tokenIn(text))).toContain('etcd: external.');
      await expect
        .poll(async () => (await db1.ctl('config-history')).text, SOON)
        .toContain('the bootstrap');
      // The lab's password still works: adoption has left it alone.
      const sql =
        "SELECT id, current_setting('work_mem') AS memory, pg_is_in_recovery() FROM orders";
      expect(await query({ host: db2.address, port: old.port }, sql)).toEqual([
        { id: 42, memory: '7MB', pg_is_in_recovery: true },
      ]);
      expect(existsSync(db2.layout.etcd)).toBe(false);
      await waitFor('the stanza', 60_000, () =>
        existsSync(join(lab.folder, 'backups/archive/shop')),
      );

      await db2.powerOff();
      expect(await rotate(db1)).toContain('stays, because Tenure did not make it');
      expect(await rotate(db1, '--finish')).toContain('external etcd are unchanged');
      await db2.powerOn();
      const standbys = () =>
        old.query("SELECT 1 FROM pg_stat_replication WHERE state = 'streaming'");
      await expect.poll(standbys, SOON).toHaveLength(1);
      expect(read(db2.layout.caCert)).toBe(read(db1.layout.caCert));
    }),
);
