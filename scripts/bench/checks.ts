/** Three machines from `init --pgbouncer` on loopback: what the health checks add to the idle primary's machine. */
import { join } from 'node:path';
import { execa } from 'execa';
import { allProcesses, processArguments } from '../../src/base/proc.ts';
import { COLLECTION_INTERVAL_MS } from '../../src/health/schedule.ts';
import { ask } from '../../test/health/machine-api.ts';
import { OFFSET, siteIn, type TestMachine } from '../../test/machines/site.ts';
import { CHECKOUT, type Lab, pause } from '../../test/support/lab/index.ts';
import { memory, usage } from './proc.ts';
import type { LabTurn } from './rounds.ts';
import { figure, type Row } from './rows.ts';
import type { Target } from './target.ts';

/** The first collections are over by then. */
const CALM_MS = 75_000;
const COLLECTIONS = 5;
const CHECKOUTS = [
  // run.sh builds a commit without the checks there.
  { label: 'without', checkout: String(process.env.TENURE_BENCH_BASELINE) },
  { label: 'with', checkout: CHECKOUT },
];

async function startCluster(lab: Lab, checkout: string): Promise<TestMachine> {
  const machine = siteIn(lab);
  const [first, ...others] = [machine('db1'), machine('db2'), machine('db3')] as const;
  for (const one of [first, ...others])
    one.tenurectl = async (args) => {
      const options = { all: true, reject: false, stdin: 'ignore' } as const;
      const { exitCode, all } = await execa(join(checkout, 'bin/tenurectl'), args, options);
      return { code: exitCode ?? null, text: all };
    };
  await first.setUp('init', '--scope', 'shop', '--port-offset', String(OFFSET), '--pgbouncer');
  const token = await first.newToken('--uses', '2');
  for (const one of others) await one.join(first, token);
  return first;
}

function pidOf({ layout }: TestMachine, script: string): number {
  const found = allProcesses().find(({ pid }) =>
    [script, layout.root].every((part) => processArguments(pid).join(' ').includes(part)),
  );
  if (found === undefined) throw new Error(`${script} does not run`);
  return found.pid;
}

const row: Row<LabTurn<(typeof CHECKOUTS)[number]>> = {
  figures: {
    cpu: figure('CPU of the daemon and `tenure-machine`', '%'),
    daemon: figure('… the daemon between collections', '%'),
    service: figure('… `tenure-machine`', '%'),
    rss: figure("the daemon's RSS", 'MB'),
    'rss-service': figure("`tenure-machine`'s RSS", 'MB'),
    collection: figure('CPU time of one collection', 'ms'),
  },
  measure: async ({ lab, subject: { checkout }, options: { idle } }) => {
    const primary = await startCluster(lab, checkout);
    await pause(CALM_MS);
    const pids = [pidOf(primary, '/agent.js'), pidOf(primary, '/machine.js')];
    const cpuDuring = async (work: () => Promise<unknown>): Promise<number[]> => {
      const before = pids.map((pid) => usage(pid).cpuSeconds);
      await work();
      return pids.map((pid, index) => usage(pid).cpuSeconds - (before[index] ?? 0));
    };
    const used = await cpuDuring(() => pause(idle * 1000));
    const [daemon = 0, service = 0] = used.map((seconds) => (100 * seconds) / idle);
    const [rss, rssService] = pids.map((pid) => memory(pid).rss);
    if (JSON.parse(await ask(primary, '/patroni')).role !== 'primary')
      throw new Error('the idle leader changed');
    const [collecting = 0] = await cpuDuring(async () => {
      for (let count = 0; count < COLLECTIONS; count++)
        await ask(primary, '/api/db/diagnostics', 'POST');
    });
    const collection = (1000 * collecting) / COLLECTIONS;
    const rare = checkout === CHECKOUT ? (100 * collection) / COLLECTION_INTERVAL_MS : 0;
    const cpu = daemon + service + rare;
    return { values: { cpu, daemon, service, rss, 'rss-service': rssService, collection } };
  },
};

export const target: Target = { rows: [row], play: (run) => run.repeatInLabs(row, CHECKOUTS) };
