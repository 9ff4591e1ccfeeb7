/** Rebuilds the indexes whose collation or functions have changed with an upgrade. Can be repeated after a crash. */
import { escapeIdentifier } from 'pg';
import { messageOf } from '../base/errors.ts';
import type { Reindexing } from '../core/model/upgrade.ts';
import { localMaintenance } from '../postgres/sql/maintenance-session.ts';
import { readOutdated, rebuildAndRefresh } from '../postgres/sql/reindex.ts';
import { select } from '../replacement/inspect.ts';
import { readComputed, type Versions } from './changed-functions.ts';
import { readCluster } from './inventory.ts';
import type { Work } from './programs.ts';

/** Every HA cycle reads the record of the upgrade, so it has to stay small. */
const MAX_LINES = 20;

/** @throws Error the server has stopped, so the step has to be repeated */
export async function rebuildIndexes(work: Work, versions: Versions): Promise<Reindexing> {
  const { parts } = work;
  const inventory = await readCluster(parts);
  const [left, unverified, outdated]: [string[], string[], string[]] = [[], [], []];
  let rebuilt = 0;
  for (const database of inventory.databases) {
    const done = await rebuildIn(work, database, versions).catch(
      async (error: unknown): Promise<Reindexing> => {
        work.signal.throwIfAborted();
        await select(parts, 'SELECT 1');
        const statement = `REINDEX DATABASE ${escapeIdentifier(database)}; -- ${messageOf(error)}`;
        return { rebuilt: 0, left: [statement], unverified: [], outdated: [] };
      },
    );
    const where = `in the database ${database}`;
    rebuilt += done.rebuilt;
    left.push(...done.left.map((one) => `${where}: ${one}`));
    unverified.push(...done.unverified.map((one) => `${one} ${where}`));
    outdated.push(...(done.outdated ?? []).map((one) => `${one} ${where}`));
  }
  for (const line of left) parts.log('error', `after the major upgrade, run ${line}`);
  for (const line of unverified) parts.log('warning', `after the major upgrade, check ${line}`);
  for (const line of outdated)
    parts.log('warning', `after the major upgrade, compute ${line} again`);
  return {
    rebuilt,
    left: shortened(left),
    unverified: shortened(unverified),
    outdated: shortened(outdated),
  };
}

async function rebuildIn(work: Work, database: string, versions: Versions): Promise<Reindexing> {
  const maintenance = localMaintenance(work, database);
  const outdated = await readOutdated(maintenance, versions.to);
  const computed = await readComputed(work.parts, database, versions);
  const { rebuilt, left, unchecked } = await rebuildAndRefresh(maintenance, outdated);
  const unverified = [...new Set([...unchecked, ...computed.conditions])];
  return { rebuilt, left, unverified, outdated: computed.values };
}

function shortened(lines: readonly string[]): readonly string[] {
  if (lines.length <= MAX_LINES) return lines;
  return [...lines.slice(0, MAX_LINES), `${lines.length - MAX_LINES} more in the primary's log`];
}
