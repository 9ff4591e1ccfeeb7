/**
 * Run by copied-machine.real.test.ts inside namespaces. Prints the steps that failed, by name. Each step continues where
 * the previous one ended.
 */
import assert from 'node:assert/strict';
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../src/base/errors.ts';
import { isReachable } from '../../../src/base/net/accepts.ts';
import { editYaml } from '../../../src/machines/settings.ts';
import { waitFor } from '../../support/lab/index.ts';
import { Network } from '../../support/lab/network.ts';
import { run } from '../../support/lab/run.ts';
import { runScript } from '../../support/lab/script.ts';
import { etcdctl } from '../etcd/etcd-site.ts';
import { found, PORTS, succeeded, TestMachine } from '../site.ts';

const DEADLINE_MS = 90_000;
const SENDERS = `SELECT application_name || ' ' || host(client_addr) FROM pg_stat_replication
  WHERE state = 'streaming' ORDER BY 1`;
const WAITS = /waiting: this machine does not have the address/g;
/** The logs of the daemon, etcd and tenure-machine. */
const LOGS = ['tenure.log', 'tenure-etcd.log', 'tenurectl.log'];

/** Runs with the right to configure the network, which the machine's own programs lack. */
const inside = ({ enter }: TestMachine, script: string): Promise<string> =>
  run([...enter.slice(0, enter.indexOf('setpriv')), 'sh', '-ec', script]);

function logOf({ layout }: TestMachine, name: string): string {
  const file = join(layout.root, name);
  return existsSync(file) ? readFileSync(file, 'utf8') : '';
}

const waitsIn = (machine: TestMachine, log: string): number =>
  logOf(machine, log).match(WAITS)?.length ?? 0;

await runScript(async (lab) => {
  const network = await Network.create(['db1', 'db2', 'db3', 'elsewhere']);
  const machine = (name: string): TestMachine => {
    const { address, enter = [] } = network.place(name);
    return new TestMachine(lab, name, address, {}, [...enter]);
  };
  const [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
  const elsewhere = machine('elsewhere');
  const failures: Record<string, string> = {};
  const step = async (name: string, work: () => Promise<unknown>): Promise<void> => {
    if (Object.keys(failures).length > 0) return;
    await work().catch((error: unknown) => {
      failures[name] = messageOf(error);
    });
  };
  const streams = (...senders: string[]) =>
    waitFor(`${senders} to stream`, DEADLINE_MS, async (seen) => {
      const now = String(await db1.values(SENDERS));
      seen(now);
      return now === String(senders);
    });
  const bothStream = () => streams(`db2 ${db2.address}`, `db3 ${db3.address}`);
  const etcdMembers = () => etcdctl(db1, 'member', 'list');

  await found([db1, db2, db3], '--pgbouncer');
  await db3.powerOff();
  const copy = await db3.copyTo('copy', elsewhere.enter);
  const members = await etcdMembers();

  async function bootUntilItWaits(one: TestMachine): Promise<void> {
    for (const name of LOGS) rmSync(join(one.layout.root, name), { force: true });
    await one.powerOn();
    await waitFor('each service to wait for the address', DEADLINE_MS, async (seen) => {
      seen(LOGS.map((name) => logOf(one, name).slice(-300)).join('\n'));
      return LOGS.every((name) => waitsIn(one, name) > 0) || (await harm()) !== null;
    });
    assert.equal(await harm(), null);
  }

  async function harm(): Promise<string | null> {
    if (String(await db1.values(SENDERS)).includes(elsewhere.address)) return 'the copy streams';
    return (await etcdMembers()) === members ? null : "etcd's members have changed";
  }

  async function isIdle(): Promise<void> {
    for (const port of [PORTS.primary, PORTS.replicas])
      await waitFor(`port ${port} to close`, DEADLINE_MS, async () => {
        return !(await isReachable(elsewhere.address, port));
      });
    assert.equal(await harm(), null);
    const listening = await inside(elsewhere, 'ss -Hltn');
    assert.doesNotMatch(listening, new RegExp(`:(${PORTS.postgres}|${PORTS.etcdClient}) `));
    for (const name of LOGS) assert.equal(waitsIn(copy, name), 1, name);
  }

  await step('a copy boots while the original is off, and may bind any address', async () => {
    await inside(elsewhere, 'echo 1 > /proc/sys/net/ipv4/ip_nonlocal_bind');
    await bootUntilItWaits(copy);
    await streams(`db2 ${db2.address}`);
    await isIdle();
  });

  await step('the original boots, and gets its address late', async () => {
    await inside(db3, 'ip address flush dev eth0');
    await bootUntilItWaits(db3);
    await inside(db3, `ip address add ${db3.address}/24 dev eth0`);
    await bothStream();
    for (const port of [PORTS.primary, PORTS.pgbouncer])
      await waitFor(`port ${port} of db3`, DEADLINE_MS, () => db3.values('SELECT 1', port));
    await isIdle();
  });

  await step('a copy with published ports boots beside the original', async () => {
    await copy.powerOff();
    await editYaml(copy.layout.machine, { published: true });
    await editYaml(copy.layout.tenure, {
      'restapi.listen': `0.0.0.0:${PORTS.rest}`,
      'postgresql.listen': `0.0.0.0:${PORTS.postgres}`,
    });
    await bootUntilItWaits(copy);
    await bothStream();
    await isIdle();
  });

  await step('commands on the copy leave the original in the cluster', async () => {
    const moved = await copy.run('member', 'set-address', elsewhere.address, '--force');
    assert.match(moved.text, /db3 still answers at .*, so this machine is a copy/);
    assert.doesNotMatch(succeeded(await copy.run('leave', '--force')), /run there: /);
    await copy.powerOff();
    assert.equal(await harm(), null);
    assert.deepEqual(Object.keys(await db1.etcdRoles()), ['db1', 'db2', 'db3']);
  });

  await step('the original starts with published ports', async () => {
    await db3.powerOff();
    await streams(`db2 ${db2.address}`);
    await editYaml(db3.layout.machine, { published: true });
    await db3.powerOn();
    await bothStream();
    await waitFor('tenure-machine', DEADLINE_MS, () => isReachable(db3.address, PORTS.machine));
    await waitFor('etcd', DEADLINE_MS, () => isReachable(db3.address, PORTS.etcdClient));
  });

  await step('a running machine gets another address', async () => {
    const address = db2.address.replace(/\d+$/, '32');
    const data = join(db2.layout.databases, 'shop');
    await inside(db2, `ip address flush dev eth0; ip address add ${address}/24 dev eth0`);
    await waitFor('its daemon to wait', DEADLINE_MS, () => waitsIn(db2, 'tenure.log') > 0);
    assert.ok(readdirSync(data).includes('standby.signal'));
    succeeded(await db2.run('member', 'set-address', address, '--force'));
    await streams(`db2 ${address}`, `db3 ${db3.address}`);
  });

  process.stdout.write(JSON.stringify(failures));
  return 0;
});
