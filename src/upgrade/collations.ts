/**
 * The new programs may use another ICU or C library, which may sort text differently. The catalogs of the new cluster
 * keep the old versions until the indexes are rebuilt, so that any later primary can see what is left to do.
 */
import {
  providedVersionIn,
  providedVersionStatements,
  type UsedCollation,
} from '../postgres/sql/collations.ts';
import { type DependentIndex, markStatements, textOf } from '../postgres/sql/index-marks.ts';
import { readComputed } from './changed-functions.ts';
import { readCollations } from './inventory.ts';
import type { Conversion } from './pg-upgrade.ts';
import { runSingleUser } from './single-user.ts';

export interface CollationChange extends UsedCollation {
  readonly database: string;
  /** The version that the new programs provide. */
  readonly target: string;
}

/** Compares the running server with the empty new cluster. */
export async function findCollationChanges(conversion: Conversion): Promise<CollationChange[]> {
  const { parts, inventory } = conversion;
  const targets = new Map<string, string>();
  const changes: CollationChange[] = [];
  for (const database of inventory.databases)
    for (const used of await readCollations(parts, inventory, database, 'all')) {
      const key = `${used.provider} ${used.locale}`;
      const target = targets.get(key) ?? (await providedVersion(conversion, used));
      targets.set(key, target);
      if (target !== '' && target !== used.recorded) changes.push({ ...used, database, target });
    }
  return changes;
}

async function providedVersion(
  conversion: Conversion,
  { provider, locale }: UsedCollation,
): Promise<string> {
  const statements = providedVersionStatements(provider, locale);
  const version = providedVersionIn(await runInNewCluster(conversion, 'template1', statements));
  if (version !== undefined) return version;
  throw new Error(`PostgreSQL ${conversion.version} reports no version for the locale ${locale}`);
}

/** pg_upgrade carries over the versions of databases and of users' collations, but not those of predefined ones. */
export async function carryOverCollationVersions(
  conversion: Conversion,
  changes: readonly CollationChange[],
): Promise<void> {
  const predefined = changes.filter(({ isPredefined }) => isPredefined);
  for (const [database, collations] of Map.groupBy(predefined, (one) => one.database)) {
    const statements = collations.map(
      ({ name, recorded }) =>
        `UPDATE pg_collation SET collversion = ${textOf(recorded)} WHERE oid = to_regcollation(${textOf(name ?? '')})`,
    );
    await runInNewCluster(conversion, database, statements);
  }
}

/** By database, the indexes that use a function which the new version computes differently. */
export type ComputedIndexes = ReadonlyMap<string, readonly DependentIndex[]>;

export async function findComputedIndexes({
  parts,
  inventory,
  version,
}: Conversion): Promise<ComputedIndexes> {
  const found = new Map<string, readonly DependentIndex[]>();
  for (const database of inventory.databases) {
    const { indexes } = await readComputed(parts, database, {
      from: inventory.version,
      to: version,
    });
    if (indexes.length > 0) found.set(database, indexes);
  }
  return found;
}

/** No version in the catalogs shows that they are outdated, so the new primary needs the marks before it admits clients. */
export async function markComputedIndexes(
  conversion: Conversion,
  computed: ComputedIndexes,
): Promise<void> {
  for (const [database, indexes] of computed)
    await runInNewCluster(conversion, database, markStatements(indexes));
}

function runInNewCluster(
  conversion: Conversion,
  database: string,
  statements: readonly string[],
): Promise<string> {
  const { folder, version, newBinDir: binDir } = conversion;
  return runSingleUser(conversion, { folder, version, binDir, database }, statements);
}
