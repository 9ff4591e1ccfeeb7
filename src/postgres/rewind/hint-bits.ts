/**
 * A standby's queries set hint bits without WAL, on pages that its replay has not written out yet. pg_rewind replaces
 * only pages with WAL after the common checkpoint. If a transaction began before that checkpoint and committed only in
 * the discarded WAL, its rows could therefore stay marked as committed.
 */
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { entriesOf, readIfThere, writeAtomically } from '../../base/files.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import { run } from '../exec/run.ts';
import { localToolLimits } from '../exec/tool-progress.ts';
import { type Parts, toolFor } from '../parts.ts';
import { type ControlData, recoveryTimeline } from '../wal/controlfile.ts';
import { segmentName, shutdownCheckpointEnd } from '../wal/wal-math.ts';

/** Only full pages reset the hint bits of what was changed during the checkpoint. */
const CHECKPOINT = /desc: CHECKPOINT_.* fpw true;.* xid \d+:(\d+);.* oldest running xid (\d+);/;
const XIDS_PER_FILE = 2 ** 20;
const FIRST_XID = 3;
/** Of the two bits in pg_xact. A transaction that was open at the end of a recovery has neither value. */
const [COMMITTED, ABORTED] = [1, 2];
/** At 256 kB each. */
const MOST_SAVED_FILES = 16;

/** Files of pg_xact by name. */
export type CommitLog = ReadonlyMap<string, Buffer>;

const isStandby = ({ state }: ControlData): boolean =>
  state === 'shut down in recovery' || state === 'in archive recovery';

const noteFile = ({ places }: Parts): string => join(places.stateDir, 'recovered-standby');

/** Crash recovery makes a standby's pg_control look like a primary's, and the rewind may have to be repeated after it. */
export async function noteRecoveredStandby(parts: Parts, before: ControlData): Promise<void> {
  if (isStandby(before))
    await writeAtomically(noteFile(parts), String(recoveryTimeline(before)), 0o600);
}

/** The timeline that this server wrote as the primary, with its hint bits in the WAL. Null: it ended as a standby. */
export async function timelineAsPrimary(
  parts: Parts,
  control: ControlData,
): Promise<number | null> {
  const isRecovered = Number(await readIfThere(noteFile(parts))) === control.timeline;
  return isStandby(control) || isRecovered ? null : control.timeline;
}

/**
 * Before pg_rewind: the newest part of pg_xact, which shows the transactions that this server has not seen commit. It is
 * empty if WAL was replayed after the last checkpoint, because a standby does not write pg_xact at every shutdown.
 */
export async function ownCommitLog(dataDir: string, control: ControlData): Promise<CommitLog> {
  const files = new Map<string, Buffer>();
  if (control.minRecoveryEndLsn > shutdownCheckpointEnd(control)) return files;
  const folder = join(dataDir, 'pg_xact');
  for (const name of (await entriesOf(folder)).sort().slice(-MOST_SAVED_FILES))
    files.set(name, await readFile(join(folder, name)));
  return files;
}

/**
 * After pg_rewind, when pg_xact is the source's.
 * @param lsn of the common checkpoint
 * @throws Error the data directory may have wrong hint bits
 */
export async function refuseWrongHints(
  parts: Parts,
  lsn: number,
  segmentSize: number,
  own?: CommitLog,
): Promise<void> {
  const { oldest, next } = await transactionsAt(parts, lsn, segmentSize);
  // A shutdown checkpoint has no oldest running transaction.
  const open = oldest === 0 ? null : await firstOpen(parts.places.dataDir, oldest, next, own);
  if (open !== null)
    throw new Error(
      `transaction ${open} was open from before the last common checkpoint until the timelines diverged, so hint bits could be wrong`,
    );
}

/** The checkpoint's segment may exist on several timelines. */
async function transactionsAt(
  parts: Parts,
  lsn: number,
  segmentSize: number,
): Promise<{ oldest: number; next: number }> {
  const { places, clock } = parts;
  const number = segmentName(0, lsn, segmentSize).slice(8);
  const segments = (await readdir(places.wal)).filter((name) => name.slice(8) === number);
  for (const segment of segments.sort().reverse()) {
    const { stdout } = await run({
      file: await toolFor(parts, 'pg_waldump'),
      args: [`--path=${places.wal}`, `--start=${formatLsn(lsn)}`, '--limit=1', segment],
      clock,
      ...localToolLimits(parts),
    });
    const [, next, oldest] = CHECKPOINT.exec(stdout)?.map(Number) ?? [];
    if (next !== undefined && oldest !== undefined) return { oldest, next };
  }
  throw new Error(`pg_wal has no checkpoint with full_page_writes at ${formatLsn(lsn)}`);
}

const statusIn = (file: Buffer, index: number): number =>
  ((file[index >> 2] ?? 0) >> (2 * (index % 4))) & 3;

/** The first transaction from `oldest` to before `next` that has not ended, and may have committed in `own`. */
export async function firstOpen(
  dataDir: string,
  oldest: number,
  next: number,
  own?: CommitLog,
): Promise<number | null> {
  let file: Buffer | undefined;
  let ownFile: Buffer | undefined;
  for (let xid = oldest; xid !== next; xid = (xid + 1) >>> 0) {
    const index = xid % XIDS_PER_FILE;
    if (file === undefined || index === 0) {
      const name = ((xid - index) / XIDS_PER_FILE).toString(16).toUpperCase().padStart(4, '0');
      [file, ownFile] = [await readFile(join(dataDir, 'pg_xact', name)), own?.get(name)];
    }
    const status = statusIn(file, index);
    if (xid < FIRST_XID || status === COMMITTED || status === ABORTED) continue;
    if (ownFile === undefined || statusIn(ownFile, index) === COMMITTED) return xid;
  }
  return null;
}
