import { mkdtemp, readFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { messageOf } from '../base/errors.ts';
import { exists, readIfThere } from '../base/files.ts';
import { NEWEST_VERSION } from '../base/program-versions.ts';
import { FLAGS_FOR_OLDEST_PEER } from '../base/version.ts';
import { readSetting } from '../postgres/conf/conftext.ts';
import { rejectedAmong } from '../postgres/conf/invalid-settings.ts';
import type { Parts } from '../postgres/parts.ts';
import { unreadableOwnFile } from '../postgres/provision/own-files.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { missingModules, moduleFolders } from '../postgres/requirements/check.ts';
import { roomFor } from '../postgres/reserve/room.ts';
import type {
  CheckRequest,
  PlannedCollation,
  PlannedOutdated,
  UpgradeCheck,
} from '../protocol/upgrade.ts';
import { isInContainer, renameProblems } from '../replacement/inspect.ts';
import { deleteTree, disabledControl } from '../replacement/logged-files.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import { type Computed, readComputed } from './changed-functions.ts';
import { type CollationChange, findCollationChanges } from './collations.ts';
import {
  holdsData,
  obstacleToKeeping,
  removeScratch,
  scratchFolder,
  versionFolder,
  workFolder,
} from './directories.ts';
import {
  type ClusterInventory,
  type DatabaseInventory,
  readCluster,
  readDatabases,
  readNeededModules,
  readReplication,
} from './inventory.ts';
import { obstacleToLinking } from './link.ts';
import { type Conversion, checkBesideServer, createCluster, pluginsToAllow } from './pg-upgrade.ts';
import { findBinDir, findUpgradeBinDir, presentBinDir, toolsIn } from './programs.ts';
import { CARRIES_SLOTS, findUnreadSlots } from './slot-checks.ts';
import type { StepContext } from './steps.ts';

/** For each list in the plan. */
const MAX_NAMES = 50;

/** Never rejects: a check that fails is a problem. */
export async function checkMember(
  context: StepContext,
  request: CheckRequest,
): Promise<UpgradeCheck> {
  try {
    const check = await (request.rollback ? checkRollback : checkUpgrade)(context, request);
    return { ...check, ...FLAGS_FOR_OLDEST_PEER.upgradeCheck };
  } catch (error) {
    return { problems: [messageOf(error)], kept: null, server: null };
  }
}

async function checkRollback(
  { parts, journalFile: { entry: journal } }: StepContext,
  { version }: CheckRequest,
): Promise<UpgradeCheck> {
  await findBinDir(parts, version);
  const isUntouched =
    journal?.former.version === version &&
    !journal.converted &&
    !journal.links &&
    ['waiting', 'keeping'].includes(journal.step);
  const isThere =
    isUntouched && (await exists(disabledControl(versionFolder(journal.dataDir, version))));
  const replication = await readReplication(parts);
  return { problems: [], kept: isThere ? journal.former.system : null, server: null, replication };
}

async function checkUpgrade(
  context: StepContext,
  { version, binDir }: CheckRequest,
): Promise<UpgradeCheck> {
  const { parts, whyNoBackups } = context;
  if (isInContainer())
    throw new Error(
      'it runs in a container, whose image sets the version; use the logical method (docs/guide/major-upgrade.md)',
    );
  const inventory = await readCluster(parts);
  if (version === inventory.version) throw new Error(`it already runs PostgreSQL ${version}`);
  if (version < inventory.version)
    throw new Error(`it runs PostgreSQL ${inventory.version}, and pg_upgrade cannot downgrade`);
  if (version > NEWEST_VERSION)
    throw new Error(`Tenure works with PostgreSQL up to ${NEWEST_VERSION}`);
  const dataDir = await realDataDir(parts.places);
  const newBinDir = await findUpgradeBinDir(parts, version, binDir);
  const databases = await readDatabases(parts, inventory);
  const carries = inventory.version >= CARRIES_SLOTS;
  const installed = await readInstalled(parts, newBinDir, version, databases, carries);
  const problems = [
    ...(await directoryProblems(parts, dataDir, inventory, databases)),
    ...installed.missing,
    ...(inventory.isPrimary ? databases.flatMap(awaitedRebuild) : []),
    ...(await unknownColumnOptions(toolsIn(parts, newBinDir).find('postgres', version), databases)),
    ...(await rejectedSettings(parts, newBinDir, version, inventory)),
    ...rejectedRules(version, inventory),
    ...(inventory.isPrimary && inventory.archives && inventory.archiverFails
      ? ['WAL archiving is failing']
      : []),
    ...(context.hasUnarchivedWal()
      ? ['it is still archiving WAL of an earlier primary; try again when that is done']
      : []),
    ...[(await whyNoBackups(version)) ?? []].flat(),
  ];
  const {
    collations = [],
    allowedPlugins = null,
    failure,
  } = inventory.isPrimary && problems.length === 0
    ? await tryNewCluster({ ...context, dataDir, inventory, version, newBinDir })
    : {};
  if (failure !== undefined) problems.push(failure);
  const { bytes, logicalSlots, idlePhysicalSlots, subscriptions, readers } = inventory;
  const server = {
    version: inventory.version,
    bytes,
    schema: {
      databases: databases.length,
      tables: databases.reduce((sum, { tables }) => sum + tables, 0),
    },
    obstacleToKeeping: await obstacleToKeeping(dataDir, bytes, parts.places),
    obstacleToLinking: await obstacleToLinking(context, inventory.isPrimary, version),
    logicalSlots: [...logicalSlots],
    idlePhysicalSlots: [...idlePhysicalSlots],
    subscriptions: [...subscriptions],
    readers: [...readers],
    outdatedExtensions: installed.outdated,
    collations: collations.map(summaryOf),
    outdated: inventory.isPrimary ? await findOutdated(parts, inventory, version) : [],
    ...(carries &&
      inventory.isPrimary && { carried: { unread: await findUnreadSlots(parts), allowedPlugins } }),
    backups: context.hasBackups(),
    poolers: context.hasPoolers(),
  };
  return { problems, kept: null, server };
}

/** pg_upgrade does not read the member's pg_hba.conf, so the server would fail only after the commit. */
function rejectedRules(version: number, { usesRadius }: ClusterInventory): string[] {
  const problem = `PostgreSQL ${version} does not start with the method radius in pg_hba.conf; remove those rules`;
  return version >= 19 && usesRadius ? [problem] : [];
}

function awaitedRebuild({ name, awaitsRebuild }: DatabaseInventory): string[] {
  const problem = `indexes in the database ${name} await a rebuild; finish it first (docs/guide/operating-system.md)`;
  return awaitsRebuild ? [problem] : [];
}

/** On the primary: the checks that need an empty cluster of the new version. */
async function tryNewCluster(
  given: Omit<Conversion, 'oldBinDir' | 'folder'>,
): Promise<{ collations?: CollationChange[]; allowedPlugins?: string | null; failure?: string }> {
  const { parts, dataDir, inventory } = given;
  const folder = scratchFolder(dataDir);
  const conversion = { ...given, oldBinDir: presentBinDir(parts, inventory.version), folder };
  try {
    await createCluster(conversion);
    await checkBesideServer(conversion);
    const allowedPlugins = inventory.limitsPlugins ? null : await pluginsToAllow(conversion);
    return { collations: await findCollationChanges(conversion), allowedPlugins };
  } catch (error) {
    return { failure: messageOf(error) };
  } finally {
    await killProcessesIn(parts, folder);
    await removeScratch(dataDir, parts.log);
  }
}

function shortened(all: readonly string[]): string[] {
  return all.length > MAX_NAMES
    ? [...all.slice(0, MAX_NAMES), `${all.length - MAX_NAMES} more`]
    : [...all];
}

function dependents({
  indexes,
  conditions,
}: Omit<Computed, 'values'>): Pick<PlannedCollation, 'indexes' | 'bytes' | 'conditions'> {
  return {
    indexes: shortened(indexes.map((index) => index.name)),
    bytes: indexes.reduce((sum, { bytes }) => sum + bytes, 0),
    conditions: shortened(conditions),
  };
}

function summaryOf(change: CollationChange): PlannedCollation {
  const { database, name, recorded, target } = change;
  return { database, name, recorded, target, ...dependents(change) };
}

async function findOutdated(
  parts: Parts,
  { version: from, databases }: ClusterInventory,
  to: number,
): Promise<PlannedOutdated[]> {
  const all: PlannedOutdated[] = [];
  for (const database of databases) {
    const found = await readComputed(parts, database, { from, to });
    if (found.indexes.length + found.values.length + found.conditions.length > 0)
      all.push({ database, values: shortened(found.values), ...dependents(found) });
  }
  return all;
}

async function directoryProblems(
  { places }: Parts,
  dataDir: string,
  { tablespaces, isPrimary }: ClusterInventory,
  databases: readonly DatabaseInventory[],
): Promise<string[]> {
  const problems = await renameProblems(dataDir, tablespaces);
  if (await holdsData(dataDir))
    problems.push(
      `${workFolder(dataDir)} holds data of an earlier upgrade; delete them if they are not needed`,
    );
  const unreadable = await unreadableOwnFile(dataDir);
  if (unreadable !== null)
    problems.push(`the daemon's user cannot read ${unreadable}, so it cannot be carried over`);
  const catalogs = databases.reduce((sum, { catalogBytes }) => sum + catalogBytes, 0);
  // The primary also holds a dump of the schema, and the WAL of its restore.
  const demand = { path: dataDir, bytes: isPrimary ? 3 * catalogs : 0 };
  const { fits, missingMb } = await roomFor('newCluster', demand, places);
  if (!fits) problems.push(`${dataDir} needs ${missingMb} MB more free space`);
  return problems;
}

/** Looks for the extensions and libraries among the new version's files. */
async function readInstalled(
  parts: Parts,
  binDir: string,
  version: number,
  databases: readonly DatabaseInventory[],
  withPlugins: boolean,
): Promise<{ readonly missing: string[]; readonly outdated: string[] }> {
  const folders = await moduleFolders(
    toolsIn(parts, binDir).find('pg_config', version),
    parts.clock,
  );
  const missing = await missingModules(
    await readNeededModules(parts, withPlugins),
    folders,
    version,
  );
  const outdated: string[] = [];
  for (const { name, extensions } of databases) {
    const older: string[] = [];
    for (const [extension, installed] of Object.entries(extensions)) {
      const control = await readIfThere(join(folders.share, 'extension', `${extension}.control`));
      if (control !== null && readSetting(control, 'default_version') !== installed)
        older.push(extension);
    }
    if (older.length > 0) outdated.push(`${older.join(', ')} in the database "${name}"`);
  }
  return {
    missing: missing.map(
      ({ what, databases: users, advice }) =>
        `PostgreSQL ${version} lacks ${what}${users ? ` (database ${shortened(users).join(', ')})` : ''}: ${advice}`,
    ),
    outdated,
  };
}

/**
 * A minor release can add such an option, and an older release of the new version then fails to restore the schema.
 * `pg_upgrade --check` does not notice that, and no query lists the options that a server knows.
 */
async function unknownColumnOptions(
  postgres: string,
  databases: readonly DatabaseInventory[],
): Promise<string[]> {
  const options = [...new Set(databases.flatMap(({ columnOptions }) => columnOptions))];
  if (options.length === 0) return [];
  const program = await readFile(postgres);
  return options
    .filter((option) => !program.includes(option))
    .map(
      (option) =>
        `${postgres} does not know the column option ${option}, which the running release has stored; install the new version's latest minor release`,
    );
}

async function rejectedSettings(
  parts: Parts,
  binDir: string,
  version: number,
  { settings }: ClusterInventory,
): Promise<string[]> {
  const dataDir = await mkdtemp(join(tmpdir(), 'tenure-check-'));
  const postgres = toolsIn(parts, binDir).find('postgres', version);
  // These are valid only for a role or a database, and need a connection to be checked.
  const checked = settings.filter(({ name }) => !['role', 'session_authorization'].includes(name));
  try {
    const rejected = await rejectedAmong(checked, parts.clock, postgres, dataDir);
    return [...rejected].map(([name, why]) => {
      const sources = checked
        .filter((one) => one.name.toLowerCase() === name)
        .map(({ source }) => source);
      const where = sources.map((source) =>
        source === parts.places.conf ? "Tenure's configuration" : source,
      );
      return `PostgreSQL ${version} rejects a setting of ${[...new Set(where)].join(' and ')}: ${why}`;
    });
  } finally {
    await deleteTree(dataDir, parts.log);
  }
}
