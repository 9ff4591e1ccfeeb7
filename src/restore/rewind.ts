/**
 * Rewinds a standby's abandoned data to the restored history, which is faster than a clone.
 *
 * The rewind runs at the start of the standby's clone job, while the clone's marker is set. pg_rewind works in the
 * folder of the abandoned data, which moves into place only afterwards. Half-rewound data can therefore never start,
 * and after a crash the standby is cloned.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { segmentAt } from '../backup/target.ts';
import { messageOf } from '../base/errors.ts';
import { exists, syncFile, syncFolder, writeAtomically } from '../base/files.ts';
import { walCommand } from '../config/backup.ts';
import { parseLsn } from '../core/model/lsn.ts';
import type { ClusterView, UpstreamFacts } from '../core/model/model.ts';
import { memberNamed, upstreamOf } from '../core/situation.ts';
import { settingLine } from '../postgres/conf/conftext.ts';
import { Source } from '../postgres/exec/tool-progress.ts';
import { readControl } from '../postgres/parts.ts';
import type { Progress } from '../postgres/postgres.ts';
import { resetArchiveStatus } from '../postgres/rewind/archive.ts';
import { refuseUnreplayed } from '../postgres/rewind/gaps.ts';
import { refuseWrongHints } from '../postgres/rewind/hint-bits.ts';
import { RewindOutput, type RewindRequest } from '../postgres/rewind/pg-rewind.ts';
import { removeSlots, rewindDurably } from '../postgres/rewind/rewind.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import { deleteIfEmpty, enable } from '../replacement/logged-files.ts';
import { killProcessesIn } from '../replacement/processes.ts';
import { allowsClone } from './checks.ts';
import { withRepository } from './copy-plan.ts';
import { taskOf } from './copy-server.ts';
import { dataLinks } from './folders.ts';
import type { Journal } from './journal.ts';
import { lastSwitch } from './member-step.ts';
import { recordedWarnings, updateSwitch, type Work } from './record.ts';
import { dropClone } from './replace-data.ts';
import { WAL_SHARE, whyNotRewound } from './rewind-plan.ts';

/** Tries once. @returns true if the data directory has the rewound data, false if it is ready for a clone */
export async function rewindAbandoned(work: Work, progress: Progress): Promise<boolean> {
  const { journalFile, signal } = work;
  const journal = journalFile.entry;
  if (journal?.rewind === undefined) return false;
  const view = await work.context.store.read();
  // Any error ends in a clone, even an unexpected one. A standby that is rewound is never a keeper, so a clone
  // loses nothing, whereas an error that repeats itself would leave the cluster without this standby.
  const failure = await rewind(work, journal, view, progress).then(() => null, messageOf);
  signal.throwIfAborted();
  if (failure !== null) await prepareForClone(work, journal, view, failure);
  await journalFile.write({ ...journal, rewind: undefined });
  return failure === null;
}

/** Removes what a failed rewind has left, and records in etcd that this member is cloned instead. */
async function prepareForClone(
  work: Work,
  { aside }: Journal,
  view: ClusterView,
  why: string,
): Promise<void> {
  const { folders, journalFile } = work;
  const { name, parts } = work.context;
  const warning = recordedWarnings(work, [`${name} is cloned instead of rewound: ${why}`]);
  await killProcessesIn(parts, folders.path(aside));
  const mayBeHalfRewound = journalFile.entry?.rewind === 'begun';
  if (mayBeHalfRewound || !(await allowsClone(work, aside))) await folders.discard(aside);
  const marker = await parts.markers.read();
  if (marker !== null) await dropClone(work, marker);
  await updateSwitch(work, lastSwitch(view), ({ rewinds = [], warnings = [] }) =>
    rewinds.includes(name)
      ? { rewinds: rewinds.filter((one) => one !== name), warnings: [...warnings, ...warning] }
      : {},
  );
}

/** @throws Error the reason why the data cannot be rewound */
async function rewind(
  work: Work,
  journal: Journal,
  view: ClusterView,
  progress: Progress,
): Promise<void> {
  const { folders, signal } = work;
  const { name, parts } = work.context;
  const last = lastSwitch(view);
  const folder = folders.path(journal.aside);
  const leader = view.leader && memberNamed(view, view.leader.name);
  const upstream = leader && upstreamOf(leader);
  const marker = await parts.markers.read();
  if (journal.rewind === 'begun' || marker === null) throw new Error('the rewind was interrupted');
  if (!last?.fork || !last.rewinds?.includes(name)) throw new Error('another switch has followed');
  const source = upstream && new Source(parts, upstream, signal);
  const primary = await source?.identifyForRewind();
  if (!source || primary?.timeline !== last.timeline) throw new Error('the primary has changed');
  await work.journalFile.write({ ...journal, rewind: 'begun' });
  await folders.requireComplete(journal.aside);
  await enable(folder, parts.log);
  const control = await readControl(parts, folder);
  const { state, timeline, minRecoveryEndLsn, minRecoveryEndTimeline, checkpointLsn } = control;
  // Before version 16, pg_rewind knows only the timeline of the last checkpoint.
  if (state !== 'shut down in recovery' || minRecoveryEndTimeline > timeline)
    throw new Error('it did not stop as a standby with a checkpoint on its timeline');
  const own = { timeline, lsn: Math.max(minRecoveryEndLsn, checkpointLsn) };
  const newBytes = primary.lsn - last.fork.lsn;
  const why = await whyNotRewound(work, folder, own, last.fork, WAL_SHARE.atSwitch, newBytes);
  if (why !== null) throw new Error(why);
  const wal = join(folder, 'pg_wal');
  const conf = join(folder, 'postgresql.conf');
  const aside = { ...parts, places: { ...parts.places, dataDir: folder, wal, conf } };
  await rewindFolder(work, { parts: aside, source, progress, signal }, control, primary);
  // The marker names the tablespaces and the linked pg_wal, so that a clone after a crash deletes what has moved there.
  const elsewhere = dataLinks(journal.layout).map(([, location]) => location);
  await parts.markers.begin({ ...marker, elsewhere });
  await folders.moveIntoPlace(journal.aside);
  await deleteIfEmpty(folders.root, parts.log);
}

/**
 * Runs pg_rewind, and fetches from the archive all WAL that the standby has to replay and cannot stream. A gap in the
 * archive is thus found now, when the standby can still be cloned instead.
 */
function rewindFolder(
  work: Work,
  request: RewindRequest,
  control: ControlData,
  primary: UpstreamFacts,
): Promise<void> {
  const { parts, progress } = request;
  const { dataDir, wal, conf } = parts.places;
  const get = ['archive-get', '--no-archive-async'];
  const size = control.walSegmentSize;
  return withRepository(work, async (tool) => {
    const options = { 'pg1-path': dataDir };
    const command = `${walCommand(['pgbackrest', ...tool.arguments(get, options)])} %f "%p"`;
    await writeAtomically(conf, `${settingLine('restore_command', command)}\n`, 0o600);
    const output = new RewindOutput();
    await rewindDurably(request, ['--restore-target-wal'], output);
    const common = output.commonCheckpointLsn;
    if (common === null) throw new Error('it has no WAL after the target');
    refuseUnreplayed(control, common);
    const label = await readFile(join(dataDir, 'backup_label'), 'utf8');
    const redo = parseLsn(/^START WAL LOCATION: (\S+)/.exec(label)?.[1] ?? '');
    const segmentOf = (lsn: number): string => segmentAt(primary, lsn - (lsn % size), size);
    for (let lsn = redo - (redo % size); lsn < primary.lsn; lsn += size) {
      const path = join(wal, segmentOf(lsn));
      if (await exists(path)) continue;
      progress(`fetching ${segmentOf(lsn)}`);
      await tool.run(taskOf(work), [...get, segmentOf(lsn), path], options);
      await syncFile(path);
    }
    await syncFolder(wal);
    await refuseWrongHints(parts, common, size);
    await resetArchiveStatus(parts, 'on');
    await removeSlots(dataDir);
  });
}
