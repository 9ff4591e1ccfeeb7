/** Keeps the WAL with the commits that a rewind or a clone is about to discard, within limits of size, time and age. */
import { constants } from 'node:fs';
import { copyFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import type { CommitCount, DiscardedCommits } from '../../base/discarded-commits.ts';
import { discardedText } from '../../base/discarded-text.ts';
import { messageOf } from '../../base/errors.ts';
import { exists, syncFile, writeAtomically } from '../../base/files.ts';
import { removeTree } from '../../base/remove-tree.ts';
import { WarnOnce } from '../../base/warn-once.ts';
import type { Parts } from '../parts.ts';
import type { Progress } from '../postgres.ts';
import { roomFor } from '../reserve/room.ts';
import { dataVersion } from '../sql/connect.ts';
import { isUnresponsiveError, readiness } from '../sql/session.ts';
import { formatHistory, historyName } from '../wal/history.ts';
import type { CountedChanges } from './count-changes.ts';
import {
  type Divergence,
  type Found,
  findCommits,
  findDivergence,
  type Segment,
  type Target,
} from './find.ts';
import { type DiscardedRecord, folderOf, keptBytes, readRecords, writeRecord } from './record.ts';
import { countKeptWal, summarize } from './summary.ts';

const MB = 1024 ** 2;
const TIDY_MS = 60_000;
/** While a summary waits for the server to start. */
const SUMMARY_MS = 5000;
/** After a summary has failed, because the next one may read all the WAL again. */
const SUMMARY_RETRY_MS = 10 * 60_000;
/** How often a record's age is written. A restart of the daemon loses the rest, and so keeps the WAL for longer. */
const AGING_MS = 3_600_000;

const LIMITS = {
  /** Of one fork, and of all together. */
  bytes: 1024 * MB,
  totalBytes: 2048 * MB,
  /** Of the free space. */
  share: 1 / 4,
  records: 20,
  ageMs: 14 * 86_400_000,
  /** For counting, and again for copying. In strict mode, commits may be waiting for this member. */
  workMs: 15_000,
};

export type KeepWal = (target: Target) => Promise<void>;

interface Entry {
  readonly record: DiscardedRecord;
  /** False: it could not be written, and is reported until the daemon exits. */
  readonly isSaved: boolean;
  /** When the record had its `keptMs`, in monotonic ms. */
  readonly agedAt: number;
}

export class DiscardedWal {
  readonly #parts: Parts;
  readonly #limits: typeof LIMITS;
  readonly #failures: WarnOnce;
  /** Oldest first. */
  readonly #entries = new Map<string, Entry>();
  /** The last fork beyond which there was no commit. It has no record. */
  #emptyFork: DiscardedRecord | null = null;
  /** What the WAL of a record has changed, until the server can name the tables. */
  readonly #unnamed = new Map<string, CountedChanges>();
  #summaryAt = 0;
  #wake = new AbortController();
  #isLoaded = false;
  readonly #inTurn = pLimit(1);

  constructor(parts: Parts, limits: Partial<typeof LIMITS> = {}) {
    this.#parts = parts;
    this.#limits = { ...LIMITS, ...limits };
    this.#failures = new WarnOnce((text) => parts.log('warning', text));
  }

  /** Oldest first. Does no I/O. */
  list(): DiscardedCommits[] {
    return this.#records().map(({ wal: _wal, keptMs: _keptMs, ...found }) => found);
  }

  /** Does no I/O. */
  counts(): CommitCount[] {
    return [...this.#records(), ...(this.#emptyFork ? [this.#emptyFork] : [])].map(
      ({ id, commits, complete, wal: { timeline, forkLsn } }) => ({
        id,
        commits,
        complete,
        timeline,
        forkLsn,
      }),
    );
  }

  /** Sums up new WAL and deletes what has expired, until the signal. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      this.#wake = new AbortController();
      await this.tidy();
      await this.summarize(signal);
      const waitMs = this.#withoutSummary().length > 0 ? SUMMARY_MS : TIDY_MS;
      await this.#parts.clock.wait(waitMs, AbortSignal.any([signal, this.#wake.signal]));
    }
  }

  /**
   * Adds the changes by table to the records that lack them. That reads all of their WAL, so it is no part of `keep`,
   * for which the member's return waits. Never rejects.
   */
  async summarize(signal: AbortSignal): Promise<void> {
    const open = this.#withoutSummary();
    for (const key of this.#unnamed.keys())
      if (!open.some((one) => summaryKey(one) === key)) this.#unnamed.delete(key);
    const { clock, postmaster } = this.#parts;
    if (open.length === 0 || clock.now() < this.#summaryAt || postmaster.current() === null) return;
    for (const record of open)
      await this.#summarize(record, signal).catch((error: unknown) => {
        if (signal.aborted || isServerAway(error)) return;
        this.#summaryAt = clock.now() + SUMMARY_RETRY_MS;
        this.#failures.warn(`cannot sum up the discarded commits by table: ${messageOf(error)}`);
      });
  }

  /** Also forgets the folders that the operator has deleted. Never rejects. */
  async tidy(): Promise<void> {
    await this.#inTurn(() => this.#tidy()).catch((error: unknown) =>
      this.#failures.warn(`cannot check the kept WAL of discarded commits: ${messageOf(error)}`),
    );
  }

  /**
   * PostgreSQL must be stopped, and no crash recovery may have recycled WAL yet. Never rejects: the member rejoins even
   * if nothing can be kept.
   */
  async keep(target: Target, progress: Progress, signal: AbortSignal): Promise<void> {
    await this.tidy();
    await this.#inTurn(() => this.#keep(target, progress, signal)).catch((error: unknown) => {
      if (signal.aborted) return;
      const text = `cannot tell whether this member has commits that ${target.facts.name} lacks`;
      this.#parts.log('warning', `${text}: ${messageOf(error)}`);
    });
    this.#wake.abort();
  }

  /** Deletes the kept WAL if it is on one of these full file systems. Never rejects. @returns whether it did */
  async freeSpace(devices: readonly number[]): Promise<boolean> {
    const free = async (): Promise<boolean> => {
      const kept = this.#records().filter((record) => keptBytes(record) > 0);
      if (kept.length === 0 || !devices.includes((await stat(this.#stateDir)).dev)) return false;
      for (const record of kept) await this.#deleteWal(record, 'the disk filled up');
      return true;
    };
    return await this.#inTurn(free).catch((error: unknown) => {
      this.#failures.warn(`cannot delete the kept WAL of discarded commits: ${messageOf(error)}`);
      return false;
    });
  }

  get #stateDir(): string {
    return this.#parts.places.stateDir;
  }

  #withoutSummary(): DiscardedRecord[] {
    return this.#records().filter((one) => one.changes === undefined && one.keptCommits > 0);
  }

  #records(): DiscardedRecord[] {
    return [...this.#entries.values()].map(({ record }) => record);
  }

  /** The age is counted and not read from the wall clock, which a step would make delete the only copy of these commits. */
  async #tidy(): Promise<void> {
    const { clock, log } = this.#parts;
    if (!this.#isLoaded)
      for (const record of await readRecords(this.#stateDir))
        if (!this.#entries.has(record.id))
          this.#entries.set(record.id, { record, isSaved: true, agedAt: clock.now() });
    this.#isLoaded = true;
    for (const [id, { record, isSaved, agedAt }] of this.#entries) {
      const folder = folderOf(this.#stateDir, id);
      const keptMs = (record.keptMs ?? 0) + clock.now() - agedAt;
      const isExpired = keptMs >= this.#limits.ageMs;
      if (isExpired || this.#entries.size > this.#limits.records) {
        const why = isExpired ? 'it has expired' : 'too many later forks are recorded';
        log(isExpired ? 'info' : 'warning', `deleting ${folder}: ${why}`);
        await removeTree(folder);
        this.#entries.delete(id);
      } else if (isSaved && !(await exists(folder))) this.#entries.delete(id);
      else if (isSaved && clock.now() - agedAt >= AGING_MS) {
        const aged = { ...record, keptMs };
        this.#entries.set(id, { record: aged, isSaved, agedAt: clock.now() });
        // On a full disk, the next write catches up.
        await writeRecord(this.#stateDir, aged).catch(() => undefined);
      }
    }
  }

  async #keep(target: Target, progress: Progress, signal: AbortSignal): Promise<void> {
    const parts = this.#parts;
    const divergence = await findDivergence(parts, target);
    if (divergence === null) return;
    progress('keeping the WAL beyond the fork');
    const limits = { signal, timeoutMs: this.#limits.workMs };
    const found = await findCommits(parts, divergence, limits).catch(
      (error: unknown): Found => ({ segments: [], times: [], unread: messageOf(error) }),
    );
    signal.throwIfAborted();
    const counted = await this.#recordOf(target, divergence, found);
    if (counted.commits === 0 && counted.complete) {
      this.#emptyFork = counted;
      return;
    }
    // An earlier attempt at this rewind or clone may have seen WAL that is gone now.
    const earlier = this.#entries.get(counted.id)?.record;
    const [first] = earlier?.wal.segments ?? [];
    if (earlier !== undefined && earlier.keptCommits >= counted.commits) return;
    if (first !== undefined && first !== found.segments[0]?.name) return;
    const { copied, problem } = await this.#copy(earlier ?? counted, found.segments, signal);
    const { commits: keptCommits = 0, endLsn = 0 } = copied.at(-1) ?? {};
    const wal = { ...counted.wal, endLsn, segments: copied.map(({ name }) => name) };
    if (earlier !== undefined && earlier.keptCommits > keptCommits) return;
    const record = await this.#save({
      ...counted,
      keptCommits,
      problem: problem ?? found.unread,
      wal,
    });
    const { title, detail, command } = discardedText(parts.options.name, record);
    parts.log('warning', [title, detail, command ?? []].flat().join(' '));
    await this.#limitTotal();
  }

  async #summarize(record: DiscardedRecord, signal: AbortSignal): Promise<void> {
    const key = summaryKey(record);
    const counted = this.#unnamed.get(key) ?? (await countKeptWal(this.#parts, record, signal));
    signal.throwIfAborted();
    this.#unnamed.set(key, counted);
    const changes = await summarize(this.#parts, record, counted);
    if (changes === null) return;
    this.#unnamed.delete(key);
    await this.#inTurn(async () => {
      const entry = this.#entries.get(record.id);
      if (entry === undefined || summaryKey(entry.record) !== key) return;
      // The operator may have deleted the folder, which must not come back.
      if (!(await exists(folderOf(this.#stateDir, record.id)))) return;
      const complete = changes.complete && record.complete && record.keptCommits === record.commits;
      const summed = { ...entry.record, changes: { ...changes, complete } };
      this.#entries.set(record.id, { ...entry, record: summed });
      await writeRecord(this.#stateDir, summed);
    });
  }

  /** As it stands until the WAL has been copied. */
  async #recordOf(
    { facts }: Target,
    { control, history, end, forkLsn }: Divergence,
    { segments, times, unread }: Found,
  ): Promise<DiscardedRecord> {
    const now = this.#parts.clock.wall();
    return {
      id: `${end.timeline}-${forkLsn.toString(16).toUpperCase()}`,
      at: now.toISOString(),
      source: facts.name,
      commits: segments.at(-1)?.commits ?? 0,
      complete: unread === null,
      firstCommitAt: times[0] ?? null,
      lastCommitAt: times[1] ?? null,
      keptCommits: 0,
      keptUntil: new Date(now.getTime() + this.#limits.ageMs).toISOString(),
      problem: 'the daemon stopped while it copied the WAL',
      wal: {
        systemIdentifier: control.systemIdentifier,
        version: await dataVersion(this.#parts.places),
        segmentSize: control.walSegmentSize,
        timeline: end.timeline,
        history: [...history],
        forkLsn,
        endLsn: 0,
        segments: [],
      },
    };
  }

  /** From the fork on, because a recovery cannot skip WAL. The record comes first, so that every file expires. */
  async #copy(
    record: DiscardedRecord,
    segments: readonly Segment[],
    signal: AbortSignal,
  ): Promise<{ readonly copied: readonly Segment[]; readonly problem: string | null }> {
    const { places, clock } = this.#parts;
    const { bytes, share, workMs } = this.#limits;
    const folder = folderOf(this.#stateDir, record.id);
    const deadline = clock.now() + workMs;
    const copied: Segment[] = [];
    try {
      await writeRecord(this.#stateDir, record);
      // The archive may lack the history of a timeline that only this member had.
      const { timeline, history, segments: earlier } = record.wal;
      if (timeline > 1)
        await writeAtomically(join(folder, historyName(timeline)), formatHistory(history), 0o600);
      const { usableBytes } = await roomFor('files', { path: folder, bytes: 0 }, places);
      for (const segment of segments) {
        if (!earlier.slice(0, -1).includes(segment.name)) {
          const needed = (copied.length + 1) * record.wal.segmentSize;
          if (signal.aborted) throw new Error('the rewind or clone was cancelled');
          if (needed > bytes) throw new Error(`the limit is ${bytes / MB} MB`);
          if (needed > share * usableBytes) throw new Error('the disk has too little free space');
          if (clock.now() > deadline) throw new Error(`copying took over ${workMs / 1000} s`);
          await copyDurably(join(places.wal, segment.name), join(folder, segment.name));
        }
        copied.push(segment);
      }
      return { copied, problem: null };
    } catch (error) {
      return { copied, problem: messageOf(error) };
    }
  }

  async #save(wanted: DiscardedRecord): Promise<DiscardedRecord> {
    const agedAt = this.#parts.clock.now();
    const entry = await writeRecord(this.#stateDir, wanted).then(
      (): Entry => ({ record: wanted, isSaved: true, agedAt }),
      (error: unknown): Entry => {
        const problem = wanted.keptCommits === 0 ? wanted.problem : messageOf(error);
        return { record: { ...wanted, keptCommits: 0, problem }, isSaved: false, agedAt };
      },
    );
    this.#entries.set(wanted.id, entry);
    return entry.record;
  }

  async #limitTotal(): Promise<void> {
    const { totalBytes } = this.#limits;
    let bytes = 0;
    for (const record of this.#records().reverse()) {
      bytes += keptBytes(record);
      if (bytes > totalBytes && keptBytes(record) > 0)
        await this.#deleteWal(record, `the WAL of all forks exceeded ${totalBytes / MB} MB`);
    }
  }

  /** The record stays, so that the commits are still reported. */
  async #deleteWal(record: DiscardedRecord, why: string): Promise<void> {
    const folder = folderOf(this.#stateDir, record.id);
    this.#parts.log('warning', `deleting the WAL of discarded commits in ${folder}: ${why}`);
    for (const name of record.wal.segments) await rm(join(folder, name), { force: true });
    const wal = { ...record.wal, endLsn: 0, segments: [] };
    await this.#save({ ...record, keptCommits: 0, problem: `it was deleted when ${why}`, wal });
  }
}

const isServerAway = (error: unknown): boolean =>
  readiness(error) === 'rejecting' || isUnresponsiveError(error);

/** A second attempt at a rewind can keep more WAL under the same id. */
const summaryKey = ({ id, wal }: DiscardedRecord): string => `${id} ${wal.endLsn}`;

/** A copy and not a link, because pg_rewind and PostgreSQL overwrite WAL files in place. */
async function copyDurably(from: string, to: string): Promise<void> {
  const temporary = `${to}.incoming`;
  try {
    await copyFile(from, temporary, constants.COPYFILE_FICLONE);
    await syncFile(temporary);
    await rename(temporary, to);
  } finally {
    await rm(temporary, { force: true });
  }
}
