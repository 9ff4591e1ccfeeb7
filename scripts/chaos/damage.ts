/**
 * Faults that make a member's data wrong. Each one ends when the member is repaired. Tenure must do that by itself,
 * except for an unusable data directory, which the run reinitializes as the runbook says.
 */
import { rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  CONTROL_DAMAGES,
  damageControlFile,
  damagePageOfFile,
  evictFromBuffers,
  relationFile,
  removeFile,
  shortenFile,
  zeroWalFrom,
} from '../../test/support/lab/damage.ts';
import { type Node, pause, waitFor } from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';
import { damagedMembers, scan } from './scan.ts';
import { type Fault, losePower, pick, type Site, standStill, type Target } from './site.ts';

/** No client reads or writes it, so the damage lasts until the fault looks for it. */
const TABLE = 'chaos_fragile';
const ROWS = 20_000;
const CREATE_TABLE = `CREATE TABLE IF NOT EXISTS ${TABLE} AS SELECT generate_series(1, ${ROWS}) AS id`;
const COUNT = `SELECT count(*)::int AS count FROM ${TABLE}`;
const WAL_END = `SELECT (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END)::text AS lsn`;
/** The clients write for this long after the position or the snapshot to which a disk falls back. */
const FORGOTTEN_MS = 1500;
const REQUEST_MS = 30_000;
const REPAIR_MS = 240_000;

/** What a fault does to the files. It is prepared while the server runs. */
type Damage = (target: Target) => Promise<() => Promise<void>>;
/** What shows the damage to the member's daemon. */
type Discovery = (node: Node) => Promise<unknown>;

function ofTable(change: (file: string) => Promise<void>): Damage {
  return async ({ site, node }) => {
    const primary = await site.cluster.waitForPrimary();
    await primary.query(CREATE_TABLE);
    await evictFromBuffers(node, TABLE, primary);
    const file = await relationFile(node, TABLE);
    return () => change(file);
  };
}

const ofControlFile: Damage = async ({ node, amount }) => {
  // The first digit of the amount has chosen the standby.
  const how = pick(CONTROL_DAMAGES, (amount * 10) % 1);
  return () => damageControlFile(node.dataDir, how);
};

const ofWalEnd: Damage = async ({ node }) => {
  const [end] = await node.query<{ lsn: string }>(WAL_END);
  await pause(FORGOTTEN_MS);
  return () => zeroWalFrom(node.dataDir, end?.lsn ?? '');
};

/** The snapshot of a virtual machine's disk also has the daemon's state directory. */
const olderSnapshot: Damage = async (target) => {
  const { node } = target;
  const snapshot = join(node.folder, 'snapshot');
  const folders = [node.dataDir, `${node.dataDir}.tenure`];
  const thaw = standStill(target);
  await run(['mkdir', snapshot]);
  await run(['cp', '-a', ...folders, snapshot]).finally(thaw);
  await pause(FORGOTTEN_MS);
  return async () => {
    for (const folder of folders) await rm(folder, { recursive: true });
    await run(['cp', '-a', `${snapshot}/.`, dirname(node.dataDir)]);
    await rm(snapshot, { recursive: true });
  };
};

const byItself: Discovery = async () => {};
/** The query is meant to fail, unless the replay of WAL has overwritten the damage. */
const byQuery: Discovery = (node) => node.query(COUNT).catch(() => []);
const byScan: Discovery = (node) => scan(node, [node.name]);

function whileRunning(damage: Damage, discover: Discovery): Fault {
  return async (target) => {
    await (await damage(target))();
    return () => untilRepaired(target.site, target.node, discover);
  };
}

function whileOff(damage: Damage, discover: Discovery, off: 'one' | 'all' = 'one'): Fault {
  return async (target) => {
    const { site, node } = target;
    const apply = await damage(target);
    const restorePower = await losePower(site, off === 'all' ? 'all' : node);
    await apply();
    return async () => {
      await restorePower();
      await untilRepaired(site, node, discover);
    };
  };
}

async function untilRepaired({ cluster }: Site, node: Node, discover: Discovery): Promise<void> {
  const hasTable = `SELECT FROM pg_class WHERE relname = '${TABLE}'`;
  const isRepaired = async (seen: (text: string) => void): Promise<boolean> => {
    const damaged = await damagedMembers(cluster);
    seen(damaged.map(({ text }) => text).join('; '));
    // The request is refused while there is no leader, or a clone is under way.
    if (damaged.some(({ name, isUnusable }) => name === node.name && isUnusable))
      await node.rest('/reinitialize', { method: 'POST', body: {}, deadlineMs: REQUEST_MS });
    if (damaged.length > 0) return false;
    // This query reads pg_control, and the others fail unless the server runs.
    await node.query('SELECT pg_control_system()');
    if ((await node.query(hasTable)).length === 0) return true;
    await discover(node);
    const [rows] = await node.query<{ count: number }>(COUNT);
    seen(`${rows?.count} of ${ROWS} rows`);
    return rows?.count === ROWS && (await damagedMembers(cluster)).length === 0;
  };
  await waitFor(`the repair of ${node.name}`, REPAIR_MS, isRepaired, 500);
}

export const DAMAGES = {
  'page damaged': whileRunning(ofTable(damagePageOfFile), byQuery),
  'page damaged while off': whileOff(ofTable(damagePageOfFile), byQuery),
  'file shortened': whileRunning(ofTable(shortenFile), byScan),
  'file shortened while off': whileOff(ofTable(shortenFile), byScan),
  'file removed': whileRunning(ofTable(removeFile), byQuery),
  'file removed while off': whileOff(ofTable(removeFile), byQuery),
  'pg_control damaged': whileRunning(ofControlFile, byItself),
  'pg_control damaged while off': whileOff(ofControlFile, byItself),
  'end of WAL lost': whileOff(ofWalEnd, byItself),
  'end of WAL lost while all are off': whileOff(ofWalEnd, byItself, 'all'),
  'older snapshot': whileOff(olderSnapshot, byItself),
  'older snapshot while all are off': whileOff(olderSnapshot, byItself, 'all'),
} satisfies Record<string, Fault>;
