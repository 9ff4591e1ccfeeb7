/** Three nodes on loopback: a scan's time and memory beside PostgreSQL's own tools, and what the weekly scan costs pgbench. */
import { join } from 'node:path';
import { allProcesses, processArguments } from '../../src/base/proc.ts';
import type { ScanResult } from '../../src/protocol/scan.ts';
import {
  ACCOUNTS,
  binDir,
  Cluster,
  type Lab,
  type Node,
  waitFor,
} from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';
import { fill, LONG_MS, longQuery } from './maintenance/data.ts';
import { secondsOf } from './outage.ts';
import { procFile, sum } from './proc.ts';
import type { LabTurn } from './rounds.ts';
import { figure, type Row } from './rows.ts';
import type { Target } from './target.ts';

interface Data {
  readonly label: string;
  readonly mb?: number;
  readonly tables?: number;
}

const TABLES_PER_TRANSACTION = 500;
const COST_MB = 500;
/** Each has a run without and a run with the scan. */
const COST_PAIRS = 6;

function tool({ postgresPort }: Node, name: string, args: string): Promise<string> {
  const { username, password } = ACCOUNTS.superuser;
  const env = {
    PGHOST: '127.0.0.1',
    PGPORT: `${postgresPort}`,
    PGUSER: username,
    PGPASSWORD: password,
  };
  return run([join(binDir(), name), ...args.split(' ')], { env, deadlineMs: LONG_MS });
}

async function start(node: Node, path: '/primary' | '/replica'): Promise<void> {
  await node.start();
  await waitFor(
    `${node.name} to serve`,
    LONG_MS,
    async () => (await node.rest(path)).status === 200,
  );
}

/** Only the first node runs. The others clone its data, which is faster than replaying them. */
async function filledCluster(lab: Lab, { mb, tables = 0 }: Data): Promise<[Node, ...Node[]]> {
  const { nodes } = await Cluster.create(lab, {
    nodes: 3,
    haproxy: false,
    dcs: { ttl: 60, loop_wait: 10, retry_timeout: 20 },
    config: { bootstrap: { initdb: ['data-checksums'] } },
  });
  const primary = nodes[0] as Node;
  await start(primary, '/primary');
  if (mb !== undefined) await fill(primary, mb);
  for (let first = 0; first < tables; first += TABLES_PER_TRANSACTION)
    await longQuery(
      primary,
      `DO $$ BEGIN FOR n IN ${first}..${Math.min(tables, first + TABLES_PER_TRANSACTION) - 1} LOOP
        EXECUTE format('CREATE TABLE t%s (id int PRIMARY KEY); INSERT INTO t%1$s VALUES (1)', n); END LOOP; END $$`,
    );
  await longQuery(primary, 'CHECKPOINT');
  return [primary, ...nodes.slice(1)];
}

async function scan(node: Node, pace: string, peers: number): Promise<void> {
  const request = { method: 'POST', body: { pace }, deadlineMs: LONG_MS };
  const { json, text } = await node.rest('/api/db/scan', request);
  const result = json as ScanResult | undefined;
  if (result?.outcome !== 'passed' || result.comparedWith.length !== peers)
    throw new Error(`the scan did not pass: ${text}`);
}

const megabytes = (pid: number, field: string): number =>
  Number(new RegExp(`^${field}:\\s+(\\d+)`, 'm').exec(procFile(pid, 'status'))?.[1] ?? 0) / 1024;

/** The peak of the daemon's growth and of its readers' RSS, in MB. */
async function memoryDuring(node: Node, work: () => Promise<void>) {
  const pidsWith = (...words: string[]): number[] =>
    allProcesses()
      .map(({ pid }) => pid)
      .filter((pid) => words.every((word) => processArguments(pid).join(' ').includes(word)));
  const [pid = 0] = pidsWith('/agent.js', node.configFile);
  const before = megabytes(pid, 'VmRSS');
  let daemon = 0;
  const timer = setInterval(() => {
    daemon = Math.max(daemon, megabytes(pid, 'VmRSS') - before);
  }, 50);
  await work().finally(() => clearInterval(timer));
  // A reader stays for a few seconds after its last request.
  return {
    daemon,
    reader: sum(pidsWith('scan-reader', node.dataDir).map((one) => megabytes(one, 'VmHWM'))),
  };
}

const time: Row<LabTurn<Data>> = {
  figures: {
    time: figure('A scan of a member alone'),
    checksums: figure('… `pg_checksums`, which needs a stopped server'),
    amcheck: figure('… `pg_amcheck`'),
    compared: figure('A scan that compares three members on one machine'),
    daemon: figure("… the growth of the daemon's RSS", 'MB'),
    reader: figure("… the readers' RSS", 'MB'),
  },
  async measure({ lab, subject }) {
    const [primary, ...standbys] = await filledCluster(lab, subject);
    // The first run of each sets hint bits or fills the page cache.
    const second = (work: () => Promise<unknown>) => work().then(() => secondsOf(work));
    const amcheck = await second(() => tool(primary, 'pg_amcheck', '--install-missing --all'));
    const alone = await second(() => scan(primary, 'full', 0));
    await primary.stop(LONG_MS);
    const checksums = await second(() =>
      tool(primary, 'pg_checksums', `--check ${primary.dataDir}`),
    );
    await start(primary, '/primary');
    for (const standby of standbys) await start(standby, '/replica');
    const memory = await memoryDuring(primary, () => scan(primary, 'full', standbys.length));
    const compared = await secondsOf(() => scan(primary, 'full', standbys.length));
    return { values: { time: alone, checksums, amcheck, compared, ...memory } };
  },
};

const cost: Row<LabTurn<Data>> = {
  figures: {
    cost: figure("pgbench's loss to a limited scan of three members on one machine", '%', 5),
    without: figure('… transactions without it', '1/s'),
    with: figure('… with it', '1/s'),
  },
  async measure({ lab, subject, options }) {
    const [primary, ...standbys] = await filledCluster(lab, subject);
    await tool(primary, 'pgbench', '-iq -s 20 postgres');
    for (const standby of standbys) await start(standby, '/replica');
    const rate = async (): Promise<number> =>
      Number(
        /tps = ([\d.]+)/.exec(
          await tool(primary, 'pgbench', `-n -c 8 -j 2 -T ${options.load} postgres`),
        )?.[1],
      );
    const rateWithScans = async (): Promise<number> => {
      let runs = true;
      const scans = async (): Promise<void> => {
        while (runs) await scan(primary, 'limited', standbys.length);
      };
      const measured = rate().finally(() => {
        runs = false;
      });
      return (await Promise.all([measured, scans()]))[0];
    };
    await rate();
    const rates = new Map([rate, rateWithScans].map((measure) => [measure, 0]));
    // In the order A, B, B, A, so that a drift favours neither. The checkpoint gives each run the same start.
    for (let pair = 0; pair < COST_PAIRS; pair++)
      for (const measure of pair % 2 === 0 ? [rate, rateWithScans] : [rateWithScans, rate]) {
        for (const node of [primary, ...standbys]) await longQuery(node, 'CHECKPOINT');
        rates.set(measure, (rates.get(measure) ?? 0) + (await measure()) / COST_PAIRS);
      }
    const [without = 0, scanned = 0] = rates.values();
    return { values: { cost: 100 * (1 - scanned / without), without, with: scanned } };
  },
};

export const target: Target<LabTurn<Data>> = {
  rows: [time, cost],
  async play(bench, rows) {
    const { mb, tables } = bench.options;
    const sized = (size: number): Data => ({ label: `${size} MB`, mb: size });
    const many = tables > 0 ? [{ label: `${tables} tables`, tables }] : [];
    for (const row of rows)
      await bench.repeatInLabs(row, row === cost ? [sized(COST_MB)] : [...mb.map(sized), ...many]);
  },
};
