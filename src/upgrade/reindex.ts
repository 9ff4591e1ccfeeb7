/** Rebuilds the indexes whose collation has another version after an upgrade. Can be repeated after a crash. */
import { messageOf } from '../base/errors.ts';
import type { Reindexing } from '../core/model/upgrade.ts';
import type { DependentIndex } from '../postgres/sql/collations.ts';
import { readCluster, readCollations, select } from './inventory.ts';
import { runMaintenance } from './maintenance-session.ts';
import type { Work } from './programs.ts';

/** Every HA cycle reads the record of the upgrade, so it has to stay small. */
const MAX_LINES = 20;

/** @throws Error the server has stopped, so the step has to be repeated */
export async function rebuildIndexes(work: Work): Promise<Reindexing> {
  try {
    return await rebuildAll(work);
  } catch (error) {
    await select(work.parts, 'SELECT 1');
    const left = [`tenurectl doctor, and its remedies for collations (${messageOf(error)})`];
    return { rebuilt: 0, left, unverified: [] };
  }
}

async function rebuildAll(work: Work): Promise<Reindexing> {
  const { parts } = work;
  const inventory = await readCluster(parts);
  const [left, unverified]: [string[], string[]] = [[], []];
  let rebuilt = 0;
  for (const database of inventory.databases) {
    const collations = await readCollations(parts, inventory, database, 'mismatched');
    const indexes = new Map(collations.flatMap((one) => one.indexes).map((one) => [one.name, one]));
    const failed = new Set<string>();
    for (const [name, index] of indexes) {
      const failure = await rebuildIndex(work, database, index);
      if (failure === null) continue;
      failed.add(name);
      left.push(`in the database ${database}: REINDEX INDEX ${name}; -- ${failure}`);
    }
    rebuilt += indexes.size - failed.size;
    for (const { refresh, indexes: dependent, conditions } of collations) {
      if (dependent.some((one) => failed.has(one.name)))
        left.push(`in the database ${database}: ${refresh};`);
      else await runMaintenance(work, database, refresh);
      unverified.push(...conditions.map((one) => `${one} in the database ${database}`));
    }
  }
  for (const line of left) parts.log('error', `after the major upgrade, run ${line}`);
  for (const line of unverified) parts.log('warning', `a collation has changed; check ${line}`);
  return { rebuilt, left: shortened(left), unverified: shortened(unverified) };
}

function shortened(lines: readonly string[]): readonly string[] {
  if (lines.length <= MAX_LINES) return lines;
  return [...lines.slice(0, MAX_LINES), `${lines.length - MAX_LINES} more in the primary's log`];
}

/** @returns why PostgreSQL refused, or null */
async function rebuildIndex(
  work: Work,
  database: string,
  { name, tableOid, isExclusion }: DependentIndex,
): Promise<string | null> {
  const statement = `REINDEX INDEX ${isExclusion ? '' : 'CONCURRENTLY '}${name}`;
  work.parts.log('info', `running ${statement} in the database ${database}`);
  const failure = await runMaintenance(work, database, statement).then(() => null, messageOf);
  // A failed or interrupted REINDEX CONCURRENTLY leaves an invalid copy, which slows writes.
  const { copies } = await select<{ copies: string[] }>(
    work.parts,
    `SELECT ARRAY(SELECT indexrelid::regclass FROM pg_index JOIN pg_class c ON c.oid = indexrelid
      WHERE indrelid = ${tableOid} AND NOT indisvalid AND relname ~ '_cc(new|old)[0-9]*$') AS copies`,
    database,
  );
  for (const copy of copies)
    await runMaintenance(work, database, `DROP INDEX CONCURRENTLY IF EXISTS ${copy}`);
  return failure;
}
