/** Notifications in a cluster of `init` and `join`. The cases share the cluster and build on each other. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { INIT, siteIn, succeeded, type TestMachine, tokenIn } from '../machines/site.ts';
import { Lab, SCALED_TIME, waitFor } from '../support/lab/index.ts';
import { type Receiver, startReceiver } from '../support/lab/receiver.ts';

const TOKEN = 'T0K3N';

let lab: Lab;
let receiver: Receiver;
let db1: TestMachine;
let db2: TestMachine;
let db3: TestMachine;

const arrival = (matches: (message: Receiver['messages'][number]) => boolean) =>
  waitFor('a message', 120_000, (seen) => {
    seen(
      receiver.messages.map(({ sender, state, title }) => `${sender} ${state} ${title}`).join('\n'),
    );
    return receiver.messages.find(matches);
  });

/** Findings that begin together share a message, and another may give it its title. */
const lacksBackups = ({ findings = [] }: Receiver['messages'][number]) =>
  findings.some(({ id }) => id === 'backup.not-configured');

const journalOf = ({ layout }: TestMachine) =>
  readFileSync(join(layout.databases, 'shop.tenure/notifications.json'), 'utf8');

beforeAll(async () => {
  lab = Lab.open();
  receiver = await startReceiver();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
  const text = await db1.setUp(...INIT);
  expect(text).toContain('sudo tenurectl secret set notify-webhook');
  await db1.admit(tokenIn(text), db2, db3);
}, 400_000);
afterAll(async () => {
  receiver.close();
  await lab.close();
});

it('is set with one command, and tested through every daemon', async () => {
  expect(await db1.ctl('notify', 'test')).toEqual({
    code: 1,
    text: expect.stringContaining('no receiver is set'),
  });
  writeFileSync(
    join(lab.folder, 'secrets'),
    `notify-webhook=${receiver.url}/${TOKEN}\nnotify-heartbeat=${receiver.url}/beat-${TOKEN}\nnotify-command=tee -a ${join(lab.folder, 'mail')}`,
  );
  expect(
    succeeded(await db2.run('secret', 'set', '--secrets-file', join(lab.folder, 'secrets'))),
  ).toContain('Up to date: db1, db2, db3.');
  await arrival(lacksBackups);
  expect(receiver.requests.map(({ line }) => line)).toContain(`GET /beat-${TOKEN}`);
  expect(succeeded(await db3.ctl('notify', 'test')).match(/status 200|code 0/g)).toHaveLength(9);
  expect(readFileSync(join(lab.folder, 'mail'), 'utf8')).toContain(
    'Subject: [shop] INFO: Test message from db2.',
  );
  receiver.answer = 404;
  const failed = await db3.ctl('notify', 'test');
  receiver.answer = 200;
  expect(failed).toEqual({
    code: 1,
    text: expect.stringContaining('db1: webhook: FAILED: answered with HTTP status 404'),
  });
}, 400_000);

it('reports a failover, also when its sender and etcd die, and then the survivor that it is isolated', async () => {
  // A member that has not heard of a delivery would repeat it, ahead of the failover.
  const knowsDeliveries = (journal: string) =>
    journal.includes('backup.not-configured') && JSON.parse(journal).journal.pending.length === 0;
  await waitFor('the copies', 60_000, () => [db2, db3].map(journalOf).every(knowsDeliveries));
  receiver.answer = 'never';
  await db1.powerOff();
  const first = await arrival(({ event }) => event === 'failover');
  expect(first.failover).toMatchObject({ from: 'db1', cause: expect.stringContaining('db1') });
  const [sender, survivor] = first.sender === 'db2' ? [db2, db3] : [db3, db2];
  await waitFor('the copy', 60_000, () => journalOf(survivor).includes(first.id));
  await sender.powerOff();
  await survivor.powerOff();
  receiver.answer = 200;
  const restartedAt = performance.now();
  await survivor.powerOn();
  await arrival(({ id, arrivedAt }) => id === first.id && arrivedAt > restartedAt);
  await arrival(({ event }) => event === 'isolated');
}, 400_000);

it('has repeated no open finding, and logged no URL', () => {
  expect(receiver.messages.filter(lacksBackups)).toHaveLength(1);
  const logs = lab.logs.map((file) => readFileSync(file, 'utf8')).join('');
  expect(logs).toContain('notify-webhook: delivered');
  expect(logs).not.toContain(TOKEN);
});
