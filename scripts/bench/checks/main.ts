/** What the health checks add to the idle primary's machine, in a cluster of three from `init --pgbouncer`. */
import { loadavg } from 'node:os';
import { join } from 'node:path';
import { execa } from 'execa';
import { allProcesses, processArguments } from '../../../src/base/proc.ts';
import { COLLECTION_INTERVAL_MS } from '../../../src/health/schedule.ts';
import { ask } from '../../../test/health/machine-api.ts';
import { OFFSET, siteIn, type TestMachine } from '../../../test/machines/site.ts';
import { CHECKOUT, Lab, pause } from '../../../test/support/lab/index.ts';
import { runScript } from '../../../test/support/lab/script.ts';
import { table } from '../../lib/table.ts';
import { memory, usage } from '../proc.ts';

/** The first collections are over by then. */
const CALM_MS = 75_000;
const COLLECTIONS = 5;
const ROWS = [
  'daemon and tenure-machine, % of a core',
  '  the daemon between collections',
  '  tenure-machine',
  "the daemon's RSS, MB",
  "tenure-machine's RSS, MB",
  'CPU time of one collection, ms',
  'load average',
];

async function startCluster(lab: Lab, checkout: string): Promise<TestMachine> {
  const [first, ...others] = ['db1', 'db2', 'db3'].map(siteIn(lab)) as [
    TestMachine,
    ...TestMachine[],
  ];
  for (const machine of [first, ...others])
    machine.tenurectl = async (args) => {
      const { exitCode, all } = await execa(join(checkout, 'bin/tenurectl'), args, {
        all: true,
        reject: false,
        stdin: 'ignore',
      });
      return { code: exitCode ?? null, text: all };
    };
  await first.setUp('init', '--scope', 'shop', '--port-offset', String(OFFSET), '--pgbouncer');
  const token = await first.newToken('--uses', '2');
  for (const machine of others) await machine.join(first, token);
  return first;
}

function pidOf({ layout }: TestMachine, script: string): number {
  const found = allProcesses().find(({ pid }) =>
    [script, layout.root].every((part) => processArguments(pid).join(' ').includes(part)),
  );
  if (found === undefined) throw new Error(`${script} does not run`);
  return found.pid;
}

async function measure(lab: Lab, checkout: string, seconds: number): Promise<number[]> {
  const primary = await startCluster(lab, checkout);
  await pause(CALM_MS);
  const pids = [pidOf(primary, '/agent.js'), pidOf(primary, '/machine.js')];
  const cpuDuring = async (work: () => Promise<unknown>): Promise<number[]> => {
    const before = pids.map((pid) => usage(pid).cpuSeconds);
    await work();
    return pids.map((pid, index) => usage(pid).cpuSeconds - (before[index] ?? 0));
  };
  const [daemon = 0, service = 0] = (await cpuDuring(() => pause(seconds * 1000))).map(
    (cpu) => (100 * cpu) / seconds,
  );
  const rss = pids.map((pid) => memory(pid).rss);
  if (JSON.parse(await ask(primary, '/patroni')).role !== 'primary')
    throw new Error('the idle leader changed');
  const [collecting = 0] = await cpuDuring(async () => {
    for (let count = 0; count < COLLECTIONS; count++)
      await ask(primary, '/api/db/diagnostics', 'POST');
  });
  const collectionMs = (1000 * collecting) / COLLECTIONS;
  const rare = checkout === CHECKOUT ? (100 * collectionMs) / COLLECTION_INTERVAL_MS : 0;
  return [daemon + service + rare, daemon, service, ...rss, collectionMs, loadavg()[0] ?? 0];
}

await runScript(async () => {
  const [baseline, seconds = '180'] = process.argv.slice(2);
  if (baseline === undefined || !/^[1-9]\d*$/.test(seconds)) {
    console.log('usage: npm run bench:checks [-- SECONDS]');
    return 2;
  }
  const results: number[][] = [];
  for (const checkout of [baseline, CHECKOUT]) {
    console.log(`Measuring ${checkout}`);
    const lab = Lab.open();
    results.push(await measure(lab, checkout, Number(seconds)).finally(() => lab.close()));
  }
  const rows = ROWS.map((title, index) => {
    const [before = 0, after = 0] = results.map((values) => values[index]);
    return [title, ...[before, after, after - before].map((value) => value.toFixed(2))];
  });
  console.log(table([['', 'without', 'with', 'added'], ...rows], [1, 2, 3]).join('\n'));
  return 0;
});
