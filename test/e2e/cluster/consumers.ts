/** pg_recvlogical as a consumer, and what `doctor` says about slots. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import type { Finding } from '../../../src/health/facts.ts';
import { CHECKOUT, type Lab, type Node } from '../../support/lab/index.ts';

const INSERTED = /(?:INSERT: id\[bigint\]:|"columnvalues":\[)(-?\d+)/g;

export interface Receiver {
  /** The ids of the inserts that it has received. */
  ids(): Promise<ReadonlySet<number>>;
  signal(name: NodeJS.Signals): void;
  stop(): Promise<unknown>;
}

/**
 * Reads a slot of test_decoding or wal2json, and reconnects by itself.
 * @param server the port of a lab cluster, or a connection string
 */
export async function startReceiver(
  lab: Lab,
  binDir: string,
  server: number | string,
  slot: string,
  ...more: readonly string[]
): Promise<Receiver> {
  const cwd = lab.path(`receiver-${slot}`);
  const file = join(cwd, 'changes');
  const target =
    typeof server === 'string'
      ? server
      : `host=127.0.0.1 port=${server} user=postgres dbname=postgres`;
  const options = [...`-S ${slot} --start -F 1 -s 1`.split(' '), ...more];
  const command = [join(binDir, 'pg_recvlogical'), '-d', target, ...options, '-f', file];
  const receiver = await lab.spawn(command, { name: 'pg_recvlogical', cwd });
  return {
    ids: async () => {
      const inserts = (await readFile(file, 'utf8')).matchAll(INSERTED);
      return new Set([...inserts].map(([, id]) => Number(id)));
    },
    signal: (name) => receiver.signal(name),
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
