/** The tutorial's cluster is changed by commands alone, under a writer. Each test builds on the previous one. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { RCLONE } from '../../backup/object-storage.ts';
import { SteadyWriter } from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import {
  asRoot,
  eventually,
  expectNoLostRow,
  installOptional,
  joinThrough,
  killAtEachStep,
  primaryBehind,
  psql,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { type Machine, Machines } from './machines.ts';
import { serveBucket } from './object-storage.ts';
import { etcdVoters, loginAt, Tutorial } from './tutorial.ts';

const machines = new Machines('198.18.2.');
const tutorial = new Tutorial(machines);
const db = (number: number) => machines.get(`db${number}`);
const ctl = (number: number, args: string) => db(number).run(`sudo tenurectl ${args}`);
const PORTS = [5000, 5001, 5432, 6432];
const TIMELINE =
  'SELECT substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8), pg_postmaster_start_time()';

/** db3 also serves the bucket, and stays on throughout. */
const BACKUP = `{repository: s3://backups/postgres, options: {repo1-s3-endpoint: db3, repo1-s3-region: eu-west-1, repo1-s3-uri-style: path, repo1-storage-port: 9000}}`;

/** The ports of `server` at which a user on `client` can log in. */
async function openPorts(client: Machine, server: Machine, user: string) {
  const open = [];
  for (const port of PORTS) {
    const url = `postgresql://${user}:secret@${server.address}:${port}/postgres?sslmode=require&connect_timeout=10`;
    if ((await client.type(`timeout 20 psql '${url}' -c 'SELECT 1'`)).code === 0) open.push(port);
  }
  return open;
}

/** What db1 gets from etcd, replication and the API of `server`, with the files that it had as a member. */
function withOldCredentials(server: Machine) {
  const password = (name: string) => `$(awk '/^${name}:/ { print $2 }' /root/old/passwords.yml)`;
  const attempts = [
    `curl -sSk --tls-max 1.2 --cert /root/old/tls/machine.crt --key /root/old/tls/machine.key https://${server.address}:2379/version`,
    `PGPASSWORD=${password('replication')} psql 'host=${server.address} port=5432 user=replicator replication=true' -c IDENTIFY_SYSTEM`,
    `curl -sSk -o /dev/null -w '%{http_code}' -u admin:${password('api')} https://${server.address}:8008/config`,
  ];
  return Promise.all(attempts.map(async (one) => (await db(1).type(asRoot(one))).output));
}

describe('without an edited file', {
  ...needs(Boolean(RCLONE), 'rclone'),
  timeout: 900_000,
}, () => {
  let writer: SteadyWriter;
  const ssl = { ca: '' };
  const fetchCa = async () => {
    ssl.ca = await db(2).run('cat /etc/tenure/tls/ca.crt');
  };
  const primary = async () => db(Number((await primaryBehind(db(3))).at(-1)));
  const allow = (...hosts: number[]) =>
    ctl(
      2,
      `edit-config --force -s 'tenure.client_networks=[${hosts.map((one) => `${machines.subnet}${one}/32`)}]'`,
    );

  beforeAll(async () => {
    await machines.boot(4);
    await tutorial.install();
    await tutorial.follow('Start the first machine');
    await tutorial.follow('Join the other machines');
    await psql(
      db(1),
      `CREATE USER app PASSWORD 'secret'; CREATE USER bob PASSWORD 'secret'; GRANT CREATE ON SCHEMA public TO app`,
    );
    await fetchCa();
    const login = { ...(await loginAt(db(3))), user: 'app', password: 'secret' };
    // With the host among its options, Node.js verifies an IP address as `verify-full` does.
    writer = await SteadyWriter.start({
      ...login,
      ssl: Object.assign(ssl, { host: login.host }),
      everyMs: 50,
    });
  }, 900_000);
  afterAll(async () => {
    await writer?.stop();
    await machines.remove();
  });
  stopAtFirstFailure(machines, tutorial);

  it('PgBouncer starts once its package is installed', async () => {
    expect(await ctl(2, 'edit-config --force -s tenure.pgbouncer=true')).toContain(
      'apt install pgbouncer',
    );
    await installOptional([db(1), db(2), db(3)]);
    await expect
      .poll(() => openPorts(db(4), db(2), 'bob'), { timeout: 120_000, interval: 1000 })
      .toEqual(PORTS);
  });

  it('a client list and a pg_hba rule hold on every port', async () => {
    await allow(1);
    expect(await openPorts(db(4), db(2), 'app')).toEqual([]);
    await ctl(3, `edit-config --force --add postgresql.pg_hba='host all bob all reject'`);
    expect(await openPorts(db(3), db(2), 'app')).toEqual(PORTS);
    expect(await openPorts(db(3), db(2), 'bob')).toEqual([]);
  });

  it('backups on S3 and a larger shared_buffers need one rolling restart', async () => {
    await serveBucket(db(3), 'backups');
    await ctl(
      3,
      `secret set --secrets-file - <<< $'repo1-s3-key=access-key\\nrepo1-s3-key-secret=secret-key'`,
    );
    expect(
      await ctl(1, `edit-config --force -s 'tenure.backup=${BACKUP}' -p shared_buffers=600MB`),
    ).toMatch(/db1, db2, db3: a restart is needed for archive_mode, shared_buffers/);
    await ctl(1, 'restart --rolling --pending --force');
    await eventually(db(2), 'sudo tenurectl backup list', /\d{8}-\d{6}F/);
    expect(await ctl(2, 'show-config')).not.toContain('secret-key');
  });

  it('a rotation that is killed at each step continues, and causes no failover', async () => {
    const leader = await primary();
    const before = await psql(leader, TIMELINE);
    expect(await killAtEachStep(db(2), 'rotate --force')).toBeGreaterThan(4);
    await fetchCa();
    expect(await killAtEachStep(db(1), 'rotate --finish --force')).toBeGreaterThan(2);
    expect(await psql(leader, TIMELINE)).toBe(before);
    await expectNoLostRow(db(2), writer);
  });

  it('a machine is replaced, once the new one has the packages', async () => {
    await db(1).run('sudo cp -r /etc/tenure /root/old');
    if ((await primary()) === db(1)) await ctl(2, '--strict switchover --force --candidate db2');
    expect(await ctl(2, 'member remove db1 --force')).toContain('tenurectl rotate');
    await expect(joinThrough(db(2), db(4))).rejects.toThrow(
      /^(?=.*install pgbouncer)(?=.*install pgbackrest)/s,
    );
    await installOptional([db(4)]);
    await joinThrough(db(2), db(4));
    expect(await etcdVoters(db(4))).toEqual(['db2', 'db3', 'db4']);
  });

  it('the new machine leads with the same settings, rules and archive', async () => {
    await ctl(4, '--strict switchover --force --candidate db4');
    await expectNoLostRow(db(4), writer);
    expect(await psql(db(4), 'SHOW shared_buffers')).toBe('600MB');
    const file = await psql(db(4), 'SELECT pg_walfile_name(pg_switch_wal())');
    await eventually(db(3), 'sudo find /srv/s3/backups/postgres/archive', new RegExp(`${file}-`));
    expect(await openPorts(db(3), db(4), 'app')).toEqual(PORTS);
    expect(await openPorts(db(3), db(4), 'bob')).toEqual([]);
    expect(await openPorts(db(1), db(4), 'app')).toEqual([]);
  });

  it("a rotation ends the old machine's credentials", async () => {
    // Otherwise its address alone would be refused.
    await allow(1, 11);
    expect((await withOldCredentials(db(4))).join('|')).toMatch(/etcdserver.*systemid.*\|200$/s);
    const before = await psql(db(4), TIMELINE);
    await ctl(3, 'rotate --force');
    await fetchCa();
    await ctl(4, 'rotate --finish --force');
    for (const server of [db(2), db(3), db(4)])
      expect(await withOldCredentials(server)).toEqual([
        expect.stringMatching(/alert (unknown ca|bad certificate)/),
        expect.stringContaining('password authentication failed'),
        '401',
      ]);
    expect(await psql(db(4), TIMELINE)).toBe(before);
  });

  it('doctor is content, and a failover loses no acknowledged row', async () => {
    await ctl(2, 'backup create --type incr');
    await eventually(db(2), 'sudo tenurectl doctor', /0 errors, 0 warnings, 0 incomplete/);
    await db(4).cutPower();
    await expectNoLostRow(db(3), writer);
  });
});
