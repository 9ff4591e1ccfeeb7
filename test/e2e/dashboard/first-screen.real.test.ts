/** The first screen and the login on a phone, with a real REST API and made-up statuses. */
import type { Browser, Locator, Page } from 'playwright-core';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { generateToken } from '../../../src/api/http/tokens.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import type { TokenRole } from '../../../src/protocol/tokens.ts';
import { type Ask, listen, Scene } from '../../api/operating.ts';
import {
  action,
  checked,
  failover,
  finding,
  hoursAgo,
  member,
  NOW,
  ROLLING,
  status,
} from '../../dashboard/fixtures.ts';
import { Lab } from '../../support/lab/index.ts';
import { launchChromium, logIn } from './browser.ts';

const PHONE = { width: 360, height: 640 };
const PATIENCE = { timeout: 30_000, interval: 100 };
const ADMIN = { username: 'dba', password: 'change-me-4' };

let lab: Lab;
let browser: Browser;
let page: Page;
let scene: Scene;
let ask: Ask;
let json: ClusterStatus;

beforeAll(async () => {
  lab = Lab.open();
  browser = await launchChromium(lab.path('browser'));
});
afterAll(async () => {
  try {
    await browser?.close();
  } finally {
    await lab.close();
  }
});
beforeEach(async () => {
  scene = new Scene();
  scene.access = { ...scene.access, credentials: ADMIN };
  const api = await listen(scene);
  ask = api.ask;
  json = status([member('a', null), member('b', 'a')]);
  page = await browser.newPage({
    viewport: PHONE,
    permissions: ['clipboard-read', 'clipboard-write'],
  });
  page.setDefaultTimeout(PATIENCE.timeout);
  await page.route('**/api/db/status', (route) => route.fulfill({ json }));
  await page.goto(`http://127.0.0.1:${api.port}/ui`);
});
afterEach(() => page.close());

const labelled = (name: string) => page.getByLabel(name, { exact: true });
const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const actions = () =>
  page
    .getByRole('button', { name: /^(Switchover|Pause|Restart b|Reinitialize b)$/ })
    .allTextContents();

async function shows(where: Locator, text: string | RegExp): Promise<void> {
  await expect.poll(() => where.textContent(), PATIENCE).toMatch(text);
}

it('fits the login, the verdict, a procedure, the last failover and a finding', async () => {
  const findings = [
    finding({ id: 'backup.none', silenced: { reason: 'a test cluster', until: NOW } }),
    finding({ id: 'failover.member-down', maintenance: 'Rolling restart' }),
    finding(),
  ];
  json = {
    ...json,
    health: checked({ level: 'warning', findings }),
    procedure: ROLLING,
    failovers: [failover()],
  };
  await click('Log in');
  await logIn(page, ADMIN);
  const row = (id: string) => page.locator(`[data-finding="${id}"]`);
  for (const [where, text] of [
    [labelled('Login'), 'User dba · role admin'],
    [labelled('Health'), /^1 warning.*Yes.*A restore could/],
    [labelled('Maintenance'), 'Restarting b1 of 3 members done'],
    [labelled('Last failover'), 'Failover from b to a23 h agoTook 1.5 s'],
    [row('slots.idle'), 'Warning · a · began 3 h ago'],
  ] as const) {
    await shows(where, text);
    const box = await where.boundingBox();
    expect(box && box.y + box.height).toBeLessThanOrEqual(PHONE.height);
  }
  await shows(row('backup.none'), /Silenced.*Until .*: a test cluster/);
  await shows(row('failover.member-down'), /Maintenance.*Rolling restart/);
  await row('slots.idle').locator('summary').press('Enter');
  expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width);
});

it('opens the runbook of a finding without a login, and follows its links', async () => {
  const runbook = 'docs/incidents/disk-filling.md';
  json = { ...json, health: checked({ findings: [finding({ runbook })] }) };
  await page.locator('[data-finding] summary').click();
  const [manual] = await Promise.all([
    page.waitForEvent('popup'),
    page.getByRole('link', { name: 'Open the runbook' }).click(),
  ]);
  await shows(manual.locator('h1'), /disk/i);
  expect(await manual.evaluate('document.documentElement.scrollWidth')).toBe(PHONE.width);
  await manual.locator('main a[href*=".md#"]').first().click();
  await manual.locator(':target').waitFor();
});

it.each(['with', 'without'])('copies a remedy %s the clipboard API', async (api) => {
  const command = `echo "${api}  it"`;
  json = {
    ...json,
    health: checked({ findings: [finding({ remedy: [{ text: 'Run', command }] })] }),
  };
  if (api === 'without') await page.evaluate('navigator.clipboard.writeText = undefined');
  await page.locator('[data-finding] summary').click();
  await click('Copy');
  await expect.poll(() => page.evaluate('navigator.clipboard.readText()'), PATIENCE).toBe(command);
});

it('does not count a killed primary as healthy, call it demoted, or show the tags of a drain', async () => {
  const drained = { drained: { since: NOW }, tags: { nofailover: true, zone: 'east' } };
  json = status([
    member('a', null),
    member('b', null, { state: 'unknown', role: 'demoted' }),
    member('c', 'a', drained),
  ]);
  await shows(page.getByRole('main'), /2 of 3.*Former primary.*zone: east/);
  expect(await page.getByRole('main').textContent()).not.toMatch(/demoted|nofailover/);
});

it('stops calling the cluster healthy while the tab is hidden', async () => {
  await shows(labelled('Cluster state'), 'Healthy');
  await page.evaluate(`
    Object.defineProperty(document, 'hidden', { value: true });
    Date.now = () => new Date().getTime() + 60000; null`);
  await expect.poll(() => page.title(), PATIENCE).toBe('orders: Unknown · Tenure');
});

it.each<[TokenRole, string[]]>([
  ['viewer', []],
  ['operator', ['Switchover', 'Pause', 'Restart']],
  ['admin', ['Switchover', 'Pause', 'Restart', 'Reinitialize']],
])('a token with the role %s has the buttons %j until it is revoked', async (role, buttons) => {
  const { secret, sha256 } = generateToken();
  scene.access = {
    ...scene.access,
    tokens: [{ name: 'ann', role, sha256, createdAt: NOW, createdBy: 'dba' }],
  };
  await click('Log in');
  await logIn(page, { password: secret });
  await shows(labelled('Login'), `Token ann · role ${role}`);
  expect(await actions()).toEqual(buttons);
  scene.access = { ...scene.access, tokens: [] };
  await page.reload();
  await shows(labelled('Login'), 'Not logged in');
  expect(await actions()).toEqual([]);
});

it('keeps the login over a reload, and stores only a session that the logout ends', async () => {
  await click('Log in');
  await logIn(page, ADMIN);
  await shows(labelled('Login'), 'User dba');
  await page.reload();
  await shows(labelled('Login'), 'User dba');
  expect(await page.context().storageState()).toEqual({ cookies: [], origins: [] });
  const session = await page.evaluate<string>('Object.values(sessionStorage).join()');
  const read = async () =>
    (await ask('GET', '/api/db/tokens', undefined, { 'tenure-session': session })).status;
  expect(await read()).toBe(200);
  await click('Log out');
  await expect.poll(read, PATIENCE).toBe(401);
});

it('says that the login has ended when the daemon has forgotten its session', async () => {
  await click('Log in');
  await logIn(page, ADMIN);
  await shows(labelled('Login'), 'User dba');
  await page.clock.install();
  await page.reload();
  await click('Pause');
  // Otherwise the page could notice the end by itself, before the request.
  await page.clock.pauseAt(Date.now() + 2000);
  const session = await page.evaluate<string>('Object.values(sessionStorage).join()');
  await ask('DELETE', '/api/db/session', undefined, { 'tenure-session': session });
  await page.getByRole('dialog').getByRole('button', { name: 'Pause' }).click();
  await shows(page.getByRole('alert'), /^Your login has ended, so nothing was done\. Log in again/);
  expect(scene.configs).toEqual([]);
  await page.clock.resume();
  await click('Log in');
  await logIn(page, ADMIN);
  await page.getByRole('alert').waitFor({ state: 'detached' });
});

it('withdraws the dry run of a switchover after a failover', async () => {
  await page.route('**/switchover/plan*', (route) => {
    const [leader, candidate] = json.leader?.name === 'a' ? ['a', 'b'] : ['b', 'a'];
    const reason = `${candidate} would follow ${leader}`;
    return route.fulfill({ json: { possible: true, leader, candidate, reason, members: [] } });
  });
  const confirm = page.getByRole('button', { name: 'Switch over' });
  await click('Log in');
  await logIn(page, ADMIN);
  await click('Switchover');
  await shows(page.getByRole('dialog'), 'is possibleb would follow a');
  json = status([member('a', 'b'), member('b', null)], { leader: { name: 'b', leaseLeftMs: 1 } });
  await shows(page.getByRole('dialog'), 'It was a, and is now b.');
  expect(await page.locator('dialog .good').count()).toBe(0);
  expect(await confirm.isDisabled()).toBe(true);
  await click('Check again');
  await shows(page.getByRole('dialog'), 'is possiblea would follow b');
  expect(await confirm.isEnabled()).toBe(true);
});

it('shows a result after a reload too, covers nothing with it, and lets it expire', async () => {
  const restarted = action({ kind: 'restart', result: 'succeeded', text: 'b was restarted.' });
  json = { ...json, actions: [action(), restarted] };
  await page.reload();
  await shows(labelled('Outcome'), /Failed b was not reinitialized.*Done b was restarted/);
  const [outcome, below] = await Promise.all(
    [labelled('Outcome'), page.locator('.grid')].map((one) => one.boundingBox()),
  );
  expect(outcome && outcome.y + outcome.height).toBeLessThanOrEqual(below?.y ?? 0);
  json = { ...json, actions: [action(), { ...restarted, endedAt: hoursAgo(0.02) }] };
  await shows(labelled('Outcome'), /^Failed(?!.*Done)/);
  await click('Dismiss');
  await page.reload();
  await shows(labelled('Recent actions'), /Failed b was not reinitialized.*Done b was restarted/);
  expect(await labelled('Outcome').textContent()).toBe('');
});
