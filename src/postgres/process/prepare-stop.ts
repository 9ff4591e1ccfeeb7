/** Removes what would delay a fast shutdown, while clients are still served (rule F4). */

import { messageOf } from '../../base/errors.ts';
import { signalProcess } from '../../base/proc.ts';
import { type ProgressMark, ProgressWatch } from '../../base/progress.ts';
import { nameKey } from '../../core/model/names.ts';
import type { Parts } from '../parts.ts';
import type { StopPreparation } from '../postgres.ts';
import { ACTIVITY, SENDERS, SLOTS, slotFlag } from '../sql/lock-free-views.ts';
import { cpuSteps, diskWaitOf, outputOf } from './activity.ts';
import { Children } from './children.ts';
import { waitUntilGone } from './wait-for-exit.ts';

/** A physical reader that is behind and reads nothing for this long is stalled, ms. It can resume on any member. */
const PHYSICAL_STALL_MS = 2000;
/** The same for a logical one, whose slot may not exist on the next primary, ms. */
const LOGICAL_STALL_MS = 5000;
/** How long a running archive_command may write nothing, ms. */
export const COMMAND_STALL_MS = 10_000;
const POLL_MS = 50;
const QUERY_MS = 500;
/** A walsender may block in sending its error message; a second SIGTERM ends it, ms. */
const AGAIN_MS = 100;

const READERS = `SELECT pid::text, application_name AS name, datid IS NOT NULL AS logical,
    (sent_lsn - '0/0')::text AS sent, write_lsn::text AS written,
    lower(wait_event) = 'walsenderwaitforwal' AS idle,
    wait_event = 'WaitForStandbyConfirmation' AS held,
    EXISTS (SELECT FROM ${SLOTS} s WHERE active_pid = pid AND ${slotFlag('failover')}) AS failover,
    (CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()
      ELSE pg_current_wal_flush_lsn() END - '0/0')::text AS available
  FROM ${SENDERS} JOIN ${ACTIVITY} a USING (pid) WHERE sent_lsn IS NOT NULL`;

export interface Reader {
  /** The pid of the reader's walsender. */
  readonly pid: number;
  readonly name: string;
  readonly logical: boolean;
  readonly candidate: boolean;
  readonly sentLsn: number;
  readonly availableLsn: number;
  /** The write LSN that the reader last reported. */
  readonly written: string;
  /** Its logical walsender waits for WAL, and so is not sending a transaction. */
  readonly idle: boolean;
  /** It reads from a failover slot. */
  readonly failover: boolean;
  /** Its walsender waits for synchronized_standby_slots, and not for the reader. */
  readonly held: boolean;
}

/** Never rejects: the stop deals with whatever is left. */
export async function prepareStop(parts: Parts, how: StopPreparation): Promise<void> {
  try {
    if (how.stopArchiver) await finishArchiveCommand(parts);
    await disconnectStalled(parts, how);
  } catch (error) {
    parts.log('info', `could not check for stalled WAL readers: ${messageOf(error)}`);
  }
}

/** Lists the clients that stream WAL from this server. @throws as Session.query */
export async function walReaders(
  { session }: Parts,
  candidates: readonly string[],
): Promise<readonly Reader[]> {
  const names = new Set(candidates.map(nameKey));
  return (await session.query(READERS, QUERY_MS)).map((row) => ({
    pid: Number(row.pid),
    name: row.name ?? '',
    logical: row.logical === 't',
    candidate: names.has(nameKey(row.name ?? '')),
    sentLsn: Number(row.sent ?? 0),
    availableLsn: Number(row.available ?? 0),
    written: row.written ?? '',
    idle: row.idle === 't',
    failover: row.failover === 't',
    held: row.held === 't',
  }));
}

/**
 * After SIGTERM the archiver finishes its current file and starts no other. Killing the command
 * instead could leave a partial file in the archive. If no shutdown follows, PostgreSQL replaces
 * the archiver after a minute.
 */
export function stopArchiver(children: Children | null): void {
  for (const archiver of children?.ofKind('archiver') ?? []) signalProcess(archiver, 'SIGTERM');
}

/** Null: no archive_command is running, or it has written nothing yet. */
export function archiveCommandProgress(children: Children | null): ProgressMark {
  const command = children?.below(children.ofKind('archiver')) ?? [];
  const written = outputOf(command);
  const diskWait = command.map(({ pid }) => diskWaitOf(pid)).join('');
  return written === 0 && diskWait === '' ? null : `${written} ${diskWait}`;
}

async function finishArchiveCommand(parts: Parts): Promise<void> {
  const { clock, postmaster } = parts;
  const watch = new ProgressWatch(clock, { stallMs: COMMAND_STALL_MS });
  while (watch.expired() === null) {
    const children = Children.of(parts, postmaster.current());
    stopArchiver(children);
    const command = children?.below(children.ofKind('archiver')) ?? [];
    if (command.length === 0) return;
    watch.note(archiveCommandProgress(children));
    await waitUntilGone(clock, command, 10 * POLL_MS);
  }
}

async function disconnectStalled(parts: Parts, how: StopPreparation): Promise<void> {
  const { clock, instance, postmaster, log } = parts;
  const readers = await walReaders(parts, how.candidates ?? []);
  const behind = readers.filter(({ sentLsn, availableLsn }) => sentLsn < availableLsn);
  const server = postmaster.current();
  if (behind.length === 0 || server === null) return;
  // Identified before the wait, during which a pid may be reused.
  const senders = instance.walSenders(server);
  const stalled = await findStalled(parts, behind, how.catchUpMs ?? 0);
  const hasCandidate = readers.some((reader) => reader.candidate && !stalled.includes(reader));
  for (const { pid, name, candidate, sentLsn, availableLsn } of stalled) {
    const sender = senders.find((entry) => entry.pid === pid);
    if (sender === undefined || (candidate && !hasCandidate)) continue;
    log(
      'warning',
      `disconnecting WAL reader "${name}" before the shutdown: it is ${availableLsn - sentLsn} bytes behind and has stopped reading`,
    );
    signalProcess(sender, 'SIGTERM');
    if (!(await waitUntilGone(clock, [sender], AGAIN_MS))) signalProcess(sender, 'SIGTERM');
  }
}

/** Watches each reader until it advances or stalls. A logical one has `catchUpMs` to read its backlog. */
async function findStalled(
  parts: Parts,
  behind: readonly Reader[],
  catchUpMs: number,
): Promise<readonly Reader[]> {
  const { clock } = parts;
  const catchUpUntil = clock.now() + catchUpMs;
  // The LSNs do not move while a large transaction is decoded and sent.
  const markOf = (reader: Reader): string =>
    `${reader.sentLsn} ${reader.written} ${reader.logical ? cpuSteps(reader.pid) : ''}`;
  const undecided = new Map<Reader, ProgressWatch>();
  for (const reader of behind) {
    const stallMs = reader.logical ? LOGICAL_STALL_MS : PHYSICAL_STALL_MS;
    const watch = new ProgressWatch(clock, { stallMs });
    watch.note(markOf(reader));
    undecided.set(reader, watch);
  }
  const stalled: Reader[] = [];
  const settled = (first: Reader, now: Reader | undefined, watch: ProgressWatch): boolean => {
    if (now === undefined || now.held || now.sentLsn >= first.availableLsn) return true;
    if (watch.note(markOf(now))) return !first.logical || clock.now() >= catchUpUntil;
    if (watch.expired() === null) return false;
    stalled.push(first);
    return true;
  };
  for (;;) {
    const readers = await walReaders(parts, []);
    for (const [first, watch] of undecided) {
      const now = readers.find(({ pid }) => pid === first.pid);
      if (settled(first, now, watch)) undecided.delete(first);
    }
    if (undecided.size === 0) return stalled;
    await clock.wait(POLL_MS);
  }
}
