/**
 * The primary's part in an upgrade. It keeps the leader key while it runs pg_upgrade, and the standbys keep their
 * data. One transaction in etcd then commits the upgrade; until that, any failure returns to the old version.
 */

import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { syncFolder } from '../base/files.ts';
import { pollUntil } from '../base/wait.ts';
import type { Upgrade } from '../core/model/upgrade.ts';
import { filesIn } from '../postgres/archive/wal-files.ts';
import { readControl } from '../postgres/parts.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import { realDataDir } from '../postgres/provision/swap.ts';
import { controlPath } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import { deleteFile, disabledControl, renamePath } from '../replacement/logged-files.ts';
import { moveSlotsAside, restoreSlots } from '../replacement/logical-slots.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import {
  carryOverFiles,
  carryOverForks,
  carryOverHistory,
  continueTimeline,
} from './carry-over.ts';
import {
  type CollationChange,
  type ComputedIndexes,
  carryOverCollationVersions,
  findCollationChanges,
  findComputedIndexes,
  markComputedIndexes,
} from './collations.ts';
import type { Context } from './context.ts';
import {
  discard,
  discardAll,
  holdsData,
  moveAside,
  moveIntoPlace,
  removeFromTablespaces,
  scratchFolder,
  slotsFolder,
  versionFolder,
  workFolder,
} from './directories.ts';
import { type ClusterInventory, readCluster } from './inventory.ts';
import type { Journal } from './journal.ts';
import { leaveLinkFiles } from './link-files.ts';
import { readNextTransactionId, requireNoTransactionSince } from './old-transactions.ts';
import { type Conversion, convert, createCluster } from './pg-upgrade.ts';
import { findUpgradeBinDir, presentBinDir, type Work } from './programs.ts';
import { CARRIES_SLOTS } from './slot-checks.ts';

/** How long the keeper may receive nothing while it lacks the shutdown checkpoint, ms. */
const KEEPER_WAIT = { limitMs: 5000, everyMs: 50 };

export interface Prepared {
  readonly conversion: Conversion;
  readonly journal: Journal;
  readonly changes: Changes;
}

/** What makes indexes outdated on the new version. */
interface Changes {
  readonly collations: readonly CollationChange[];
  readonly computed: ComputedIndexes;
}

/** Creates the empty new cluster while the server still runs. */
export async function prepare(work: Work, upgrade: Upgrade): Promise<Prepared> {
  const { parts } = work;
  const { id, former, target, binDir } = upgrade;
  const { version } = target;
  const dataDir = await realDataDir(parts.places);
  const inventory = await readCluster(parts);
  if (inventory.version !== former.version || version <= former.version)
    throw new Error(`the primary runs PostgreSQL ${inventory.version}`);
  if (await holdsData(dataDir))
    throw new Error(`${workFolder(dataDir)} holds data of an earlier upgrade`);
  const oldBinDir = presentBinDir(parts, former.version);
  const newBinDir = await findUpgradeBinDir(parts, version, binDir);
  const folder = scratchFolder(dataDir);
  const conversion = { ...work, dataDir, inventory, version, oldBinDir, newBinDir, folder };
  const journal = {
    id,
    step: 'converting',
    dataDir,
    former: { ...former, binDir: oldBinDir },
    target: { version, system: await createCluster(conversion), binDir: newBinDir },
    isSource: true,
    converted: true,
    links: Boolean(upgrade.links?.length),
    layout: await readLayout(parts),
  } as const;
  const collations = await findCollationChanges(conversion);
  return {
    conversion,
    journal,
    changes: { collations, computed: await findComputedIndexes(conversion) },
  };
}

/** @returns pg_control of the stopped primary @throws Error a rollback or an old backup would lack commits */
export async function verifyShutdown(
  context: Context,
  { keeper }: Upgrade,
  { archives }: ClusterInventory,
): Promise<ControlData> {
  const { parts, store } = context;
  const control = await readControl(parts);
  if (control.state !== 'shut down')
    throw new Error('PostgreSQL did not shut down cleanly; see its log, and repeat the upgrade');
  const waiting = (await filesIn(join(parts.places.wal, 'archive_status'))).filter((name) =>
    name.endsWith('.ready'),
  );
  if (archives && waiting.length > 0)
    throw new Error(
      `${waiting.length} WAL files are not archived; repair the archive, and repeat the upgrade`,
    );
  if (keeper === null) return control;
  const member = (await store.read()).members.find(({ name }) => name === keeper);
  let position: number | null = null;
  let lastKnown: number | null = null;
  const hasCheckpoint =
    member !== undefined &&
    (await pollUntil(parts.clock, KEEPER_WAIT, async (onProgress) => {
      const answer = (await context.askPeer(member))?.answer;
      position =
        answer?.known && answer.value.timeline === control.timeline ? answer.value.position : null;
      if (position !== null && position !== lastKnown) onProgress();
      lastKnown = position ?? lastKnown;
      return position !== null && position > control.checkpointLsn;
    }));
  if (hasCheckpoint) return control;
  const cause =
    position === null
      ? `${keeper} did not report a WAL position on timeline ${control.timeline}, so a rollback could lose commits`
      : `${keeper} has not received the shutdown checkpoint, so a rollback would lose commits`;
  throw new Error(
    `${cause}. Repeat the upgrade when it streams, or after tenurectl member remove ${keeper}; without another standby, that gives up the rollback`,
  );
}

/** The data directory is moved first, so that neither the daemon nor an operator finds pg_upgrade's server in it. */
export async function convertData(
  prepared: Conversion,
  control: ControlData,
  { collations, computed }: Changes,
  { keepsSlots, links }: Upgrade,
): Promise<void> {
  const { parts, dataDir, version, inventory } = prepared;
  const folder = versionFolder(dataDir, version);
  const conversion = { ...prepared, folder };
  await renamePath(prepared.folder, folder, parts.log);
  const old = versionFolder(dataDir, inventory.version);
  await moveAside(dataDir, inventory.version, parts.log);
  if (await deleteFile(join(old, 'standby.signal'), parts.log)) await syncFolder(old);
  if (inventory.version >= CARRIES_SLOTS && !keepsSlots)
    await moveSlotsAside(old, slotsFolder(dataDir), parts.log);
  const stopped = { folder: old, control, atMs: (await stat(controlPath(old))).mtimeMs };
  await continueTimeline(conversion, control.timeline);
  const nextTransactionId = await readNextTransactionId(conversion, controlPath(old));
  await convert(conversion, old);
  await requireNoTransactionSince(conversion, disabledControl(old), nextTransactionId);
  await carryOverCollationVersions(conversion, collations);
  await markComputedIndexes(conversion, computed);
  await carryOverHistory(conversion, old, control.timeline);
  if (links?.length) await leaveLinkFiles(conversion, stopped);
  await carryOverForks(old, folder);
  await carryOverFiles(old, folder, parts.log);
}

/** Returns to the old data. They are intact, because no client has used the new cluster. */
export async function undoConversion(
  { parts }: Context,
  { dataDir, former, target }: Journal,
): Promise<void> {
  await killProcessesIn(parts, workFolder(dataDir));
  await removeFromTablespaces(versionFolder(dataDir, former.version), target.version, parts.log);
  await discard(dataDir, target.version, parts.log);
  await restoreSlots(versionFolder(dataDir, former.version), slotsFolder(dataDir), parts.log);
  await moveIntoPlace(dataDir, former.version, 'standby', parts.log);
  await discardAll(dataDir, null, parts.log);
}
