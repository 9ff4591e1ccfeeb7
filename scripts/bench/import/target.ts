/** A one-node cluster on loopback: the time, CPU time and peak memory of the three ways to import. */
import { join } from 'node:path';
import {
  binDir,
  CHECKOUT,
  Cluster,
  type Lab,
  type Node,
  PostgresServer,
  processesIn,
  query,
  within,
  withLab,
} from '../../../test/support/lab/index.ts';
import { refusal } from '../options.ts';
import { parseStat, procFile, sum, usage } from '../proc.ts';
import type { Run } from '../rounds.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { fillPostgres, fillSqlite, writeUntilClosed } from './sources.ts';

const METHODS = ['dump', 'logical', 'sqlite'];
const SAMPLE_MS = 200;
const SLOW_MS = 600_000;

interface Import {
  readonly lab: Lab;
  readonly leader: Node;
  readonly source: PostgresServer;
  readonly method: string;
  readonly args: readonly string[];
  readonly rows: number;
}

function peakMb(pid: number): number {
  return (Number(/VmHWM:\s*(\d+)/.exec(procFile(pid, 'status'))?.[1] ?? 0) * 1024) / 1e6;
}

/** pg_dump and pg_restore, or pgloader. Before exec, a child reports the memory of tenurectl. */
function toolsOf(pid: number): number[] {
  const children = procFile(pid, `task/${pid}/children`).match(/\d+/g) ?? [];
  return children.map(Number).filter((child) => procFile(child, 'comm').startsWith('pg'));
}

async function measure({ lab, leader, source, method, args, rows }: Import): Promise<Outcome> {
  const servers = () => [leader, source].flatMap(({ dataDir }) => processesIn(dataDir));
  const used = () => ({
    time: performance.now() / 1000,
    client: usage(process.pid).childCpuSeconds,
    servers: sum(servers().map(({ pid }) => parseStat(procFile(pid, 'stat')).cpuSeconds)),
  });
  const before = used();
  const tenurectl = [join(CHECKOUT, 'bin/tenurectl'), '-c', leader.configFile];
  const command = [...tenurectl, 'import', ...args, '--dbname', 'copy'];
  const running = await lab.spawn(command, { name: `import-${method}`, cwd: lab.folder });
  const memory = { tenurectl: 0, tools: 0 };
  while ((await within(SAMPLE_MS, running.exited)) === undefined) {
    memory.tenurectl = Math.max(memory.tenurectl, peakMb(running.pid));
    memory.tools = Math.max(memory.tools, sum(toolsOf(running.pid).map(peakMb)));
  }
  const output = running.tail(1000);
  if ((await running.exited).code !== 0) throw new Error(output);
  const after = used();
  await query(
    { port: leader.postgresPort, statementMs: SLOW_MS },
    'DROP DATABASE copy WITH (FORCE)',
  );
  const cutOver = /Cut-over complete in ([\d.]+)/.exec(output)?.[1];
  const values = {
    import: after.time - before.time,
    'cut-over': cutOver === undefined ? undefined : Number(cutOver),
    client: after.client - before.client,
    servers: after.servers - before.servers,
  };
  return { values: { ...values, ...memory, rows } };
}

const row: Row<Import> = {
  figures: {
    import: figure('import, with the comparison'),
    'cut-over': figure('… the cut-over'),
    client: figure('CPU time of `tenurectl` and the programs that it starts'),
    servers: figure('CPU time of both servers'),
    tenurectl: figure('peak RSS of `tenurectl`', 'MB'),
    tools: figure('peak RSS of the programs that it starts', 'MB'),
    rows: figure('rows', ''),
  },
  measure,
};

async function play(run: Run, lab: Lab): Promise<void> {
  const { method: only, mb } = run.options;
  const methods = METHODS.filter((method) => method === (only ?? method));
  if (methods.length === 0) throw refusal('method', `"${only}"`, METHODS.join(', '));
  const parameters = { wal_level: 'logical' };
  const source = await PostgresServer.create(lab, { name: 'source', parameters });
  await source.start(SLOW_MS);
  const cluster = await Cluster.create(lab, {
    nodes: 1,
    haproxy: false,
    dcs: { ttl: 300, loop_wait: 10, retry_timeout: 100 },
    config: { postgresql: { bin_dir: process.env.TENURE_LAB_NEWER_BIN_DIR || binDir() } },
  });
  await cluster.startDaemons();
  const leader = await cluster.healthy(SLOW_MS);
  const writer = await source.connect({ statementMs: SLOW_MS, connectMs: SLOW_MS });
  const file = join(lab.folder, 'source.sqlite');
  const url = `postgresql://postgres@127.0.0.1:${source.port}/postgres`;
  const bytes = Number(mb[0]) * 1e6;
  const postgresRows = only === 'sqlite' ? 0 : await fillPostgres(writer, bytes);
  const sqliteRows = methods.includes('sqlite') ? await fillSqlite(file, bytes) : 0;
  void writeUntilClosed(writer);
  const subjects = methods.map((label) => ({ label }));
  await run.repeat(row, subjects, ({ subject: { label: method } }) => {
    const from = { args: [url, '--method', method, '--force'], rows: postgresRows };
    const fromFile = { args: [file], rows: sqliteRows };
    return { lab, leader, source, method, ...(method === 'sqlite' ? fromFile : from) };
  });
}

export const target: Target = { rows: [row], play: (run) => withLab((lab) => play(run, lab)) };
