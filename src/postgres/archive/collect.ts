/** Finds the files that PostgreSQL would never archive, and sets them aside in the spool (rule S12). */
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { createEmpty, exists, fileMode, readIfThere } from '../../base/files.ts';
import type { WalRange } from '../../core/model/archive.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { Parts } from '../parts.ts';
import { NotBegun } from '../postgres.ts';
import { historyName, missingHistory, readHistory } from '../wal/history.ts';
import { wakeArchiver } from './archiver.ts';
import {
  type ArchiveSettings,
  archiveSettings,
  compareWithArchive,
  runArchiveCommand,
} from './commands.ts';
import type { ArchiveKnowledge } from './knowledge.ts';
import { Spool, withOpenFiles } from './spool.ts';
import {
  changeMark,
  filesIn,
  isHistory,
  isSegment,
  marked,
  markPath,
  rangeOf,
  segmentsWithLostMarks,
  systemOf,
  timelineOf,
} from './wal-files.ts';

/** The archive of one database system. */
export interface ArchiveState {
  readonly parts: Parts;
  readonly spool: Spool;
  readonly knowledge: ArchiveKnowledge;
  /** Bytes. */
  readonly segmentSize: number;
  /** Files in the spool that another member wrote, and may archive itself. */
  readonly inherited: Set<string>;
}

export interface SetAsideOptions {
  /** Recovery does not need the segments before this LSN, so they may be moved where copies do not fit. */
  readonly movableBefore?: number;
  /** pg_rewind may need older segments than recovery does, so moving is the last resort. */
  readonly moveLast?: boolean;
  /** Called when a checkpoint can no longer take the files away. */
  readonly onOpen?: (() => void) | undefined;
  /** Called before `onOpen` if the spool has no room for all files. */
  readonly onShortage?: () => Promise<void>;
  readonly progress?: ((phase: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Takes files of pg_wal over from PostgreSQL. A file that does not fit into the spool is archived at once.
 * @throws NotBegun a file could be neither saved nor archived; it keeps its mark
 */
export async function setAside(
  state: ArchiveState,
  names: readonly string[],
  {
    movableBefore = 0,
    moveLast = false,
    onOpen,
    onShortage,
    progress,
    signal,
  }: SetAsideOptions = {},
): Promise<void> {
  const { parts, spool, segmentSize } = state;
  const { wal } = parts.places;
  if (names.length === 0) return;
  await withOpenFiles(wal, names, async (paths) => {
    if (onShortage === undefined) onOpen?.();
    let room = await spool.create().then(
      () => spool.room(segmentSize),
      () => 0,
    );
    if (room < paths.size) await onShortage?.();
    if (onShortage !== undefined) onOpen?.();
    const copy: SaveMethod = async (name, path) => {
      if (room-- <= 0) throw new Error('not enough free space');
      await spool.copy(path, name);
    };
    const move: SaveMethod = async (name) => {
      if (!isSegment(name) || rangeOf(name, segmentSize)[2] > movableBefore)
        throw new Error('recovery needs it in pg_wal');
      await spool.move(join(wal, name), name);
    };
    const archive = archivingAtOnce(state);
    const tight = moveLast ? [archive, move, copy] : [move, copy, archive];
    const ways = room < paths.size ? tight : [copy, archive];
    let problem: string | null = null;
    for (const [name, path] of paths) {
      if (signal?.aborted) throw new NotBegun('saving unarchived WAL was cancelled');
      progress?.(`saving unarchived WAL: ${name}`);
      const causes = await tryInTurn(ways, name, path);
      if (causes === null) await changeMark(wal, name, 'ready', 'done');
      else problem ??= `${name} can be neither saved in ${spool.folder} nor archived (${causes})`;
    }
    if (problem !== null)
      throw new NotBegun(
        `${problem}; repair archiving, free space, or give this WAL up by deleting pg_wal/archive_status/*.ready`,
      );
  });
}

type SaveMethod = (name: string, path: string) => Promise<void>;

/** Tries each method in order. Returns null on success, or else all the errors. */
async function tryInTurn(
  ways: readonly SaveMethod[],
  name: string,
  path: string,
): Promise<string | null> {
  const causes: string[] = [];
  for (const way of ways) {
    try {
      await way(name, path);
      return null;
    } catch (error) {
      causes.push(messageOf(error));
    }
  }
  return causes.join('; ');
}

/** Archives from pg_wal. After one failure the command is not run again: each attempt may take minutes. */
function archivingAtOnce({ parts, spool, knowledge, segmentSize }: ArchiveState): SaveMethod {
  let settings: ArchiveSettings | undefined;
  let failure: unknown;
  return async (name) => {
    const archived = isSegment(name) ? [rangeOf(name, segmentSize)] : [];
    if (archived.some((range) => knowledge.isArchived(range))) return;
    if (failure !== undefined) throw failure;
    const path = join(parts.places.wal, name);
    settings ??= await archiveSettings(parts);
    try {
      await runArchiveCommand(parts, settings, path);
    } catch (error) {
      if ((await compareWithArchive(parts, settings, path, spool.path('compared'))) !== 'same') {
        failure = error;
        throw error;
      }
    }
    knowledge.learn({ archived });
  };
}

/** Saves the unarchived segments of a WAL directory whose pg_control is damaged or gone. */
export async function saveOrphanedWal({ places }: Parts, wal: string): Promise<void> {
  await withOpenFiles(wal, (await marked(wal, 'ready')).filter(isSegment), async (paths) => {
    for (const [name, path] of paths) {
      const spool = new Spool(places.stateDir, await systemOf(path));
      await spool.create();
      await spool.copy(path, name);
    }
  });
}

/**
 * Sets aside what a restore needs of earlier timelines and no member has reported as archived: a standby
 * marks every segment that it receives as done. Recovery finds the latest timeline by counting up until a
 * history file is missing, so skipped numbers need one too.
 */
export async function collectAncestors(
  state: ArchiveState,
  server: { readonly timeline: number; readonly primary: boolean; readonly mode: string },
  onOpen?: () => void,
): Promise<void> {
  const { parts, spool, knowledge, segmentSize, inherited } = state;
  const { wal } = parts.places;
  const { entries } = await readHistory(wal, server.timeline);
  const ends = new Map(entries.map(({ timeline, switchLsn }) => [timeline, switchLsn]));
  // With archive_mode = always a standby archives what it receives.
  const isMissing = (range: WalRange): boolean =>
    server.mode !== 'always' &&
    range[2] <= (ends.get(range[0]) ?? 0) &&
    knowledge.tracks(range[0]) &&
    !knowledge.isArchived(range);
  const skip = new Set([
    ...(await spool.names()),
    ...(server.primary ? await marked(wal, 'ready') : []),
  ]);
  const segments = (await filesIn(wal)).filter(
    (name) => isSegment(name) && isMissing(rangeOf(name, segmentSize)) && !skip.has(name),
  );
  for (const name of segments) inherited.add(name);
  await setAside(state, segments, { onOpen });
  onOpen?.();
  if (!server.primary) return;
  await offerOwnHistory(parts, server.timeline);
  for (let number = server.timeline - 1; number >= 2; number--) {
    const name = historyName(number);
    const needed =
      number >= knowledge.report.contiguousBelow && !knowledge.isArchived([number, 0, 1]);
    if (!needed || skip.has(name)) continue;
    inherited.add(name);
    await spool.create();
    await spool.write(
      name,
      (await readIfThere(join(wal, name))) ?? missingHistory(entries, number),
    );
  }
}

/** A promotion with archive_mode = off leaves its history file without a mark, so the archiver never sees it. */
async function offerOwnHistory(parts: Parts, timeline: number): Promise<void> {
  if (timeline > 1) await markUnlessMarked(parts, historyName(timeline));
}

/**
 * PostgreSQL does not sync a segment's mark, so a crash can lose it. A primary that starts again on the same timeline
 * archives such a segment only when it is about to recycle it, and until then no restore gets past it.
 */
export async function restoreLostMarks(parts: Parts, timeline: number): Promise<void> {
  for (const name of await segmentsWithLostMarks(parts.places.wal, timeline)) {
    if (!(await markUnlessMarked(parts, name))) continue;
    parts.log('info', `${name} lost its mark for the archiver in a crash; archiving it`);
    wakeArchiver(parts);
  }
}

/** @returns whether the file had no mark */
async function markUnlessMarked({ places }: Parts, name: string): Promise<boolean> {
  const ready = markPath(places.wal, name, 'ready');
  // In this order, because the archiver renames the first to the second.
  if ((await exists(ready)) || (await exists(markPath(places.wal, name, 'done')))) return false;
  await createEmpty(ready, await fileMode(places.dataDir));
  return true;
}

/**
 * Until the first segment of a timeline is archived, recovery reads that segment of the parent instead. If the
 * former primary completed and archived it, a restore would replay the commits that the failover discarded.
 * @param unreported the former primary may archive that segment without being able to report it
 */
export async function supersedeDivergedWal(
  { parts, knowledge, segmentSize }: ArchiveState,
  timeline: number,
  timeoutMs: number,
  unreported = false,
): Promise<void> {
  const { entries } = await readHistory(parts.places.wal, timeline);
  const switchLsn = entries.at(-1)?.switchLsn ?? 0;
  const from = switchLsn - (switchLsn % segmentSize);
  const has = (number: number): boolean => knowledge.isArchived([number, from, from + segmentSize]);
  if (has(timeline) || !(unreported || entries.some((entry) => has(entry.timeline)))) return;
  const end = formatLsn(from + segmentSize);
  await parts.session.query(
    `SELECT pg_switch_wal() WHERE pg_current_wal_lsn() < '${end}'`,
    timeoutMs,
  );
}

/**
 * The archiver never gets past a file that the archive refuses. That happens to a file that was archived just
 * before a crash, to a file of an earlier timeline that another member has archived under the same name, and to
 * the history of a timeline that the other site has skipped.
 * Returns whether the archiver can go on.
 */
export async function unblockArchiver(
  state: ArchiveState,
  refused: string,
  timeline: number,
): Promise<boolean> {
  const { parts, spool } = state;
  const { wal } = parts.places;
  if ((await spool.names()).includes(refused)) return false;
  if (timelineOf(refused) < timeline) await setAside(state, [refused]);
  else if (await isSkippedByOtherSite(state, refused))
    parts.log(
      'warning',
      `the archive has a placeholder for ${refused}, so the other site was promoted, and a restore follows its timeline; see tenurectl doctor`,
    );
  else {
    const settings = await archiveSettings(parts);
    // A restore_command may read another repository than the one that fails, so it proves nothing here.
    const local = { ...settings, restoreCommand: '' };
    if (
      (await compareWithArchive(parts, local, join(wal, refused), spool.path('compared'))) !==
      'same'
    )
      return false;
    parts.log('info', `${refused} is already in the archive; marking it as archived`);
  }
  await changeMark(wal, refused, 'ready', 'done');
  wakeArchiver(parts);
  return true;
}

/** No restore needs the real file. If this site is kept, it moves to a higher timeline, whose history names this one. */
async function isSkippedByOtherSite(
  { parts, spool }: ArchiveState,
  name: string,
): Promise<boolean> {
  if (!parts.configuration.settings.sharesArchive || !isHistory(name)) return false;
  const [settings, path] = [await archiveSettings(parts), join(parts.places.wal, name)];
  return (await compareWithArchive(parts, settings, path, spool.path('compared'))) === 'stub';
}
