/**
 * npm run real-network and npm run bulk-load: the tutorial's cluster under conditions that are hard, but are no fault.
 * Exit code 1 if the primary changes, /sync is emptied, a machine turns a client away, a row is lost, or a message is sent.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../../src/base/errors.ts';
import { NetworkedSite } from '../../../test/machines/networked-site.ts';
import { PORTS, succeeded, type TestMachine } from '../../../test/machines/site.ts';
import type { Delay } from '../../../test/support/lab/delay.ts';
import { type Lab, pause, waitFor } from '../../../test/support/lab/index.ts';
import { runScript } from '../../../test/support/lab/script.ts';
import { summary } from '../../bench/statistics.ts';
import { saveLogs } from '../../lib/logs.ts';
import { oneOf } from '../../lib/options.ts';
import { readOrExit } from '../../lib/usage.ts';
import { CREATE_TABLE, keyOf, TABLE } from '../rows.ts';
import { countDrops } from '../voters.ts';
import { loadBulk } from './bulk-load.ts';
import { Clients } from './clients.ts';
import { watchKey } from './keys.ts';
import { STEADY_RUNS } from './options.ts';
import { collectMessages } from './pager.ts';
import { measureRoundTrips } from './round-trips.ts';
import { violationsOf } from './verdict.ts';

const WAIT_MS = 90_000;
/** An incident sends its first message within a minute. */
const AFTER_RESTART_MS = 90_000;
const NAMES = Object.keys(STEADY_RUNS) as (keyof typeof STEADY_RUNS)[];

const [given = '', ...args] = process.argv.slice(2);
const name = readOrExit(
  () => oneOf('NAME', NAMES, '').read(given),
  'usage: main.ts NAME [OPTIONS]',
);
const { title, minutes, logs, delays, restarts, bulkMegabytes } = STEADY_RUNS[name](args);

async function start(lab: Lab): Promise<NetworkedSite> {
  const site = await NetworkedSite.create(lab);
  await site.found();
  await site.machines[0].values(CREATE_TABLE);
  for (const machine of site.machines)
    for (const port of [PORTS.primary, PORTS.pgbouncer])
      await waitFor(`port ${port} of ${machine.name}`, WAIT_MS, () =>
        machine.values(`TABLE ${TABLE}`, port),
      );
  return site;
}

/** @returns the violations */
async function play(site: NetworkedSite): Promise<string[]> {
  const messages = await collectMessages(site);
  const began = new Date().toISOString();
  const violations: string[] = [];
  for (const delay of delays ?? [undefined]) violations.push(...(await observe(site, delay)));
  if (restarts)
    await restartUnderLoad(site).catch((error: unknown) => {
      violations.push(`the rolling restart failed: ${messageOf(error)}`);
    });
  // The version of Debian 12's etcd is a true finding in the lab.
  const sent = messages().filter(
    ({ at, findings }) =>
      at >= began && findings?.every(({ id }) => id === 'etcd.version') !== true,
  );
  return [...violations, ...sent.map(({ at, title }) => `a message at ${at}: ${title}`)];
}

async function observe(site: NetworkedSite, delay: Delay | undefined): Promise<string[]> {
  const { lab, machines } = site;
  if (delay) await site.network.delay(lab, delay);
  const [db1, db2] = machines;
  const [leader, sync] = await Promise.all([watchKey(site, 'leader'), watchKey(site, 'sync')]);
  const roundTrips = delay ? await measureRoundTrips(lab, db1, db2) : undefined;
  const newLogs = followLogs(machines);
  const clients = new Clients(machines);
  lab.onClose(() => clients.stop());
  const began = performance.now();
  // An error must not hide what the watches have seen.
  const errors: string[] = [];
  const failed = (what: string) => (error: unknown) => {
    errors.push(`${what}: ${messageOf(error)}`);
  };
  if (bulkMegabytes === undefined) await pause(minutes * 60_000);
  else
    await loadBulk(db1, bulkMegabytes, began + minutes * 60_000).catch(
      failed('the bulk load failed'),
    );
  await clients.stop();

  const { acknowledged, failures } = clients;
  const names = machines.map((one) => one.name);
  const syncValues = sync.holdings().flatMap(({ holder }) => holder ?? []);
  await roundTrips?.().then(console.log, failed('the round trips were not measured'));
  console.log(commitTimes(clients));
  console.log(`removals of a standby from /sync: ${countDrops(syncValues, names)}`);
  const lost = await countLost(machines, clients).catch(failed('the rows were not checked'));
  const violations = violationsOf({
    began,
    primary: db1.name,
    leader: leader.holdings(),
    sync: sync.holdings(),
    primaries: new Set(acknowledged.map((one) => `${one.node} on timeline ${one.timeline}`)),
    failures,
    logs: newLogs(),
    lostRows: lost ?? 0,
  });
  return [...violations, ...errors];
}

async function restartUnderLoad({ lab, machines }: NetworkedSite): Promise<void> {
  const clients = new Clients(machines);
  lab.onClose(() => clients.stop());
  console.log(`rolling restart at ${new Date().toISOString()}`);
  succeeded(await machines[0].ctl('restart', '--rolling', '--force'));
  await pause(AFTER_RESTART_MS);
  await clients.stop();
  console.log(commitTimes(clients));
  const lost = await countLost(machines, clients);
  if (lost > 0) throw new Error(`${lost} acknowledged rows are lost`);
}

/** @returns a function that gives what each machine's tenure-machine has logged since now */
function followLogs(machines: readonly TestMachine[]): () => Map<string, string> {
  const read = ({ layout }: TestMachine) =>
    readFileSync(join(layout.root, 'tenurectl.log'), 'utf8');
  const before = machines.map((one) => read(one).length);
  return () => new Map(machines.map((one, index) => [one.name, read(one).slice(before[index])]));
}

function commitTimes({ acknowledged, logins }: Clients): string {
  const times = acknowledged.map(({ at, executedAt }) => at - executedAt);
  const found = summary(times);
  if (found === undefined) return 'no commit was acknowledged';
  const slow = times.filter((ms) => ms > 1000).length;
  return `${found.count} commits and ${logins} logins; median commit ${found.median.toFixed(0)} ms, slowest commit ${found.max.toFixed(0)} ms, ${slow} took more than 1 s`;
}

/** Asks the server that has acknowledged the last row. */
async function countLost(machines: readonly TestMachine[], { acknowledged }: Clients) {
  const primary = machines.find((one) => one.name === acknowledged.at(-1)?.node);
  const read = () => primary?.values(`SELECT writer || ' ' || id FROM ${TABLE}`);
  const present = new Set(await waitFor('the rows', WAIT_MS, read));
  return acknowledged.filter((write) => !present.has(keyOf(write))).length;
}

await runScript(async (lab, stopped) => {
  console.log(`${title}: starting the cluster …`);
  const violations = await start(lab)
    .then((site) => {
      console.log(
        `up after ${process.uptime().toFixed(0)} s; it now runs for ${minutes * (delays?.length ?? 1)} min`,
      );
      return play(site);
    })
    .catch((error: unknown) => [messageOf(error)]);
  if (stopped.aborted) return 1;
  for (const violation of violations) console.log(`VIOLATION: ${violation}`);
  if (violations.length > 0 || logs !== undefined) console.log(saveLogs(lab, logs, name));
  console.log(`${title}: ${violations.length} violations`);
  return violations.length > 0 ? 1 : 0;
});
