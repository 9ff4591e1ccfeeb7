/** pg_recvlogical as a consumer, and what `doctor` says about slots. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import type { Finding } from '../../../src/health/facts.ts';
import { CHECKOUT, type Lab, type Node } from '../../support/lab/index.ts';

export interface Receiver {
  /** The ids of the inserts that it has received. */
  ids(): Promise<ReadonlySet<number>>;
  stop(): Promise<unknown>;
}

/** Reads a test_decoding slot, and reconnects by itself. */
export async function startReceiver(
  lab: Lab,
  binDir: string,
  port: number,
  slot: string,
): Promise<Receiver> {
  const cwd = lab.path(`receiver-${slot}`);
  const file = join(cwd, 'changes');
  const options = `-h 127.0.0.1 -p ${port} -U postgres -d postgres -S ${slot} --start -F 1 -s 1`;
  const command = [join(binDir, 'pg_recvlogical'), ...options.split(' '), '-f', file];
  const receiver = await lab.spawn(command, { name: 'pg_recvlogical', cwd });
  return {
    ids: async () => {
      const inserts = (await readFile(file, 'utf8')).matchAll(/INSERT: id\[bigint\]:(-?\d+)/g);
      return new Set([...inserts].map(([, id]) => Number(id)));
    },
    stop: () => receiver.end('SIGKILL', 10_000),
  };
}

export async function slotFindings({ configFile }: Node, prefix = 'slots.'): Promise<Finding[]> {
  const command = ['-c', configFile, 'doctor', '-f', 'json'];
  const { stdout } = await execa(join(CHECKOUT, 'bin', 'tenurectl'), command, { reject: false });
  return (JSON.parse(stdout).findings as Finding[]).filter(({ id }) => id.startsWith(prefix));
}

/** Commits the row -1 after more than a segment of WAL that no standby receives, and of which etcd learns nothing. */
export async function commitInIsolation(primary: Node, table: string): Promise<void> {
  primary.pause();
  const senders =
    "SELECT active_pid FROM pg_replication_slots WHERE slot_type = 'physical' AND active";
  for (const { active_pid } of await primary.query(senders)) process.kill(active_pid, 'SIGSTOP');
  await primary.query(`SET synchronous_commit = local;
    SELECT pg_switch_wal(); INSERT INTO ${table} (id) VALUES (-2);
    SELECT pg_switch_wal(); INSERT INTO ${table} (id) VALUES (-1)`);
}
