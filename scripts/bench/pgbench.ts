/** pgbench with 32 clients, as the load during a fault. */
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { ACCOUNTS, binDir, type Lab, type Node, waitFor } from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';
import { DEADLINE_MS } from './stage.ts';

const SCALE = 5;
const CLIENTS = 32;
/** The cluster is warm after this many transactions. */
const WARM_TRANSACTIONS = 2000;

/** Starts pgbench on `port`. The returned function stops it and counts the clients that had aborted. */
export async function pgbench(
  lab: Lab,
  primary: Node,
  port: number,
): Promise<() => Promise<number>> {
  const env = { PGPASSWORD: ACCOUNTS.superuser.password };
  const command = (to: number, ...args: string[]): string[] => [
    join(binDir(), 'pgbench'),
    ...args,
    ...['-h', '127.0.0.1', '-p', String(to), '-U', ACCOUNTS.superuser.username, 'postgres'],
  ];
  const found = await primary.query("SELECT 1 FROM pg_class WHERE relname = 'pgbench_accounts'");
  if (found.length === 0) {
    const initialize = command(primary.postgresPort, '-i', '-q', '-s', String(SCALE));
    await run(initialize, { env, deadlineMs: DEADLINE_MS });
  }
  const wanted = Math.max(WARM_TRANSACTIONS, (await transactions(primary)) + CLIENTS);
  const cwd = lab.path('pgbench');
  const log = join(cwd, 'pgbench.log');
  rmSync(log, { force: true });
  const clients = command(port, '-c', String(CLIENTS), '-j', '2', '-T', '600', '-n');
  const load = await lab.spawn(clients, { name: 'pgbench', cwd, log, env });
  await waitFor('transactions of pgbench', DEADLINE_MS, async (seen) => {
    if (!load.isAlive()) throw new Error(`pgbench ended: ${load.tail()}`);
    const done = await transactions(primary);
    seen(`${done} transactions`);
    return done >= wanted;
  });
  return async () => {
    const allAborted = !load.isAlive();
    await load.end('SIGKILL', 5000);
    return allAborted ? CLIENTS : abortedClients(readFileSync(log, 'utf8'));
  };
}

export function abortedClients(output: string): number {
  const messages = output.matchAll(/client (\d+) (?:script \d+ )?aborted/g);
  return new Set([...messages].map(([, client]) => client)).size;
}

async function transactions(primary: Node): Promise<number> {
  const [row] = await primary.query<{ count: string }>('SELECT count(*) FROM pgbench_history');
  return Number(row?.count ?? 0);
}
