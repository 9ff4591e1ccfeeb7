/** Commands whose write reaches etcd, and whose answer does not come back. */
import { readFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { EtcdAdmin } from '../../src/store/etcd/admin.ts';
import { CHECKOUT, Etcd, Lab } from '../support/lab/index.ts';

const CONFIG = '/service/shop/config';

let lab: Lab;
let etcd: Etcd;
let address: string;
const sockets = new Set<Socket>();

/** Goes silent on each connection that carries one of these words, which only the writes contain. */
const proxy = createServer((client) => {
  const { hostname, port } = new URL(etcd.member(0).url);
  const server = connect(Number(port), hostname);
  server.pipe(client);
  client.on('data', (data) => {
    if (data.includes('unanswered') || data.includes('undelivered')) server.unpipe(client);
    if (!data.includes('undelivered')) server.write(data);
  });
  for (const socket of [client, server]) sockets.add(socket.on('error', () => undefined));
});

beforeAll(async () => {
  lab = Lab.open();
  etcd = await Etcd.start(lab);
  await etcd.put(CONFIG, '{"ttl":30}');
  await new Promise<void>((resolve) => proxy.listen(0, '127.0.0.1', resolve));
  address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
});
afterAll(async () => {
  for (const socket of sockets) socket.destroy();
  proxy.close();
  await lab.close();
});

async function setNote(note: string): Promise<{ code: number | null; text: string }> {
  const edit = ['edit-config', 'shop', '--force', '-s', `note=${note}`];
  const running = await lab.spawn(
    [join(CHECKOUT, 'bin/tenurectl'), '-d', `etcd3://${address}`, ...edit],
    { name: note, cwd: lab.path('commands') },
  );
  const { code } = await running.exited;
  return { code, text: readFileSync(running.log, 'utf8') };
}

it('edit-config reports a change that etcd has stored', async () => {
  const outcome = await setNote('unanswered');
  expect((await etcd.get(CONFIG))?.value).toContain('unanswered');
  expect(outcome).toEqual({ code: 0, text: expect.stringContaining('Configuration changed') });
}, 120_000);

it('edit-config says that the outcome is unknown if the change does not appear', async () => {
  expect(await setNote('undelivered')).toEqual({
    code: 1,
    text: expect.stringMatching(/may still take effect.*tenurectl show-config/),
  });
}, 120_000);

it("the machines' commands recognize their stored write", async () => {
  const admin = new EtcdAdmin({ urls: [`http://${address}`] }, new RealClock());
  const written = admin.replace('/machines', 0, { '/machines': 'unanswered' });
  expect(await written.finally(() => admin.close())).toBe(true);
}, 120_000);
