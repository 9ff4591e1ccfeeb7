/** Reads the recent journal of Tenure's units. */
import { existsSync } from 'node:fs';
import { connect } from 'node:net';
import { createInterface } from 'node:readline';
import { clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { sudo } from '../../base/system-commands.ts';
import type { Known } from '../../core/model/known.ts';
import { JOURNAL_COMMANDS, JOURNAL_SOCKET } from '../../machines/system/journal.ts';
import { fieldsOf } from '../../peers/member-status.ts';
import { run } from '../../postgres/exec/run.ts';

const JOURNAL_MS = 25_000;
const OUTPUT_BYTES = 16 * 1024 * 1024;

export interface JournalEntry {
  readonly unit: string;
  readonly time: string;
  readonly text: string;
}

/** Null: the machine has no systemd. */
export type Journal = Known<readonly JournalEntry[]> | null;

export async function readJournal(): Promise<Journal> {
  if (!existsSync('/run/systemd/system')) return null;
  try {
    const entries = await journalEntries(existsSync(JOURNAL_SOCKET) ? fromSocket() : fromProgram());
    if (entries.length > 0) return { known: true, value: entries };
    const remedy = `run ${sudo('tenurectl report')} on that machine`;
    return { known: false, why: `no entry of a unit tenure* or patroni* is readable; ${remedy}` };
  } catch (error) {
    return { known: false, why: messageOf(error) };
  }
}

function fromSocket(): AsyncIterable<string> {
  const input = connect({ path: JOURNAL_SOCKET, signal: AbortSignal.timeout(JOURNAL_MS) });
  return createInterface({ input });
}

/** For root, and for the group systemd-journal. */
async function* fromProgram(): AsyncIterable<string> {
  const signal = AbortSignal.timeout(JOURNAL_MS);
  for (const [file = '', ...args] of JOURNAL_COMMANDS) {
    const { stdout } = await run({ file, args, clock, signal, keptBytes: OUTPUT_BYTES });
    signal.throwIfAborted();
    yield* stdout.split('\n');
  }
}

interface Printed {
  /** Bytes if it is not printable UTF-8, and null if it is too long. */
  readonly MESSAGE: string | number[] | null;
  /** Only in systemd's own messages about a unit. */
  readonly UNIT: string;
  readonly _SYSTEMD_UNIT: string;
  readonly __REALTIME_TIMESTAMP: string;
}

export async function journalEntries(
  lines: AsyncIterable<string> | Iterable<string>,
): Promise<JournalEntry[]> {
  const entries: JournalEntry[] = [];
  for await (const line of lines) {
    const { MESSAGE, UNIT, _SYSTEMD_UNIT, __REALTIME_TIMESTAMP } = fieldsOf<Printed>(line);
    const unit = (UNIT ?? _SYSTEMD_UNIT)?.replace(/\.service$/, '');
    if (unit === undefined) continue;
    const time = new Date(Number(__REALTIME_TIMESTAMP) / 1000).toISOString();
    const message = Array.isArray(MESSAGE) ? Buffer.from(MESSAGE).toString() : MESSAGE;
    for (const text of (message ?? '[a line above 4 kB]').split('\n'))
      entries.push({ unit, time, text: UNIT ? `systemd: ${text}` : text });
  }
  return entries;
}
