/** After a switch, every member moves its data directory aside, and the source moves the new data into place. */
import { basename, join } from 'node:path';
import { withSwitchTime } from '../backup/abandoned-histories.ts';
import { editHistory } from '../backup/restored-history.ts';
import { messageOf } from '../base/errors.ts';
import { exists } from '../base/files.ts';
import { CACHE_FILE } from '../config/dynamic.ts';
import type { RestoreSwitch } from '../core/model/restore.ts';
import { timeoutsOf } from '../postgres/parts.ts';
import { readLayout } from '../postgres/provision/layout.ts';
import { newIncarnation, type WorkMarker } from '../postgres/provision/markers.ts';
import {
  discardMemberFiles,
  restoreMemberFiles,
  saveMemberFiles,
} from '../postgres/provision/member-files.ts';
import { copyEntries } from '../postgres/provision/own-files.ts';
import { emptyWithoutLinks } from '../postgres/provision/swap.ts';
import { removePostgresFiles } from '../postgres/provision/tablespaces.ts';
import { dropLogicalSlots } from '../replacement/logical-slots.ts';
import { expectClone, forgetFormerData, forgetStandbys } from '../replacement/member-state.ts';
import { moveProblems } from './checks.ts';
import { clearServer } from './copy-server.ts';
import type { Journal } from './journal.ts';
import { abandonedName } from './member-step.ts';
import type { Work } from './record.ts';

/** Stops PostgreSQL, and saves what the member needs of its data directory. @returns the first journal */
export async function stopForReplacement(
  work: Work,
  { timeline, at, rewinds }: RestoreSwitch,
  incoming: string | undefined,
  onProgress: () => void,
): Promise<Journal> {
  const { folders } = work;
  const { name, parts, postgres, endJob, observe, saveUnarchivedWal } = work.context;
  const { dataDir } = folders;
  await endJob();
  const becomeStandby = await exists(join(dataDir, 'PG_VERSION'));
  const how = { becomeStandby, timeoutMs: timeoutsOf(parts).stallMs, onProgress };
  const isRewound = rewinds?.includes(name);
  // The former primary has already shut down. Only a rewind is worth the time of a standby's restartpoint.
  if (isRewound) await postgres.stop('fast', how).catch(() => postgres.stop('immediate', how));
  else await postgres.stop('immediate', how);
  await observe();
  // A member that was absent during the plan has not been checked. This comes before the journal is written, because
  // the journal would bind the member to a directory that it cannot move.
  const [problem] = await moveProblems(folders);
  if (problem !== undefined) throw new Error(problem);
  await saveUnarchivedWal().catch((error: unknown) =>
    parts.log('warning', `the archive may lack the end of the abandoned WAL: ${messageOf(error)}`),
  );
  const marker = await parts.markers.read();
  if (marker === null) await saveMemberFiles(parts);
  else if (marker.kind === 'clone' && marker.folder === null) await dropClone(work, marker);
  const taken = await folders.names();
  let aside = abandonedName(timeline);
  for (let count = 2; taken.includes(aside); count++) aside = `${abandonedName(timeline)}.${count}`;
  return {
    step: 'leaving',
    dataDir,
    layout: { ...marker?.layout, ...(await readLayout(parts)) },
    aside,
    ...(isRewound && marker === null && { rewind: 'due' }),
    ...(incoming !== undefined && { incoming: { name: incoming, timeline, at } }),
  };
}

/**
 * Deletes an unfinished clone. Its marker names the tablespaces, because the data directory may not have links to them
 * yet.
 */
export async function dropClone(
  { context: { parts } }: Work,
  { elsewhere }: WorkMarker,
): Promise<void> {
  if (elsewhere === undefined) return;
  const paths = [parts.places.dataDir, ...elsewhere];
  parts.log('info', `deleting the unfinished clone in ${paths.join(', ')}`);
  if (await exists(parts.places.dataDir)) await emptyWithoutLinks(parts.places);
  await removePostgresFiles(elsewhere);
}

/** Continues from any step of the journal. */
export async function replaceData(work: Work, journal: Journal): Promise<void> {
  const { folders } = work;
  const { parts, nodeState, settings } = work.context;
  const { step, aside, layout, incoming } = journal;
  if (step === 'leaving') {
    await folders.moveAside(aside, layout);
    await forgetFormerData(nodeState);
    if (incoming === undefined) await expectClone(parts, layout);
    else await parts.markers.end();
    await work.journalFile.write({
      ...journal,
      step: incoming === undefined ? 'waiting' : 'installing',
    });
  }
  if (incoming === undefined) return;
  if (await exists(folders.path(incoming.name))) {
    if (!journal.movingIn) {
      await adaptIncoming(work, aside, incoming);
      await work.journalFile.write({ ...journal, step: 'installing', movingIn: true });
    }
    await folders.moveIntoPlace(incoming.name);
  }
  await parts.markers.setIncarnation(newIncarnation());
  await forgetStandbys(parts.places.conf, settings());
  await discardMemberFiles(parts, parts.log);
  await work.journalFile.write(null);
}

/**
 * Prepares the new data to run as this member. All their files must still be in their folder, so `movingIn` prevents a
 * repetition once a linked pg_wal has begun to move.
 */
async function adaptIncoming(
  work: Work,
  aside: string,
  { name, timeline, at }: NonNullable<Journal['incoming']>,
): Promise<void> {
  const folder = work.folders.path(name);
  await clearServer(work, folder);
  await dropLogicalSlots(folder, work.context.parts.log);
  await carryOverSettings(work, work.folders.path(aside), folder);
  await editHistory(folder, timeline, (entries) =>
    entries.map((entry) =>
      entry === entries.at(-1) ? { ...entry, reason: withSwitchTime(entry.reason, at) } : entry,
    ),
  );
}

/**
 * Gives the new data this member's present configuration files. The backup has old ones, which may be another member's.
 */
async function carryOverSettings({ context }: Work, from: string, to: string): Promise<void> {
  await restoreMemberFiles(context.parts, to);
  for (const name of [basename(context.parts.places.conf), CACHE_FILE])
    if (await exists(join(from, name))) await copyEntries(from, to, [name]);
}
