/** The dashboard in headless Chromium. n1 and n2 require a password; n3 does not, and never leads. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { member, NOW, status, troubled } from '../../dashboard/fixtures.ts';
import { Cluster, Lab, type Node, SCALED_TIME, waitFor } from '../../support/lab/index.ts';
import { logged, logMark } from '../daemon/watching.ts';
import { launchChromium, logIn } from './browser.ts';

const LOGIN = { username: 'dba', password: 'pässword:1' };
const MARKUP = `<img id="injected" src="x" onerror="alert(1)">${'long'.repeat(40)}`;
const PHONE = { width: 375, height: 700 };
const PATIENCE = { timeout: 60_000, interval: 250 };

let lab: Lab;
let cluster: Cluster;
let browser: Browser;
let page: Page;
let n3: Node;
/** Script errors, CSP violations, and requests to another origin than the dashboard's. */
let faults: string[];

beforeAll(async () => {
  lab = Lab.open();
  browser = await launchChromium(lab.path('browser'));
  const dcs = { ttl: 15, retry_timeout: 5 };
  cluster = await Cluster.create(lab, { haproxy: false, dcs, env: SCALED_TIME });
  n3 = cluster.node('n3');
  n3.configure({ tags: { nofailover: true, note: MARKUP } });
  for (const node of cluster.others('n3')) node.configure({ restapi: { authentication: LOGIN } });
  await cluster.startDaemons();
  await cluster.healthy(120_000);
});
afterAll(async () => {
  try {
    await browser?.close();
  } finally {
    await lab.close();
  }
});
beforeEach(async () => {
  faults = [];
  page = await browser.newPage();
  page.setDefaultTimeout(PATIENCE.timeout);
});
afterEach(async () => {
  await page.close();
  expect(faults).toEqual([]);
});

const origin = (node: Node) => `http://127.0.0.1:${node.restPort}`;
const button = (name: string) => page.getByRole('button', { name, exact: true });
const panel = (name: string) => page.getByRole('region', { name, exact: true });
const card = ({ name }: { name: string }) => page.getByRole('article', { name, exact: true });
const dialog = () => page.getByRole('dialog');
const outcome = () => page.getByRole('status', { name: 'Outcome' });
const clusterState = () => page.getByRole('status', { name: 'Cluster state' });
const account = () => page.getByRole('status', { name: 'Login' });
const pageWidth = () => page.evaluate('document.documentElement.scrollWidth');
const startTime = (node: Node) => node.query('SELECT pg_postmaster_start_time()');
const hasFocus = async (target: Locator) =>
  (await target.and(page.locator(':focus')).count()) === 1;

async function shows(where: Locator, text: string | RegExp): Promise<void> {
  await expect.poll(() => where.textContent(), PATIENCE).toMatch(text);
}

async function open(node: Node, path = '/ui'): Promise<void> {
  page.on('pageerror', ({ message }) => faults.push(message));
  page.on('console', (message) => {
    if (/Content Security Policy/i.test(message.text())) faults.push(message.text());
  });
  page.on('request', (request) => {
    const leavesPage = request.isNavigationRequest();
    if (!leavesPage && new URL(request.url()).origin !== new URL(page.url()).origin)
      faults.push(request.url());
  });
  await page.goto(origin(node) + path);
  await panel('Topology').waitFor();
}

async function roles(): Promise<{ primary: Node; candidate: Node }> {
  const primary = await cluster.healthy();
  return { primary, candidate: cluster.node(primary.name === 'n1' ? 'n2' : 'n1') };
}

async function activateByKeyboard(target: Locator): Promise<void> {
  await waitFor(`the focus on ${target}`, PATIENCE.timeout, async () => {
    await page.keyboard.press('Tab');
    return hasFocus(target);
  });
  await page.keyboard.press('Enter');
}

it('shows the cluster, with tags as text, in both themes and on a phone', async () => {
  const { primary, candidate } = await roles();
  await open(n3, '/ui/');
  await shows(panel('Findings'), 'tenure.backup is not set');
  await page.locator('[data-finding^="api."][data-member="n3"]').first().waitFor();
  await shows(clusterState(), /\d warning/);
  await shows(account(), 'No login required · role admin');
  await shows(card(primary), /timeline 1Lease left[\d.]+ s/);
  await shows(page.getByLabel(`Standbys of ${primary.name}`), 'asyncn3Streaming');
  await shows(panel('In a failover now'), `${candidate.name}Would be promotedn3Not eligible`);
  await shows(panel('Replication lag'), 'n3 0 B');
  await shows(page.getByLabel(`Slots on ${primary.name}`), 'n3 · physical, active');
  await shows(panel('Members'), `note: ${MARKUP}`);
  await expect.poll(() => page.locator('canvas').count(), PATIENCE).toBe(2);

  const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor');
  const light = await background();
  await button('Dark theme').click();
  await page.reload();
  await button('Light theme').waitFor();
  expect(await background()).not.toBe(light);

  await page.setViewportSize(PHONE);
  expect(await pageWidth()).toBe(PHONE.width);
});

it('shows cascades, jobs, losses and stale values, with markup in every text', async () => {
  await page.route('**/api/db/status', (route) => route.fulfill({ json: troubled(MARKUP) }));
  await page.setViewportSize(PHONE);
  await open(n3);
  await shows(
    page.getByLabel(`Standbys of ${MARKUP}`),
    /bNo answer.*Stale or incomplete: its daemon/,
  );
  await shows(panel('Maintenance'), /Not finishedStarted 5 min ago; last read from etcd just now/);
  await shows(panel('WAL held by slots'), '3 GBa2 slots, 1 lost');
  await shows(panel('Failover history'), 'at least 8192 bytes of WAL');
  await shows(page.getByRole('main'), /Failing12 files waiting.*etcdUnreachable/);
  await shows(
    page.getByLabel('Backups'),
    /Restore windowUntil 3 h ago.*lacks WAL file.*base\/5\/16384/,
  );
  expect(await page.getByRole('progressbar', { name: 'Clone' }).getAttribute('value')).toBe('42');
  await button(`Reinitialize ${MARKUP}`).click();
  await shows(dialog(), MARKUP);
  expect(await page.locator('#injected').count()).toBe(0);
  expect(await pageWidth()).toBe(PHONE.width);
});

it('shows a procedure while it runs, and the command that continues it once it has stopped', async () => {
  const record = {
    kind: 'rolling-restart',
    title: 'Rolling restart',
    command: 'tenurectl restart demo --rolling',
    startedAt: new Date().toISOString(),
    runner: 'test',
    progress: 'restarting n3',
    state: null,
  };
  let modRevision = 0;
  const write = async (change: object): Promise<void> => {
    const body = { modRevision, ...change };
    const answer = await n3.rest('/api/db/keys/procedure', { method: 'PUT', body });
    expect(answer.status).toBe(200);
    ({ modRevision } = answer.json as { modRevision: number });
  };
  await open(n3);
  expect(await panel('Maintenance').count()).toBe(0);
  const running = async (): Promise<string | undefined> => {
    await write({ record, running: true });
    return (await panel('Maintenance').allTextContents())[0];
  };
  await expect.poll(running, PATIENCE).toMatch(/^Rolling restartRunningStarted .*restarting n3$/);
  await write({ running: false });
  await shows(panel('Maintenance'), /Not finished.*n3Continue with tenurectl restart demo --roll/);
  await write({ record: null, running: false });
  await panel('Maintenance').waitFor({ state: 'detached' });
});

it('shows an upgrade that awaits --finish, unless its procedure is shown', async () => {
  const text = 'Upgraded to PostgreSQL 17; end with: tenurectl upgrade --finish';
  let json = status([member('a', null)], { upgrade: { phase: 'switched', text } });
  await page.route('**/api/db/status', (route) => route.fulfill({ json }));
  await open(n3);
  await shows(panel('Major upgrade'), text);
  const step = { title: 'Upgrade', progress: 'cloning b', command: '', startedAt: NOW };
  json = { ...json, procedure: { ...step, kind: 'upgrade', running: true } };
  await shows(panel('Maintenance'), 'cloning b');
  expect(await panel('Major upgrade').count()).toBe(0);
});

it('marks drained and outdated members, and raises no alarm for a drained one that is off', async () => {
  const health = { ...member('c', 'a').health, healthy: false };
  const off = { state: 'unknown', stale: 'it has no member key', health, replication: null };
  const outdated = { running: '15.18', installed: '15.19', replaced: ['postgres'] };
  const others = [member('a', null), member('b', 'a', { outdated })];
  let json = status([...others, member('c', 'a', { ...off, drained: { since: NOW } })]);
  await page.route('**/api/db/status', (route) => route.fulfill({ json }));
  await open(n3);
  await shows(card({ name: 'b' }), 'Runs 15.18, 15.19 installed');
  await shows(card({ name: 'c' }), /No answer.*Drained/);
  await shows(panel('Members'), /Runs 15.18, 15.19 installed.*Drained/);
  await shows(page.getByRole('main'), '2 of 31 standby streaming, 1 drained');
  const alarms = () => page.locator('.badge.bad, .figure.bad').allTextContents();
  expect(await alarms()).toEqual([]);
  json = status([...others, member('c', 'a', off)]);
  await expect.poll(alarms, PATIENCE).toEqual(['2 of 3', 'No answer', 'No answer']);
});

it('does not poll while it is hidden', async () => {
  await page.clock.install();
  await page.addInitScript(`
    Object.defineProperty(document, 'hidden', { value: true, writable: true });
    window.polls = 0;
    window.fetch = new Proxy(fetch, { apply: (real, _, args) => (polls++, real(...args)) });
  `);
  await page.goto(`${origin(n3)}/ui`);
  await page.clock.runFor(5000);
  expect(await page.evaluate('polls')).toBe(0);
  await page.evaluate('document.hidden = false');
  await panel('Topology').waitFor();
});

it('switches over by keyboard, after a dry run and with the right password only', async () => {
  const { primary, candidate } = await roles();
  await open(primary);
  await activateByKeyboard(button('Log in'));
  await logIn(page, { ...LOGIN, password: 'wrong' });
  await shows(dialog(), 'The user name or password is wrong');
  await logIn(page, LOGIN);
  await activateByKeyboard(button('Switchover'));
  await dialog().waitFor();
  await page.keyboard.press('End');
  await shows(dialog(), /would be refused.*nofailover/);
  expect(await button('Switch over').isDisabled()).toBe(true);
  await page.keyboard.press('Home');
  await shows(dialog(), `${candidate.name}Would be promoted`);
  await activateByKeyboard(button('Switch over'));
  await shows(outcome(), `switched over to "${candidate.name}"`);
  expect(await hasFocus(button('Switchover'))).toBe(true);
  expect((await cluster.healthy()).name).toBe(candidate.name);
  await shows(card(candidate), 'Lease left');
  await shows(panel('Failover history'), `Switchover from ${primary.name} to ${candidate.name}`);
  await shows(panel('Last failover'), 'requested by dba at 127.0.0.1');
});

it('restarts and reinitializes another member, pauses and resumes, with one login', async () => {
  const { primary } = await roles();
  const started = await startTime(n3);
  await open(primary);
  await button('Log in').click();
  await logIn(page, LOGIN);
  await shows(account(), 'User dba');
  await page.reload();
  await button('Restart n3').click();
  await button('Restart').click();
  await shows(outcome(), 'PostgreSQL on n3 was restarted');
  await cluster.healthy();
  expect(await startTime(n3)).not.toEqual(started);

  const mark = logMark(n3);
  await button('Reinitialize n3').click();
  await page.getByLabel('to confirm').fill('n2');
  expect(await button('Replace data directory').isDisabled()).toBe(true);
  await page.getByLabel('to confirm').fill('n3');
  await button('Replace data directory').click();
  await shows(outcome(), 'n3 was reinitialized, and runs on its new copy');
  await logged(n3, mark, /reinitialized from/);
  await cluster.healthy();

  await button('Pause').click();
  await dialog().locator(button('Pause')).click();
  await shows(clusterState(), 'Paused');
  await button('Resume').click();
  await dialog().locator(button('Resume')).click();
  await button('Pause').waitFor();
  expect((await primary.rest('/config')).json).not.toHaveProperty('pause');
});

it('cannot be framed or made to act by a page of another origin', async () => {
  const started = await startTime(n3);
  const other = createServer((_request, response) => {
    response.setHeader('content-type', 'text/html');
    response.end(`<iframe src="${origin(n3)}/ui"></iframe>
      <form method="post" action="${origin(n3)}/restart"><button>Send</button></form>`);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void other.close());
  await once(other, 'listening');
  await Promise.all([
    page.waitForEvent('console', (message) => message.text().includes('frame-ancestors')),
    page.goto(`http://127.0.0.1:${(other.address() as AddressInfo).port}/`),
  ]);
  await page.evaluate(`fetch('${origin(n3)}/restart', { method: 'POST', mode: 'no-cors' })`);
  const [answer] = await Promise.all([
    page.waitForResponse((response) => response.request().isNavigationRequest()),
    button('Send').click(),
  ]);
  expect(answer.status()).toBe(403);
  expect(await startTime(n3)).toEqual(started);
});

it('shows a refusal by the allowlist, and then no buttons', async () => {
  await open(n3);
  await button('Restart n3').click();
  n3.configure({ restapi: { allowlist: ['127.0.0.2'] } });
  await expect
    .poll(() => n3.rest('/reload', { method: 'POST' }), PATIENCE)
    .toMatchObject({ status: 403 });
  await button('Restart').click();
  await shows(dialog(), 'Access is denied (HTTP 403)');
  await page.keyboard.press('Escape');
  await dialog().waitFor({ state: 'detached' });
  await page.reload();
  await shows(account(), 'read-only: restapi.allowlist');
  expect(await button('Restart n3').count()).toBe(0);
});

it('says that its node has died, and links to a member that shows the failover', async () => {
  const { primary, candidate } = await roles();
  await open(primary);
  await button('Log in').click();
  await logIn(page, LOGIN);
  await button('Switchover').waitFor();
  await primary.killEverything();
  await shows(page.getByRole('alert'), `No status from ${primary.name}`);
  await shows(clusterState(), 'Unknown');
  expect(await button('Switchover').isDisabled()).toBe(true);

  await page.getByRole('link', { name: candidate.name, exact: true }).click();
  await shows(card(primary), /No answer.*Stale/);
  await cluster.waitForPrimary({ not: primary.name });
  await shows(card(candidate), 'Lease left');
  await shows(panel('Failover history'), `Failover from ${primary.name} to ${candidate.name}`);
  await shows(panel('Last failover'), `Failover from ${primary.name}`);
  await page
    .locator(`[data-finding="failover.member-down"][data-member="${primary.name}"]`)
    .waitFor();
});
