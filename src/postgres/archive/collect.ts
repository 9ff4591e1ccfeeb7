/** Finds the files that PostgreSQL would never archive, and sets them aside in the spool (rule S12). */
import { join } from 'node:path';
import type { WalRange } from '../../core/archive.ts';
import { messageOf, readIfThere } from '../disk.ts';
import { historyName, missingHistory, readHistory } from '../history.ts';
import type { Parts } from '../parts.ts';
import { NotBegun } from '../postgres.ts';
import { wakeArchiver } from './archiver.ts';
import { archiveSettings, compareWithArchive, runArchiveCommand } from './commands.ts';
import type { ArchiveKnowledge } from './knowledge.ts';
import { Spool, withOpenFiles } from './spool.ts';
import {
  changeMark,
  filesIn,
  isSegment,
  marked,
  rangeOf,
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
  /** Called when a checkpoint can no longer take the files away. */
  readonly onOpen?: (() => void) | undefined;
  readonly progress?: ((phase: string) => void) | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Takes files of pg_wal over from PostgreSQL. A file that does not fit into the spool is archived at once.
 * @throws NotBegun a file could be neither saved nor archived; it keeps its mark
 */
export async function setAside(
  { parts, spool, segmentSize, knowledge }: ArchiveState,
  names: readonly string[],
  { movableBefore = 0, onOpen, progress, signal }: SetAsideOptions = {},
): Promise<void> {
  const { wal } = parts.places;
  if (names.length === 0) return;
  await withOpenFiles(wal, names, async (paths) => {
    onOpen?.();
    let room = await spool.create().then(
      () => spool.room(segmentSize),
      () => 0,
    );
    const tight = room < paths.size;
    const save = async (name: string, path: string): Promise<void> => {
      const movable = tight && isSegment(name) && rangeOf(name, segmentSize)[2] <= movableBefore;
      if (
        movable &&
        (await spool.move(join(wal, name), name).then(
          () => true,
          () => false,
        ))
      )
        return;
      if (room-- <= 0) throw new Error('not enough free space');
      await spool.copy(path, name);
    };
    for (const [name, path] of paths) {
      if (signal?.aborted) throw new NotBegun('saving unarchived WAL was cancelled');
      progress?.(`saving unarchived WAL: ${name}`);
      await save(name, path).catch(async (cause: unknown) => {
        await runArchiveCommand(parts, await archiveSettings(parts), join(wal, name)).catch(
          (error: unknown) => {
            throw new NotBegun(
              `${name} can be neither saved in ${spool.folder} (${messageOf(cause)}) nor archived (${messageOf(error)}); repair archiving, free space, or give this WAL up by deleting pg_wal/archive_status/*.ready`,
            );
          },
        );
        if (isSegment(name)) knowledge.learn({ archived: [rangeOf(name, segmentSize)] });
      });
      await changeMark(wal, name, 'ready', 'done');
    }
  });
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
  for (let number = server.timeline - 1; number >= 2; number--) {
    const name = historyName(number);
    const needed = ends.has(number)
      ? isMissing([number, 0, 1])
      : number >= knowledge.report.contiguousBelow && !knowledge.isArchived([number, 0, 1]);
    if (!needed || skip.has(name)) continue;
    inherited.add(name);
    await spool.create();
    await spool.write(
      name,
      (await readIfThere(join(wal, name))) ?? missingHistory(entries, number),
    );
  }
}

/**
 * The archiver never gets past a file that the archive refuses. That happens to a file that was archived just
 * before a crash, and to a file of an earlier timeline that another member has archived under the same name.
 */
export async function unblockArchiver(
  state: ArchiveState,
  refused: string,
  timeline: number,
): Promise<void> {
  const { parts, spool } = state;
  const { wal } = parts.places;
  if ((await spool.names()).includes(refused)) return;
  if (timelineOf(refused) < timeline) await setAside(state, [refused]);
  else {
    const settings = await archiveSettings(parts);
    // A restore_command may read another repository than the one that fails, so it proves nothing here.
    const local = { ...settings, restoreCommand: '' };
    if (
      (await compareWithArchive(parts, local, join(wal, refused), spool.path('unused'))) !== 'same'
    )
      return;
    parts.log('info', `${refused} is already in the archive; marking it as archived`);
  }
  await changeMark(wal, refused, 'ready', 'done');
  wakeArchiver(parts);
}
