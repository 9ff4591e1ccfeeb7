/**
 * A standby's queries set hint bits without WAL, on pages that its replay has not written out yet. pg_rewind replaces
 * only pages with WAL after the common checkpoint. If a transaction began before that checkpoint and committed only in
 * the discarded WAL, its rows could therefore stay marked as committed.
 */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { formatLsn } from '../../core/model/lsn.ts';
import { runOrThrow } from '../exec/run.ts';
import { localToolLimits } from '../exec/tool-progress.ts';
import { type Parts, toolFor } from '../parts.ts';

/** Only full pages reset the hint bits of what was changed during the checkpoint. */
const CHECKPOINT = /desc: CHECKPOINT_.* fpw true;.* xid \d+:(\d+);.* oldest running xid (\d+);/;
const XIDS_PER_FILE = 2 ** 20;
const FIRST_XID = 3;
/** Of the two bits in pg_xact. A transaction that was open at the end of a recovery has neither value. */
const [COMMITTED, ABORTED] = [1, 2];

/**
 * After pg_rewind, when pg_xact is the source's.
 * @param segment the file in pg_wal with the common checkpoint
 * @throws Error the data directory may have wrong hint bits
 */
export async function refuseWrongHints(parts: Parts, lsn: number, segment: string): Promise<void> {
  const { places, clock } = parts;
  const { stdout } = await runOrThrow({
    file: await toolFor(parts, 'pg_waldump'),
    args: [`--path=${places.wal}`, `--start=${formatLsn(lsn)}`, '--limit=1', segment],
    clock,
    ...localToolLimits(parts),
  });
  const [, next, oldest] = CHECKPOINT.exec(stdout)?.map(Number) ?? [];
  if (next === undefined || oldest === undefined)
    throw new Error(`the record at ${formatLsn(lsn)} is no checkpoint with full_page_writes`);
  // A shutdown checkpoint has no oldest running transaction.
  const open = oldest === 0 ? null : await firstOpen(places.dataDir, oldest, next);
  if (open !== null)
    throw new Error(
      `transaction ${open} was open from before the last checkpoint until the target, so hint bits could be wrong`,
    );
}

/** The first transaction from `oldest` to before `next` that has not ended, or null. */
export async function firstOpen(
  dataDir: string,
  oldest: number,
  next: number,
): Promise<number | null> {
  let file: Buffer | undefined;
  for (let xid = oldest; xid !== next; xid = (xid + 1) >>> 0) {
    const index = xid % XIDS_PER_FILE;
    if (file === undefined || index === 0) {
      const name = ((xid - index) / XIDS_PER_FILE).toString(16).toUpperCase().padStart(4, '0');
      file = await readFile(join(dataDir, 'pg_xact', name));
    }
    const status = ((file[index >> 2] ?? 0) >> (2 * (index % 4))) & 3;
    if (xid >= FIRST_XID && status !== COMMITTED && status !== ABORTED) return xid;
  }
  return null;
}
