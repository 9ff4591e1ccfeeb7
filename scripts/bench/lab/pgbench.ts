/** pgbench with 32 clients as the load during a fault, or by itself for its rate. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { ACCOUNTS, binDir, type Node } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { type Site, STEP_MS, untilRow } from './site.ts';

const CLIENTS = 32;
const WARM = 'SELECT FROM pgbench_history HAVING count(*) >= 2000';

const { username, password } = ACCOUNTS.superuser;
const env = { PGHOST: '127.0.0.1', PGUSER: username, PGPASSWORD: password };
const command = (args: string): string[] => [join(binDir(), 'pgbench'), ...args.split(' ')];
const pgbench = ({ postgresPort }: Node, args: string): Promise<string> =>
  run(command(`${args} -p ${postgresPort} postgres`), { env, deadlineMs: STEP_MS });

/** Transactions a second, with 8 clients on new tables. */
export async function pgbenchRate(primary: Node, seconds: number): Promise<number> {
  await pgbench(primary, '-iq -s 5');
  return Number(/tps = ([\d.]+)/.exec(await pgbench(primary, `-n -c 8 -j 2 -T ${seconds}`))?.[1]);
}

/** Runs pgbench on `port` until the lab closes. The returned function counts the clients that have aborted. */
export async function startPgbench({ lab, primary }: Site, port: number) {
  await pgbench(primary, '-iq -s 5');
  const clients = command(`-n -c ${CLIENTS} -j 2 -T 600 -p ${port} postgres`);
  const load = await lab.spawn(clients, { name: 'pgbench', cwd: lab.path('pgbench'), env });
  await untilRow(primary, 'transactions of pgbench', WARM);
  return () => ({
    abortedClients: load.isAlive() ? abortedClients(readFileSync(load.log, 'utf8')) : CLIENTS,
  });
}

export function abortedClients(output: string): number {
  const messages = output.matchAll(/client (\d+) (?:script \d+ )?aborted/g);
  return new Set([...messages].map(([, client]) => client)).size;
}
