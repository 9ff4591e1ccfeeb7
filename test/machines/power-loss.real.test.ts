/** The shortest path through `init`, `join` and a power loss. CI runs it for every commit, so keep it short. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, guarantee, Lab, SteadyWriter } from '../support/lab/index.ts';
import { PATIENTLY } from './etcd/etcd-site.ts';
import { found, PORTS, siteIn, type TestMachine } from './site.ts';

let lab: Lab;
let [db1, db2, db3] = [] as unknown as [TestMachine, TestMachine, TestMachine];
let writer: SteadyWriter;

async function missingOn(machine: TestMachine, port: number): Promise<readonly number[]> {
  const client = await connect(machine.login(port));
  return writer.missing(client).finally(() => client.end());
}

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab);
  [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
  await found([db1, db2, db3]);
  writer = await SteadyWriter.start({ ...db2.login(PORTS.primary), everyMs: 25 });
}, 360_000);
afterAll(async () => {
  await writer?.stop();
  await lab.close();
});

it("keeps every acknowledged row through the primary's power loss", async () => {
  await writer.acknowledges(20);
  await db1.powerOff();
  await writer.acknowledges(20, 120_000);
  await writer.stop();
  const missing = await missingOn(db2, PORTS.primary);
  await guarantee('lost commit', () => expect(missing).toEqual([]));
});

it('takes the machine back as a standby with every row', async () => {
  await db1.powerOn();
  const standbys = "SELECT application_name FROM pg_stat_replication WHERE state = 'streaming'";
  await guarantee('no recovery', async () => {
    await expect.poll(() => db1.values(standbys, PORTS.primary), PATIENTLY).toContain('db1');
    await expect.poll(() => missingOn(db1, PORTS.postgres), PATIENTLY).toEqual([]);
  });
});
