/**
 * Run by ipv6-only.real.test.ts inside namespaces in which only loopback has an IPv4 address. Prints the steps that
 * failed, by name. Each step continues where the previous one ended, also after a failure.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { basename } from 'node:path';
import { messageOf } from '../../../src/base/errors.ts';
import { sendCancelRequest } from '../../support/lab/cancel.ts';
import { connect, type Lab, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { Network, withRights } from '../../support/lab/network.ts';
import { run } from '../../support/lab/run.ts';
import { runScript } from '../../support/lab/script.ts';
import { INIT, PORTS, succeeded, TestMachine, tokenIn } from '../site.ts';
import { archiveAll } from '../storage.ts';
import { CLIENTS, type ClientName, compileClients, firstResult } from './clients.ts';

const DEADLINE_MS = 90_000;
const PASSWORD = 'secret';
const SERVER = 'SELECT host(inet_server_addr())';
const QUERY_CANCELED = '57014';
/** Findings about the PgBouncer of Debian 12. */
const OLD_PGBOUNCER = ['poolers.prepared-statements', 'poolers.startup-hang'];

/** Has to find its address by itself. */
class Machine extends TestMachine {
  override get identity(): string[] {
    return ['--name', this.name, '--memory', '256MB'];
  }

  inside(script: string): Promise<string> {
    return run([...withRights(this.enter), 'sh', '-ec', script]);
  }
}

function eventually(what: string, probe: () => Promise<string>, wanted: RegExp): Promise<unknown> {
  const matches = async (seen: (text: string) => void): Promise<boolean> => {
    const text = await probe();
    seen(text);
    return wanted.test(text);
  };
  return waitFor(what, DEADLINE_MS, matches, 1000);
}

const leadsTo = (from: TestMachine, port: number, to: TestMachine) =>
  eventually(
    `port ${port} of ${from.name} to lead to ${to.name}`,
    async () => String(await from.values(SERVER, port)),
    new RegExp(`^${to.address}$`),
  );

function logTails(lab: Lab): string {
  const tail = (log: string) => readFileSync(log, 'utf8').split('\n').slice(-12).join('\n');
  const logs = lab.logs.filter((log) => existsSync(log) && basename(log).startsWith('tenure'));
  return logs.map((log) => `== ${log}\n${tail(log)}`).join('\n');
}

await runScript(async (lab) => {
  const network = await Network.create(['db1', 'db2', 'db3', 'dr1'], 6);
  const machine = (name: string): Machine => {
    const { address, enter = [] } = network.place(name);
    return new Machine(lab, name, address, {}, [...enter]);
  };
  const [db1, db2, db3, dr1] = [machine('db1'), machine('db2'), machine('db3'), machine('dr1')];
  const failures: Record<string, string> = {};
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    await work().catch((error: unknown) => {
      failures[name] = messageOf(error);
      failures.logs ??= logTails(lab);
    });
  };

  const ipv4 = Object.values(networkInterfaces())
    .flatMap((list) => list ?? [])
    .filter(({ family }) => family === 'IPv4');
  assert.deepEqual(
    ipv4.map(({ address }) => address),
    ['127.0.0.1'],
  );
  // On db2, a socket on :: takes no IPv4 clients. On db3, connections come from a temporary address.
  await db2.inside('echo 1 > /proc/sys/net/ipv6/bindv6only');
  await db3.inside(`echo 2 > /proc/sys/net/ipv6/conf/eth0/use_tempaddr
    ip address change ${db3.address}/64 dev eth0 nodad mngtmpaddr`);
  await eventually(
    'a temporary address',
    () => db3.inside(`ip route get ${db1.address}`),
    /src (?!\S+::13 )/,
  );

  const printed = await db1.setUp(
    ...INIT,
    '--pgbouncer',
    '--backup-repository',
    lab.path('backups'),
  );
  const contact = /tenurectl join (\S+)/.exec(printed)?.[1] ?? '';
  for (const one of [db2, db3]) await one.setUp('join', contact, '--token', tokenIn(printed));
  const writer = await SteadyWriter.start({ ...db3.login(PORTS.primary), everyMs: 50 });
  const hasEveryRow = async (primary: TestMachine): Promise<void> => {
    const client = await connect(primary.login(PORTS.postgres));
    assert.deepEqual(await writer.missing(client).finally(() => client.end()), []);
  };

  await step('three etcd voters at their lasting addresses', async () => {
    assert.ok(printed.includes(`https://[${db1.address}]:${PORTS.rest}/ui`), printed);
    const members = async () => succeeded(await db2.run('member', 'list'));
    await eventually('three voters', members, /(\| (voter|leader) .*){3}/s);
    assert.match(await members(), new RegExp(`db3 .*${db3.address} `));
    assert.ok(succeeded(await db2.ctl('list')).includes(`[${db3.address}]:${PORTS.postgres}`));
  });

  await step('HAProxy and PgBouncer', async () => {
    for (const one of [db1, db2, db3])
      for (const port of [PORTS.primary, PORTS.pgbouncer]) await leadsTo(one, port, db1);
  });

  await step('a cancel request to a replica', async () => {
    const session = await db2.connect(PORTS.replicas);
    const outcome = session.query('SELECT pg_sleep(15)').catch(({ code }) => code);
    const sleeping =
      "SELECT pid FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND application_name <> 'Tenure'";
    const sleepers = () => Promise.all([db1, db2, db3].map((one) => one.values(sleeping)));
    await eventually('the statement', async () => String(await sleepers()), /\d/);
    await sendCancelRequest(session);
    assert.equal(await outcome.finally(() => session.end()), QUERY_CANCELED);
  });

  await db1.values(`CREATE ROLE app LOGIN PASSWORD '${PASSWORD}'`);
  await compileClients(lab);
  for (const name of Object.keys(CLIENTS) as ClientName[])
    await step(name, async () => {
      const flags = ['-U', 'app', '--dbname', 'postgres', '--driver', CLIENTS[name].driver];
      if (name.includes('PgBouncer')) flags.push('--pgbouncer');
      const output = succeeded(await db2.run('connection', ...flags));
      const text = output.replace(/^Note: .*/m, '').trim();
      const ask = () => firstResult(lab, name, text, SERVER, { password: PASSWORD });
      // A driver's timeout of 2 s can also end a login that is only slow.
      let { answer } = await ask();
      if (answer !== db1.address) ({ answer } = await ask());
      assert.equal(answer, db1.address, `${answer}\n${text}`);
    });

  await step('a backup from a standby, and its verification', async () => {
    await archiveAll(db1);
    assert.match(
      succeeded(await db1.ctl('backup', 'create')),
      /^(?!.*Warning).*created on db[23]/s,
    );
    succeeded(await db1.ctl('backup', 'verify'));
  });

  await step('doctor', () =>
    eventually(
      'a clean report',
      async () => {
        const { findings, unchecked } = await db2.doctor();
        const about = findings.filter(
          ({ id }) => id !== 'etcd.version' && !OLD_PGBOUNCER.includes(id),
        );
        return JSON.stringify([...about, ...unchecked]);
      },
      /^\[\]$/,
    ),
  );

  await step('the list of client networks', async () => {
    const ports = [PORTS.primary, PORTS.pgbouncer, PORTS.postgres];
    const admitted = (port: number) =>
      db2.values(SERVER, port).then(
        () => 'admitted',
        () => 'refused',
      );
    const outcomes = async () => String(await Promise.all(ports.map(admitted)));
    try {
      await db1.edit('-s', 'tenure.client_networks=[2001:db8:ffff::/48]');
      await eventually('three refusals', outcomes, /^refused,refused,refused$/);
    } finally {
      await db1.edit('-s', `tenure.client_networks=[${network.clientsAddress}]`);
    }
    await eventually('three logins', outcomes, /^admitted,admitted,admitted$/);
  });

  await step('a switchover', async () => {
    succeeded(await db1.ctl('switchover', '--candidate', 'db2', '--force'));
    await leadsTo(db1, PORTS.pgbouncer, db2);
    await writer.acknowledges(10);
    await hasEveryRow(db2);
  });

  await step('a takeover, and the return of the former primary', async () => {
    const status = async () => (await db1.ctl('why')).text;
    await eventually('a takeover to be possible', status, /Takeover: possible/);
    await network.unplug('db2');
    await db2.powerOff();
    try {
      await writer.acknowledges(10);
      await eventually('the cause', async () => (await db1.ctl('history')).text, /takeover/);
    } finally {
      await network.plugIn('db2');
      await db2.powerOn();
    }
    const streaming = "SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'";
    await eventually(
      'db2 to stream',
      async () => String(await db1.values(streaming, PORTS.primary)),
      /db2/,
    );
  });

  await step('a second site, and a move to it', async () => {
    const token = await db1.newToken();
    await dr1.setUp('init', '--standby-of', db1.contact, '--token', token, '--scope', 'west');
    await writer.acknowledges(10);
    succeeded(await db1.ctl('switchover-site', '--force'));
    assert.deepEqual(await dr1.values('SELECT pg_is_in_recovery()'), [false]);
    await hasEveryRow(dr1);
  });

  await writer.stop();
  process.stdout.write(JSON.stringify(failures));
  return 0;
});
