/** What users call, each on the primary's machine of an idle cluster. */
import { loadavg } from 'node:os';
import type { Browser } from 'playwright-core';
import { messageOf } from '../../../src/base/errors.ts';
import type { DoctorReport } from '../../../src/ctl/doctor/with-history.ts';
import { launchChromium } from '../../../test/e2e/dashboard/browser.ts';
import { PORTS, succeeded, type TestMachine } from '../../../test/machines/site.ts';
import { type Lab, pause, waitFor } from '../../../test/support/lab/index.ts';
import { ask } from '../../../test/support/lab/rest.ts';
import { ctlOn } from '../maintenance/machines.ts';
import { secondsOf } from '../outage.ts';
import { usage } from '../proc.ts';
import type { Run } from '../rounds.ts';
import { figure, type Outcome, type Row, type Subject } from '../rows.ts';
import { primaryOf } from './cluster.ts';

export interface Caller {
  readonly machine: TestMachine;
  readonly browser: Browser;
  /** The login of a viewer. */
  readonly headers: Readonly<Record<string, string>>;
}

/** Longer than a daemon reuses a status, so that no call profits from the one before. */
const BETWEEN_MS = 1500;
const LIMIT_MS = 60_000;
const CHECKED_MS = 120_000;

/** Logs the milliseconds from the navigation until the frame that shows the cluster's state. */
const LOG_PAINT = `new MutationObserver((_, observer) => {
  if (!document.querySelector('[aria-label="Cluster state"]')) return;
  observer.disconnect();
  requestAnimationFrame(() => setTimeout(() => console.debug(performance.now())));
}).observe(document, { childList: true, subtree: true })`;

const urlOf = ({ address }: TestMachine, path: string): string =>
  `https://${address}:${PORTS.rest}${path}`;

const load = (): Record<string, number> => ({ load: loadavg()[0] ?? 0 });

/** @param judge returns further values, and throws if the answer is wrong */
function command(
  words: readonly [string, ...string[]],
  judge: (outcome: Awaited<ReturnType<TestMachine['ctl']>>) => Outcome['values'],
  figures: Row['figures'] = {},
): Row<Caller> {
  const [id] = words;
  return {
    group: 'calls',
    figures: {
      [id]: figure(`\`tenurectl ${id}\``, 'ms'),
      [`${id}-cpu`]: figure("… the command's own processor time", 'ms'),
      ...figures,
    },
    async measure({ machine }) {
      const [cpuBefore, began] = [usage(process.pid).childCpuSeconds, performance.now()];
      const outcome = await machine.ctl(...words);
      const ms = performance.now() - began;
      const cpuMs = 1000 * (usage(process.pid).childCpuSeconds - cpuBefore);
      return { values: { [id]: ms, [`${id}-cpu`]: cpuMs, ...judge(outcome) }, details: load() };
    },
  };
}

const succeeding = (name: string): Row<Caller> =>
  command([name], (outcome) => {
    succeeded(outcome);
    return {};
  });

const doctor = command(
  ['doctor', '--format', 'json'],
  ({ text }) => {
    const { findings, unchecked }: DoctorReport = JSON.parse(text);
    for (const { id, member, problem } of findings)
      console.error(`  ${id} (${member ?? 'cluster'}): ${problem}`);
    for (const one of unchecked) console.error(`  not checked: ${JSON.stringify(one)}`);
    return { findings: findings.length, unchecked: unchecked.length };
  },
  { findings: figure('… findings', ''), unchecked: figure('… facts that were not checked', '') },
);

/** Each request has a new connection, with its TLS handshake. */
function request(id: string, path: string): Row<Caller> {
  return {
    group: 'calls',
    figures: { [id]: figure(`\`GET ${path}\``, 'ms') },
    async measure({ machine, headers }) {
      const options = {
        headers,
        trust: { authority: machine.layout.caCert },
        deadlineMs: LIMIT_MS,
      };
      const began = performance.now();
      const { status, text } = await ask(urlOf(machine, path), options);
      const ms = performance.now() - began;
      if (status !== 200) throw new Error(`${path} answered with ${status}: ${text}`);
      return { values: { [id]: ms }, details: { kB: text.length / 1000, ...load() } };
    },
  };
}

const dashboard: Row<Caller> = {
  group: 'calls',
  figures: { dashboard: figure("The dashboard's first paint of the cluster's state", 'ms') },
  async measure({ machine, browser, headers }) {
    // A new context has an empty cache. The browser does not know the cluster's own CA.
    await using context = await browser.newContext({
      ignoreHTTPSErrors: true,
      extraHTTPHeaders: headers,
    });
    const page = await context.newPage();
    await page.addInitScript(LOG_PAINT);
    // The start of the tab's process is the browser's work.
    await pause(BETWEEN_MS);
    const [painted] = await Promise.all([
      page.waitForEvent('console', {
        predicate: (message) => message.type() === 'debug',
        timeout: LIMIT_MS,
      }),
      page.goto(urlOf(machine, '/ui')),
    ]);
    return { values: { dashboard: Number(painted.text()) }, details: load() };
  },
};

export const CALLS: readonly Row<Caller>[] = [
  succeeding('list'),
  succeeding('why'),
  doctor,
  request('status', '/api/db/status'),
  request('metrics', '/metrics'),
  dashboard,
];

/** A daemon reads new databases over several rounds. What it still lacks after the wait shows in the row of `doctor`. */
async function untilAllIsChecked(machine: TestMachine): Promise<void> {
  const isComplete = async (): Promise<boolean> =>
    (await machine.doctor()).unchecked.every(({ permanent }) => permanent);
  const wait = () => waitFor('a complete report of doctor', CHECKED_MS, isComplete, BETWEEN_MS);
  const seconds = await secondsOf(() => wait().catch((error) => console.error(messageOf(error))));
  console.error(`waited ${seconds.toFixed(0)} s for a complete report of doctor`);
}

export async function timeCalls(
  run: Run,
  rows: readonly Row<Caller>[],
  { lab, subject, machines }: { lab: Lab; subject: Subject; machines: readonly TestMachine[] },
): Promise<void> {
  const machine = await primaryOf(machines);
  await untilAllIsChecked(machine);
  const name = `bench-${run.subjects.length}`;
  const created = await ctlOn(machine, 'token', 'create', name, '--role', 'viewer');
  const headers = { authorization: `Bearer ${/^\S+$/m.exec(created)?.[0]}` };
  await using browser = await launchChromium(lab.path('browser'));
  for (const row of rows)
    await run.repeat(row, [subject], async () => {
      await pause(BETWEEN_MS);
      return { machine, browser, headers };
    });
}
