/** Reads timeline history files, and writes the stubs that keep two promotions from choosing the same timeline (S6). */
import { readFile, stat, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { entriesOf, fileMode, isMissing, replaceFile, syncFolder } from '../../base/files.ts';
import type { HistoryEntry } from '../../core/model/history.ts';
import { formatLsn, parseLsn } from '../../core/model/lsn.ts';
import { PostgresError } from '../postgres.ts';

/** The reason in a stub's last line, by which Tenure recognizes its stubs. */
export const STUB_REASON = 'reserved by tenure, never promoted';
/** A timeline reservation that skips more numbers than this is a mistake and is refused. */
const MAX_STUBS = 1000;
/** Stubs written in parallel: their fsyncs share a file system commit without saturating the disk. */
const STUBS_AT_ONCE = 8;

export function historyName(timeline: number): string {
  return `${timeline.toString(16).toUpperCase().padStart(8, '0')}.history`;
}

/**
 * Parses lines of `timeline <tab> LSN <tab> reason`; # starts a comment.
 * @throws PostgresError if a line is invalid or the timelines do not increase
 */
export function parseHistory(text: string): HistoryEntry[] {
  const entries: HistoryEntry[] = [];
  for (const line of text.split('\n')) {
    const content = line.trim();
    if (content === '' || content.startsWith('#')) continue;
    const match = /^(\d+)\s+([0-9A-Fa-f]+\/[0-9A-Fa-f]+)\s*(.*)$/.exec(content);
    if (match === null)
      throw new PostgresError(`invalid line in a timeline history file: ${content}`);
    const timeline = Number(match[1]);
    const last = entries.at(-1);
    if (last !== undefined && timeline <= last.timeline) {
      throw new PostgresError(`timeline history goes back from ${last.timeline} to ${timeline}`);
    }
    entries.push({ timeline, switchLsn: parseLsn(match[2] as string), reason: match[3] as string });
  }
  return entries;
}

export function formatHistory(entries: readonly HistoryEntry[]): string {
  return entries
    .map((entry) => `${entry.timeline}\t${formatLsn(entry.switchLsn)}\t${entry.reason}\n`)
    .join('\n');
}

export interface LocalHistory {
  readonly entries: readonly HistoryEntry[];
  /** The file's modification time. Null on timeline 1, which has no history file. */
  readonly writtenAt: Date | null;
}

/** @throws PostgresError if the file is missing or invalid */
export async function readHistory(walDir: string, timeline: number): Promise<LocalHistory> {
  if (timeline <= 1) return { entries: [], writtenAt: null };
  const path = join(walDir, historyName(timeline));
  try {
    const [text, { mtime }] = await Promise.all([readFile(path, 'utf8'), stat(path)]);
    return { entries: parseHistory(text), writtenAt: mtime };
  } catch (error) {
    if (isMissing(error)) throw new PostgresError(`${historyName(timeline)} is not in pg_wal`);
    throw error;
  }
}

/** The timelines that have a local history file, ascending. Empty if the directory is missing. */
export async function localTimelines(walDir: string): Promise<number[]> {
  const names = await entriesOf(walDir);
  return names
    .filter((name) => /^[0-9A-F]{8}\.history$/.test(name))
    .map((name) => Number.parseInt(name.slice(0, 8), 16))
    .sort((a, b) => a - b);
}

/**
 * Durably writes a history stub for each number between `timeline` and `reserved`, so that the next promotion
 * chooses `reserved`: PostgreSQL takes the number after the last file that it finds. Existing files are left
 * alone.
 *
 * A stub has the ancestry of the current timeline, but branches one byte before `replayed`. A standby looks for
 * newer timelines before a promotion and whenever its upstream is away. It would follow a stub that branches at or
 * after its position, and then promote to a child of a timeline that another member may really have used.
 *
 * Missing lower numbers are filled too: a clone has only the newest history, and a lagging standby requests each
 * one and cannot stream if one is missing. Only the nearest are written, so that a long history cannot block a
 * promotion.
 * @returns the numbers written
 * @throws PostgresError if the reserved timeline is taken or too far ahead
 */
export async function writeStubs(
  places: { readonly dataDir: string; readonly wal: string },
  timeline: number,
  replayed: number,
  reserved: number,
): Promise<number[]> {
  if (reserved <= timeline) {
    throw new PostgresError(`cannot promote to timeline ${reserved}: already on ${timeline}`);
  }
  const taken = new Set(await localTimelines(places.wal));
  const above = [...taken].filter((number) => number >= reserved);
  if (above.length > 0) {
    throw new PostgresError(
      `cannot promote to timeline ${reserved}: ${historyName(above[0] as number)} already exists in pg_wal`,
    );
  }
  const missing = missingNumbers(taken, timeline, reserved);
  if (missing.length === 0) return [];
  const { entries } = await readHistory(places.wal, timeline);
  const whole = [...entries, { timeline, switchLsn: replayed - 1, reason: STUB_REASON }];
  const mode = await fileMode(places.dataDir);
  const write = async (number: number): Promise<void> => {
    const text = number > timeline ? formatHistory(whole) : missingHistory(whole, number);
    await replaceFile(join(places.wal, historyName(number)), text, mode);
  };
  for (let first = 0; first < missing.length; first += STUBS_AT_ONCE) {
    await Promise.all(missing.slice(first, first + STUBS_AT_ONCE).map(write));
  }
  await syncFolder(places.wal);
  return missing;
}

/**
 * The numbers that need a history file, ascending. The search is bounded, because `reserved` may be arbitrarily
 * large.
 * @throws PostgresError if too many lie above the current timeline
 */
function missingNumbers(taken: ReadonlySet<number>, timeline: number, reserved: number): number[] {
  const below: number[] = [];
  for (let number = timeline - 1; number >= 2 && below.length < MAX_STUBS; number--) {
    if (!taken.has(number)) below.push(number);
  }
  const missing = below.reverse();
  const most = missing.length + MAX_STUBS;
  for (let number = timeline + 1; number < reserved; number++) {
    if (taken.has(number)) continue;
    if (missing.length === most) {
      throw new PostgresError(
        `cannot promote to timeline ${reserved} from ${timeline}: that would skip more than ${MAX_STUBS} timelines`,
      );
    }
    missing.push(number);
  }
  return missing;
}

/** The history file of an earlier timeline number: the real one for an ancestor, else a stub. */
export function missingHistory(ancestors: readonly HistoryEntry[], number: number): string {
  const before = ancestors.filter((entry) => entry.timeline < number);
  return formatHistory(
    ancestors.some((entry) => entry.timeline === number) ? before : unused(before),
  );
}

/** A history that branches at the very beginning of the WAL, so that no standby follows it. */
function unused(entries: readonly HistoryEntry[]): readonly HistoryEntry[] {
  const [first] = entries;
  return first === undefined ? [] : [{ ...first, switchLsn: 1, reason: STUB_REASON }];
}

/**
 * Removes stubs that a standby on `timeline` would take for the newest timeline, left by an aborted promotion or a
 * partial fetch. The standby would request nonexistent WAL indefinitely (field D51). Stubs below a real history
 * stay, because PostgreSQL counts up through them. The upstream's stubs are fetched again. Returns the numbers
 * removed.
 */
export async function removeStubs(walDir: string, timeline: number): Promise<number[]> {
  const above = (await localTimelines(walDir)).filter((number) => number > timeline);
  const stubs = new Set<number>();
  for (const number of above) {
    if (isStub(await readFile(join(walDir, historyName(number)), 'utf8'))) stubs.add(number);
  }
  let reached = timeline;
  for (let number = timeline + 1; above.includes(number); number++) {
    if (!stubs.has(number)) reached = number;
  }
  return await removeHistories(walDir, (number) => stubs.has(number) && number > reached);
}

/** Removes the history files of the timelines that `which` names; returns their numbers. */
export async function removeHistories(
  walDir: string,
  which: (timeline: number) => boolean,
): Promise<number[]> {
  const removed = (await localTimelines(walDir)).filter(which);
  for (const number of removed) await unlink(join(walDir, historyName(number)));
  if (removed.length > 0) await syncFolder(walDir);
  return removed;
}

export function isStub(text: string): boolean {
  const last = text.trimEnd().split('\n').at(-1) ?? '';
  return last.endsWith(STUB_REASON);
}
