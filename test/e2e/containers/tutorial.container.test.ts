/** The tutorial on Debian machines with systemd and the .deb. Each test builds on the previous one. */
import { rootCertificates } from 'node:tls';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { connect, guarantee, query, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import {
  expectNoLostRow,
  primaryBehind,
  psql,
  standbys,
  stopAtFirstFailure,
} from './cluster-checks.ts';
import { type Machine, Machines } from './machines.ts';
import { etcdctl, etcdStatus, etcdVoters, loginAt, Tutorial } from './tutorial.ts';

const TOKEN = /tenure1\.[0-9a-f]{64}\.[0-9a-f]{32}/;

const machines = new Machines();
const tutorial = new Tutorial(machines);
const db = (number: number): Machine => machines.get(`db${number}`);
let writer: SteadyWriter | undefined;

beforeAll(async () => {
  await machines.boot(4);
  await tutorial.install();
});
afterAll(async () => {
  await writer?.stop();
  await machines.remove();
});
stopAtFirstFailure(machines, tutorial);

describe('a new cluster', () => {
  it('is created by one command on each machine', async () => {
    await tutorial.follow('Start the first machine');
    await tutorial.follow('Join the other machines');
    expect(await etcdVoters(db(1))).toEqual(['db1', 'db2', 'db3']);
    expect((await etcdStatus(db(1))).leads).toBe(false);
  });

  it('gives doctor nothing to report but the missing backups', async () => {
    await tutorial.follow('Check the cluster');
    expect(await standbys(db(1))).toEqual(['db2', 'db3']);
  });

  it('has its primary behind port 5000 of every machine, with verified TLS', async () => {
    await tutorial.follow('Connect');
    for (const number of [1, 2, 3]) expect(await primaryBehind(db(number))).toBe(db(1).address);
    const { ssl, ...plain } = await loginAt(db(2));
    const otherCa = { ...plain, ssl: { ...ssl, ca: rootCertificates[0] ?? '' } };
    await expect(connect(otherCa)).rejects.toThrow(/self-signed certificate|unable to verify/);
    await expect(connect(plain)).rejects.toThrow(/no encryption/);
  });

  it('takes a setting from any machine', async () => {
    await tutorial.follow('Change a setting');
    expect(await psql(db(2), 'SHOW work_mem')).toBe('16MB');
  });

  it.each([1, 2])('lets no other user of db%i read a secret', async (number) => {
    const machine = db(number);
    await machine.run(
      `{ sudo awk '/^[a-z]+: / { print $2 }' /etc/tenure/passwords.yml
         sudo awk 'FNR == 3' /etc/tenure/tls/ca.key /etc/tenure/tls/machine.key; } > /dev/shm/secrets`,
    );
    const places =
      '/etc /var/lib/tenure /var/lib/postgresql /var/log /run /tmp /proc/[0-9]*/cmdline';
    const search = `grep -rlsF -D skip -f /dev/shm/secrets ${places}`;
    expect((await machine.type(`sudo ${search}`)).output).toContain('/etc/tenure/tls/ca.key');
    expect((await machine.type(search)).output).toBe('');
  });
});

describe('a refusal', () => {
  /** What a join or a write would change, in the cluster and on the machine that asks. */
  const state = () =>
    Promise.all([
      db(1).run(`${etcdctl(db(1))} member list`),
      db(1).run('sudo tenurectl show-config; sudo cat /etc/tenure/haproxy.cfg'),
      db(4).run('sudo find /etc/tenure /etc/systemd/system /var/lib/postgresql -maxdepth 2'),
      db(4).run('pg_lsclusters; cat /etc/postgresql/*/main/start.conf; ls /var/lib'),
    ]);
  let before: string[];

  async function expectRefusal(machine: Machine, command: string, message: RegExp): Promise<void> {
    before ??= await state();
    const { code, output } = await machine.type(command);
    expect(output).toMatch(message);
    expect(code).toBe(1);
    expect(await state()).toEqual(before);
  }
  const join = (token: string) =>
    `sudo tenurectl join ${db(1).address} --token ${token} --stop-postgresql`;
  const newToken = async (options = '') =>
    TOKEN.exec(await db(1).run(`sudo tenurectl join-token create ${options}`))?.[0] ?? '';

  it('meets a wrong token', async () => {
    const wrong = `${tutorial.values.token?.slice(0, -32)}${'0'.repeat(32)}`;
    await expectRefusal(db(4), join(wrong), /refused the join: the token is not valid/);
  });

  it('meets a used-up token', async () => {
    await expectRefusal(db(4), join(tutorial.values.token ?? ''), /the token is used up/);
  });

  it('meets an expired token', async () => {
    const token = await newToken('--ttl 1s');
    const expiry = performance.now() + 1000;
    await waitFor('the end of its lifetime', 10_000, () => performance.now() > expiry);
    await expectRefusal(db(4), join(token), /the token expired at/);
  });

  it('meets a certificate of another CA', async () => {
    const fingerprint = await db(1).run(
      `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=db1 -keyout other.key -out other.crt 2> /dev/null
       openssl x509 -in other.crt -outform der | sha256sum | cut -c 1-64`,
    );
    const token = `tenure1.${fingerprint}.${(await newToken()).slice(-32)}`;
    await expectRefusal(db(4), join(token), /does not belong to the cluster of this token/);
    const url = `https://${db(1).address}:2379/version`;
    // With TLS 1.3, the refusal comes after the handshake, and a reset can hide its reason.
    const read = (identity: string) =>
      `sudo curl -sS --tls-max 1.2 --cacert /etc/tenure/tls/ca.crt --cert ${identity}.crt --key ${identity}.key ${url} || exit 1`;
    expect(await db(1).run(read('/etc/tenure/tls/machine'))).toContain('"etcdserver"');
    await expectRefusal(db(1), read('other'), /alert (unknown ca|bad certificate)/);
  });

  it('meets a write with a viewer token, and a read without a token', async () => {
    await tutorial.follow('Give read-only access');
    const curl = `curl -sS --cacert /etc/tenure/tls/ca.crt -w ' %{http_code}' https://${db(1).address}:8008/config`;
    const write = `${curl} -H 'Authorization: Bearer ${tutorial.values.viewer}' -X PATCH -d '{"ttl": 60}'`;
    expect(await db(2).run(write)).toMatch(
      /has the role viewer, but this request needs the role operator 403$/,
    );
    expect(await db(2).run(curl)).toMatch(/ 401$/);
    expect(await state()).toEqual(before);
  });
});

describe('under a writer', () => {
  let writing: SteadyWriter;

  it('the first machine loses power, and no acknowledged row is lost', async () => {
    writing = await SteadyWriter.start({ ...(await loginAt(db(2))), everyMs: 20 });
    writer = writing;
    await writing.acknowledges(20);
    await db(1).cutPower();
    await expectNoLostRow(db(2), writing);
  });

  it('it is removed, and a fourth machine takes its place', async () => {
    await tutorial.follow('Replace a dead machine');
    expect(await etcdVoters(db(4))).toEqual(['db2', 'db3', 'db4']);
    const primary = await primaryBehind(db(4));
    for (const machine of [db(2), db(3), db(4)]) {
      expect(await primaryBehind(machine)).toBe(primary);
      expect(await machine.run('sudo cat /etc/tenure/haproxy.cfg')).not.toContain(db(1).address);
    }
    const sync = await db(4).run(`${etcdctl(db(4))} get /service/shop/sync --print-value-only`);
    expect(sync).toMatch(/"leader":"db[23]"/);
    expect(sync).not.toContain('db1');
    const slots = 'SELECT slot_name FROM pg_replication_slots';
    expect(await query(await loginAt(db(4)), slots)).not.toContainEqual({ slot_name: 'db1' });
    await expectNoLostRow(db(4), writing);
  });

  it('the primary reboots, and comes back as a standby', async () => {
    const address = await primaryBehind(db(4));
    const primary = address === db(2).address ? db(2) : db(3);
    await primary.reboot();
    await guarantee('no recovery', () =>
      waitFor(
        `${primary.name} to stream, seen through its own HAProxy`,
        120_000,
        async () => (await standbys(primary)).includes(primary.name),
        500,
      ),
    );
    await expectNoLostRow(primary, writing);
    expect(await primary.run('systemctl is-system-running')).toBe('running');
    await tutorial.follow('Check the result');
  });
});
