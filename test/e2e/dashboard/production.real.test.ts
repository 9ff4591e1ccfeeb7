/**
 * The dashboard on the cluster that the manual builds: TLS, tokens, backups and a second site. Each test continues the
 * previous one. With TENURE_SCREENSHOTS, each also leaves pictures of the page in that folder.
 */
import { chmodSync, globSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { typeOn } from '../../health/repairs.ts';
import { found, PORTS, siteIn, succeeded, type TestMachine } from '../../machines/site.ts';
import { NO_SCHEDULE } from '../../machines/storage.ts';
import { Lab, SCALED_TIME, waitFor } from '../../support/lab/index.ts';
import { identify, signalAll } from '../../support/lab/processes.ts';
import { launchChromium, logIn } from './browser.ts';

vi.setConfig({ testTimeout: 240_000, hookTimeout: 400_000 });
const PATIENCE = { timeout: 60_000, interval: 250 };

let lab: Lab;
let browser: Browser;
let page: Page;
let [db1, db2, db3, dr1] = [] as unknown as [TestMachine, TestMachine, TestMachine, TestMachine];
let repository: string;
const faults: string[] = [];

const labelled = (name: string) => page.getByLabel(name, { exact: true });
const button = (name: string) => page.getByRole('button', { name, exact: true });
const card = (name: string) => page.getByRole('article', { name, exact: true });
const dialog = () => page.getByRole('dialog');
const why = async () => (await db2.ctl('why')).text;

async function shows(where: Locator, text: string | RegExp): Promise<void> {
  await expect.poll(() => where.textContent(), PATIENCE).toMatch(text);
}

async function photograph(name: string, shown = page): Promise<void> {
  const folder = process.env.TENURE_SCREENSHOTS;
  if (folder) await shown.screenshot({ path: join(folder, `${name}.png`), fullPage: true });
}

async function open(machine: TestMachine): Promise<void> {
  const created = succeeded(await machine.ctl('token', 'create', 'ann', '--role', 'admin'));
  await page.goto(`https://${machine.address}:${PORTS.rest}/ui`);
  await logIn(page, { password: /^\S+$/m.exec(created)?.[0] ?? '' });
  await shows(labelled('Login'), 'Token ann · role admin');
}

async function reinitialize(name: string): Promise<void> {
  await button(`Reinitialize ${name}`).click();
  await page.getByLabel('to confirm').fill(name);
  await button('Replace data directory').click();
}

const streams = (...names: string[]) =>
  Promise.all(names.map((name) => shows(card(name).locator('header'), 'Streaming')));

beforeAll(async () => {
  lab = Lab.open();
  const machine = siteIn(lab, SCALED_TIME);
  [db1, db2, db3, dr1] = [machine('db1'), machine('db2'), machine('db3'), machine('dr1')];
  repository = lab.path('repository');
  await found([db1, db2, db3], '--backup-repository', repository);
  await db1.values('CREATE TABLE orders (id int)');
  const joinToken = await db1.newToken();
  await dr1.setUp('init', '--standby-of', db1.contact, '--token', joinToken, '--scope', 'west');
  const hasBackup = () => globSync('backup/shop/latest', { cwd: repository }).length > 0;
  await waitFor('a backup', 120_000, hasBackup);
  await db1.edit(...NO_SCHEDULE);
  browser = await launchChromium(lab.path('browser'));
  // The browser does not know the cluster's own CA.
  page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
  page.setDefaultTimeout(PATIENCE.timeout);
  page.context().on('weberror', (error) => faults.push(error.error().message));
  page.context().on('console', (message) => {
    if (/Content Security Policy/i.test(message.text())) faults.push(message.text());
  });
});
afterEach(async ({ task }) => {
  if (task.result?.state === 'fail') await photograph(`failed ${task.name.slice(0, 30)}`);
  expect(faults.splice(0)).toEqual([]);
});
afterAll(async () => {
  try {
    await browser?.close();
  } finally {
    await lab.close();
  }
});

it('shows the backups and the other site after a login with a token', async () => {
  await open(db2);
  await streams('db2', 'db3');
  await shows(labelled('Health'), 'db1 accepts writes, and each commit is on 2 machines.');
  await shows(labelled('Backups'), /Last backup\d+/);
  await shows(page.getByRole('main'), 'Other site: westStreaming');
  await photograph('1-start');
});

it('names paused replay, opens its runbook, and offers a remedy that works', async () => {
  await db3.values('SELECT pg_wal_replay_pause()');
  await shows(card('db3').locator('.badge.warning'), 'Replay paused');
  const finding = page.locator('[data-finding="failover.replay-paused"][data-member="db3"]');
  await shows(finding, 'WAL replay is paused on db3.');
  await finding.locator('summary').click();
  await photograph('2-paused');
  const [runbook] = await Promise.all([
    page.waitForEvent('popup'),
    finding.getByRole('link', { name: 'Open the runbook' }).click(),
  ]);
  await shows(runbook.locator('h1'), /standby/i);
  await photograph('3-runbook', runbook);
  await runbook.close();
  const printed = await finding.locator('.command code').textContent();
  // The lab's machines have their files below a folder of their own.
  const command = `${printed}`.replace('/etc/tenure/passwords.yml', db2.layout.passwords);
  const shown = { id: 'failover.replay-paused', member: 'db3', problem: '', impact: '' };
  await typeOn(db2, { ...shown, severity: 'warning', remedy: [{ text: '', command }] });
  await streams('db3');
});

it('ends a reinitialization with its failure, which a reloaded page and why show too', async () => {
  // Neither a backup nor the primary can be copied.
  const [data] = await db1.values('SHOW data_directory');
  const [unreadable, backups] = [join(String(data), 'unreadable'), join(repository, 'backup')];
  writeFileSync(unreadable, '', { mode: 0 });
  chmodSync(backups, 0);
  onTestFinished(() => {
    rmSync(unreadable);
    chmodSync(backups, 0o750);
  });
  await reinitialize('db3');
  const failure = /db3 was not reinitialized, and runs on its former data: .*Permission denied/s;
  await shows(labelled('Outcome'), failure);
  await page.reload();
  await shows(labelled('Outcome').locator('.banner.bad'), failure);
  await photograph('4-failed');
  expect(await why()).toMatch(failure);
  await streams('db3');
});

it('ends a reinitialization, a restart, a pause and a resume with their success', async () => {
  await reinitialize('db3');
  await shows(labelled('Outcome'), 'Done db3 was reinitialized, and runs on its new copy.');
  await shows(labelled('Recent decisions'), 'reinitialize from db');
  await streams('db3');
  await button('Restart db3').click();
  await button('Restart').click();
  await shows(labelled('Recent actions'), 'Done PostgreSQL on db3 was restarted.');
  for (const verb of ['Pause', 'Resume']) {
    await button(verb).click();
    await dialog().locator(button(verb)).click();
    await shows(labelled('Outcome'), `Done Cluster management was ${verb.toLowerCase()}d on every`);
  }
  await photograph('5-done');
  expect(await why()).not.toContain('reinitialized');
});

it('claims no loss only once that is known, and then names the discarded commits', async () => {
  await streams('db2', 'db3');
  const synchronous = "SELECT count(*)::int FROM pg_stat_replication WHERE sync_state = 'quorum'";
  await expect.poll(() => db1.values(synchronous), PATIENCE).toEqual([2]);
  await button('Switchover').click();
  await shows(dialog(), 'the switchover is possible');

  const client = await db1.connect(PORTS.postgres);
  await client.query('SET synchronous_commit = local');
  const { rows } = await client.query('SELECT pid FROM pg_stat_replication');
  signalAll(
    rows.flatMap(({ pid }) => identify(pid) ?? []),
    'SIGSTOP',
  );
  for (const id of [1, 2, 3]) await client.query(`INSERT INTO orders VALUES (${id})`);
  await db1.powerOff();

  await shows(dialog(), /It was db1, and is now db[23]/);
  expect(await button('Switch over').isDisabled()).toBe(true);
  await photograph('6-dry-run');
  await button('Cancel').click();
  await shows(labelled('Last failover'), 'Failover from db1');
  expect(await labelled('Last failover').locator('[data-loss]').getAttribute('data-loss')).toBe(
    'unknown',
  );
  await photograph('7-unknown');

  await db1.powerOn();
  await shows(labelled('Last failover'), /db1 had \d commits.*Read their rows/);
  await shows(labelled('Discarded commits'), /db1 had \d commits.*restore-discarded \d+-/);
  await shows(labelled('Discarded commits'), /orders.*3 inserts/);
  await photograph('8-discarded');
});

it('switches back, and says that this has lost nothing', async () => {
  await streams('db1');
  await button('Switchover').click();
  await page.getByLabel('New leader').selectOption('db1');
  await shows(dialog(), 'db1Would be promoted');
  await button('Switch over').click();
  await shows(labelled('Recent actions'), 'Done Successfully switched over to "db1"');
  await shows(labelled('Last failover'), /^Switchover from db[23] to db1.*Failover from db1/);
  const loss = labelled('Last failover').locator('[data-loss]').first();
  await expect.poll(() => loss.getAttribute('data-loss'), PATIENCE).toBe('none');
  await page.setViewportSize({ width: 375, height: 700 });
  await photograph('9-phone');
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(375);
});

it('says that the login has ended when its token is revoked', async () => {
  succeeded(await db1.ctl('token', 'revoke', 'ann'));
  await shows(page.getByRole('alert'), 'Your login has ended.');
});

it('shows the standby site', async () => {
  await page.setViewportSize({ width: 1280, height: 720 });
  await open(dr1);
  await shows(card('dr1'), 'Standby leader');
  await shows(page.getByRole('main'), 'Other site: shopStreaming');
  await photograph('10-standby-site');
});
