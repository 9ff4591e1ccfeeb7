/** One cluster from `init` to the replacement of a dead machine. Each test builds on the previous one. */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { etcdProcesses } from '../../../src/machines/system/processes.ts';
import { connect, guarantee, Lab, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { etcdctl } from '../etcd/etcd-site.ts';
import { expectStreaming, SOON } from '../rotation/rotation-site.ts';
import { INIT, PORTS, siteIn, succeeded, type TestMachine, tokenIn } from '../site.ts';

let lab: Lab;
let [db1, db2, db3, db4] = [] as unknown as [TestMachine, TestMachine, TestMachine, TestMachine];
let token: string;
let writer: SteadyWriter | undefined;

const REGISTRY = '/service/shop/tenure/machines';
const SLOTS = 'SELECT slot_name FROM pg_replication_slots ORDER BY 1';

beforeAll(() => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, db3, db4] = [machine('db1'), machine('db2'), machine('db3'), machine('db4')];
});
afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

async function refusedJoin(text: string): Promise<string> {
  const outcome = await db4.run('join', db1.contact, '--token', text, ...db4.identity);
  expect(outcome.code).toBe(1);
  expect(readdirSync(db4.layout.root)).toEqual([]);
  return outcome.text;
}

describe('a cluster that init and join set up', () => {
  it('is only described by a dry run', async () => {
    const text = succeeded(await db1.run(...INIT, ...db1.identity, '--dry-run'));
    expect(text).toContain(db1.layout.haproxy);
    expect(readdirSync(db1.layout.root)).toEqual([]);
  });

  it('begins with a primary behind HAProxy, TLS only, and private files', async () => {
    const text = await db1.setUp(...INIT);
    token = tokenIn(text);
    expect(text).toContain('db1 is the primary of cluster shop.');
    expect(await db1.values('SHOW shared_buffers', PORTS.primary)).toEqual(['64MB']);
    await expect(connect({ ...db1.login(PORTS.primary), ssl: false })).rejects.toThrow(/pg_hba/);
    const { etc } = db1.layout;
    const open = readdirSync(etc, { recursive: true, encoding: 'utf8' }).filter((name) => {
      const stats = statSync(join(etc, name));
      return stats.isFile() && (stats.mode & 0o077) !== 0;
    });
    expect(open).toEqual(['tls/ca.crt']);
    expect((await db1.ctl('list')).code).toBe(0);
  });

  it('gives the second machine a learner', async () => {
    expect(await db2.join(db1, token)).toContain('one voter (db1) and a learner (db2)');
  });

  it('advises no recovery while etcd is only slow', async () => {
    const pids = etcdProcesses(db1.layout.etcd).map(({ pid }) => pid);
    for (const pid of pids) process.kill(pid, 'SIGSTOP');
    onTestFinished(async () => {
      for (const pid of pids) process.kill(pid, 'SIGCONT');
      await expect.poll(async () => (await db1.run('member', 'list')).code, SOON).toBe(0);
    }, SOON.timeout);
    const outcomes = await Promise.all([db2.ctl('list'), db2.run('rotate', '--finish', '--force')]);
    for (const { text } of outcomes) expect(text).not.toContain('tenurectl recover');
    expect(outcomes[1].text).toContain('etcd may only be slow');
  });

  it('does not take a machine for removed because etcd has lost the list', async () => {
    const stored = await etcdctl(db1, 'get', REGISTRY, '--print-value-only');
    for (const machine of [db1, db2]) await machine.stop('serve-machine');
    await etcdctl(db1, 'del', REGISTRY);
    const { text } = await db1.run('leave', '--dry-run');
    await etcdctl(db1, 'put', REGISTRY, stored);
    for (const machine of [db1, db2]) await machine.start('serve-machine');
    expect(text).toMatch(/neither lists db1 nor records its removal.*Warning: it is not checked/s);
  });

  it('does not count a dead standby whose member key still says that it streams', async () => {
    const refusal = async () => (await db1.run('leave', '--dry-run')).text;
    await expect.poll(refusal, SOON).toContain('run tenurectl switchover');
    await db2.powerOff();
    onTestFinished(async () => {
      await db2.powerOn();
      await expectStreaming(db1, 1);
    }, SOON.timeout);
    expect(await refusal()).toContain('no standby streams, so it has the only current copy');
  });

  it('has three voters with the third machine', async () => {
    expect(await db3.join(db2, token)).toContain('etcd: 3 voters (db1, db2, db3).');
    expect((await db3.etcdRoles()).db1).toBe('voter');
    // On a busy test machine etcd is slow, and a check may time out.
    const findings = async () =>
      (await db3.doctor()).findings
        .map(({ id }) => id)
        .filter((id) => !id.includes('.slow') && id !== 'etcd.version');
    await expect.poll(findings, { timeout: 90_000 }).toEqual(['backup.not-configured']);
  });

  it("refuses a used-up, wrong or expired token, and another cluster's", async () => {
    const expiring = await db1.newToken('--ttl', '1s');
    const expires = performance.now() + 1000;
    expect(await refusedJoin(token)).toContain('the token is used up');
    expect(await refusedJoin(token.replace(/\w+$/, '0'.repeat(32)))).toContain('is not valid');
    expect(await refusedJoin(token.replace(/\w{64}/, '0'.repeat(64)))).toContain('another CA');
    await waitFor('the token to expire', 5000, () => performance.now() > expires);
    expect(await refusedJoin(expiring)).toContain('the token expired');
  });

  it('refuses to remove the leader', async () => {
    const { code, text } = await db2.run('member', 'remove', 'db1', '--force');
    expect([code, text]).toEqual([1, expect.stringContaining('db1 is the leader')]);
  });

  it('removes a dead primary, and goes back to one voter', async () => {
    const running = await SteadyWriter.start({ ...db2.login(PORTS.primary), everyMs: 25 });
    writer = running;
    await db1.powerOff();
    await running.acknowledges(5);
    const text = succeeded(await db2.run('member', 'remove', 'db1', '--force'));
    expect(text).toMatch(/one voter \(db.\) and a learner \(db.\)/);
    expect(await db2.values(SLOTS)).toEqual(['db3']);
    expect(await db3.values(SLOTS)).toEqual(['db2']);
    for (const { layout } of [db2, db3])
      for (const file of [layout.haproxy, layout.tenure])
        expect(readFileSync(file, 'utf8')).not.toContain(`${db1.address}:`);
  });

  it('admits a replacement through a survivor, and has lost no row', async () => {
    expect(await db4.join(db3, await db3.newToken())).toContain('3 voters (db2, db3, db4)');
    await writer?.acknowledges(5);
    await writer?.stop();
    const client = await connect(db4.login(PORTS.primary));
    const missing = await writer?.missing(client).finally(() => client.end());
    await guarantee('lost commit', () => expect(missing).toEqual([]));
  });

  it('stops a removed machine that returns, and keeps its data', async () => {
    await db1.powerOn();
    const { databases, caKey, removed } = db1.layout;
    await waitFor('db1 to learn of its removal', 60_000, () => existsSync(removed));
    await db1.stopped();
    expect(existsSync(join(databases, 'shop/PG_VERSION'))).toBe(true);
    expect(existsSync(caKey)).toBe(false);
  });
});
