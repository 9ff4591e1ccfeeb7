/** Decides whether a standby's abandoned data can be rewound to the restored ones. Changes nothing. */
import { join } from 'node:path';
import { type Position, sharedUntil } from '../core/model/history.ts';
import type { Fork } from '../core/model/restore.ts';
import { filesIn } from '../postgres/archive/wal-files.ts';
import { readControl } from '../postgres/parts.ts';
import { roomFor } from '../postgres/reserve/room.ts';
import { readHistory } from '../postgres/wal/history.ts';
import { select } from '../replacement/inspect.ts';
import type { Work } from './record.ts';

/**
 * A rewind that has to read more WAL than this share of the database's size is no faster than a clone. The limit at the
 * switch is higher, because more WAL is written after the plan.
 */
export const WAL_SHARE = { planned: 0.25, atSwitch: 0.5 };

const POSITION = `SELECT (SELECT received_tli FROM pg_stat_wal_receiver WHERE status = 'streaming') AS timeline,
  pg_last_wal_replay_lsn() - '0/0' AS lsn`;

export async function tablespacesIn(folder: string): Promise<string[]> {
  return (await filesIn(join(folder, 'pg_tblspc'))).sort();
}

/**
 * Tells the plan of the switch why this standby cannot be rewound. Null: it can. Undefined: no copy has been restored
 * yet.
 */
export async function obstacleToRewind(work: Work): Promise<string | null | undefined> {
  const { store, parts } = work.context;
  const fork = (await store.read()).restore?.request?.fork;
  if (fork === undefined) return undefined;
  const { timeline, lsn } = await select<{ timeline: number | null; lsn: number }>(parts, POSITION);
  if (!timeline) return 'it does not stream';
  const own = { timeline, lsn };
  return await whyNotRewound(work, work.folders.dataDir, own, fork, WAL_SHARE.planned);
}

/**
 * Null: the data in `folder` can be rewound.
 * @param own the end of their WAL
 * @param share one of {@link WAL_SHARE}
 * @param newBytes the WAL that the restored data have written since the target
 */
export async function whyNotRewound(
  work: Work,
  folder: string,
  own: Position,
  fork: Fork,
  share: number,
  newBytes = 0,
): Promise<string | null> {
  const { parts, settings } = work.context;
  const wal = join(folder, 'pg_wal');
  const { dataChecksums, walLogHints } = await readControl(parts, folder);
  const { entries: history } = await readHistory(wal, own.timeline);
  const shared = sharedUntil(fork.timeline, { timeline: own.timeline, history }) ?? 0;
  const bytes = own.lsn - fork.lsn + newBytes;
  if (!settings().usePgRewind) return 'use_pg_rewind is off';
  if (!dataChecksums && !walLogHints) return 'neither data checksums nor wal_log_hints are on';
  // pg_checksums changes every page without writing WAL, so pg_rewind would not copy those pages.
  if (dataChecksums !== fork.dataChecksums) return 'data checksums were turned on or off since';
  if (Math.min(shared, own.lsn) < fork.lsn) return 'the target is not in its own history';
  // Such a transaction may be committed in one history and rolled back in the other, so its rows' hint bits may be
  // wrong.
  if (fork.hasPrepared) return 'a prepared transaction was open at the target';
  // pg_rewind would create a missing tablespace at the path that it has on the primary.
  if ((await tablespacesIn(folder)).join() !== fork.tablespaces.join())
    return 'a tablespace was created or dropped since the target';
  if (bytes > share * fork.databaseBytes)
    return `a clone is faster than reading ${Math.ceil(bytes / 1024 ** 2)} MB of WAL`;
  const room = await roomFor('cloneBesideKeptData', { path: wal, bytes }, parts.places);
  return room.fits ? null : 'its disk has no room for the WAL since the target';
}
