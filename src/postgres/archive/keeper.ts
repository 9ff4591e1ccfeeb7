/**
 * Keeps the archive restorable across role changes (rule S12). PostgreSQL archives only what it wrote as the
 * running primary; the keeper archives the rest in the background, so that no backlog lengthens an outage.
 */

import { join } from 'node:path';
import pLimit from 'p-limit';
import { untilTick, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { createEmpty, exists, fileMode } from '../../base/files.ts';
import type { ArchiveBacklog } from '../../base/measures.ts';
import { isAlive, type ProcessIdentity } from '../../base/proc.ts';
import type { ArchiveReport } from '../../core/model/archive.ts';
import type { Member, PostgresFacts } from '../../core/model/model.ts';
import { applyTemporarySettings } from '../conf/reconfigure.ts';
import { type Parts, readControl } from '../parts.ts';
import { type ControlData, recoveryTimeline } from '../wal/controlfile.ts';
import { readHistory } from '../wal/history.ts';
import { isNewCopy } from '../wal/wal-end.ts';
import { segmentName } from '../wal/wal-math.ts';
import {
  type ArchiveState,
  collectAncestors,
  restoreLostMarks,
  type SetAsideOptions,
  saveOrphanedWal,
  setAside,
  supersedeDivergedWal,
  unblockArchiver,
} from './collect.ts';
import { archiveSettings } from './commands.ts';
import { ArchiveCommandWatch } from './hung-archive.ts';
import { ArchiveKnowledge } from './knowledge.ts';
import { SpoolSender } from './sender.ts';
import { Spool } from './spool.ts';
import { archivedRange, filesIn, isHistory, marked, markPath, timelineOf } from './wal-files.ts';

const INTERVAL_MS = 1000;
const QUERY_MS = 5000;
/** Longest delay of a start or a promotion for opening the files that have to be saved. */
const OPEN_MS = 1000;
/** A former primary archives its own WAL. The primary steps in after this time without progress, a standby after twice that. */
const STEP_IN_MS = 15_000;
/** For a command to finish at the daemon's exit; it is never killed, as that could leave half a file in the archive. */
const CLOSE_MS = 3000;
/** Longest delay of a standby leader's start for archiving, which then continues in the background. */
const DEMOTION_MS = 10_000;
const REPEAT_ERROR_MS = 60_000;

const LAST_FAILURE =
  'SELECT last_failed_wal AS name, last_failed_time::text AS at FROM pg_stat_get_archiver()';

interface Server {
  readonly postmaster: ProcessIdentity;
  readonly timeline: number;
  readonly primary: boolean;
}

type State = ArchiveState & { readonly sender: SpoolSender };

export class ArchiveKeeper {
  /** The latest timeline that began with a takeover, which may have left the old primary running. */
  takeoverTimeline: number | null = null;
  readonly #parts: Parts;
  readonly #command: ArchiveCommandWatch;
  readonly #closed = new AbortController();
  #state: State | null = null;
  #systemIdentifier: string | null = null;
  #server: Server | null = null;
  #stoppedSince: number | null = null;
  #mode: { readonly value: string; readonly startTicks: number } | null = null;
  #reports: readonly ArchiveReport[] = [];
  /** When the other members last reported progress on an earlier timeline. */
  #progress = { mark: '', at: 0 };
  #pending: readonly string[] = [];
  /** Files in pg_wal that the archiver fails on, or that could not be set aside. */
  #unsaved = 0;
  /** Files that are being copied into the spool. */
  #saving = 0;
  /** Start time of the last standby that was checked for a backlog. */
  #checkedStandby: number | null = null;
  #archiverFailures = '';
  #loggedAt = Number.NEGATIVE_INFINITY;
  #polling = false;
  /** What the last successful check began with. Every HA cycle replaces {@link #server}. */
  #checked: { readonly server: Server; readonly marks: string } | null = null;
  #sending: Promise<void> | null = null;
  /** Serializes work on pg_wal: the periodic check and the current job's requests. */
  readonly #inTurn = pLimit(1);

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#command = new ArchiveCommandWatch(parts);
  }

  /** One sentence if the archiver's command hangs. */
  get problems(): string[] {
    return this.#command.problems;
  }

  /** Reads the other members' archive reports from their member keys. */
  receiveReports(members: readonly Member[]): void {
    const others = members.filter(({ name }) => name !== this.#parts.options.name);
    this.#reports = others.flatMap(({ archive }) => archive ?? []);
    this.#mergeReports();
  }

  /** Returns the report to publish, from memory. Null: archiving is off. */
  observe({ control, sql, postmaster }: PostgresFacts, busy: boolean): ArchiveReport | null {
    if (control.known && !busy) this.#systemIdentifier = control.value.systemIdentifier;
    if (postmaster.kind === 'alive' && sql.known && sql.value.timeline !== null)
      this.#server = { postmaster, timeline: sql.value.timeline, primary: !sql.value.inRecovery };
    this.#stoppedSince =
      postmaster.kind === 'none' && !busy ? (this.#stoppedSince ?? this.#parts.clock.now()) : null;
    this.#poll().catch((error: unknown) => this.#logError(error));
    return this.#isActive() ? (this.#state?.knowledge.report ?? null) : null;
  }

  /** The ranges that any member is known to have archived. */
  get archived(): ArchiveReport['archived'] {
    return this.#state?.knowledge.report.archived ?? [];
  }

  backlog(): ArchiveBacklog | null {
    if (this.#state === null) return null;
    return {
      pending: this.#pending.length + this.#saving + this.#unsaved,
      failed: this.#state.sender.failures.size + this.#unsaved,
    };
  }

  /**
   * Before a rewind or a clone: saves the WAL of the stopped server that waits for the archive.
   * @throws NotBegun some of it would be lost
   */
  async saveBacklog(options: SetAsideOptions): Promise<void> {
    await this.#inTurn(() => this.#saveBacklog(['off'], { ...options, moveLast: true }));
  }

  /** A standby deletes unarchived WAL at its restartpoints. Commits may be waiting for it, so the copying goes on beside it. */
  async beforeStandbyStart(): Promise<void> {
    await this.#untilOpen((onOpen) => this.#saveBacklog(['off', 'always'], { onOpen }));
  }

  /**
   * PostgreSQL never archives the segment with its shutdown checkpoint. A site that follows the archive needs it, or this
   * cluster would have to be rewound after that site's promotion. Nothing more is written on this timeline. Never rejects.
   */
  async afterDemotion(): Promise<void> {
    const { places, clock } = this.#parts;
    const archive = async (): Promise<void> => {
      const { state, timeline, checkpointLsn, walSegmentSize } = await this.#control();
      if (state !== 'shut down' || (await archiveSettings(this.#parts)).mode === 'off') return;
      const name = segmentName(timeline, checkpointLsn, walSegmentSize);
      if (await exists(markPath(places.wal, name, 'done'))) return;
      await createEmpty(markPath(places.wal, name, 'ready'), await fileMode(places.dataDir));
      await this.#saveBacklog(['off'], {});
      await this.#sending;
      await this.#state?.sender.round();
    };
    await within(
      clock,
      DEMOTION_MS,
      'archiving the shutdown checkpoint',
      this.#inTurn(archive),
    ).catch((error: unknown) => this.#logError(error));
  }

  /** The first checkpoint after a promotion deletes WAL that the former primary may not have archived. */
  async promoted(timeline: number): Promise<void> {
    const postmaster = this.#parts.postmaster.current();
    if (postmaster === null) return;
    const server = { postmaster, timeline, primary: true };
    this.#server = server;
    if (this.#mode?.value === 'off' && this.#mode.startTicks === postmaster.startTicks) return;
    await this.#untilOpen(async (onOpen) => {
      const mode = await this.#archiveMode(server);
      if (mode === 'off') return;
      const state = await this.#open(await this.#control());
      // A former primary that runs Patroni has not reported its timeline.
      const { entries } = await readHistory(this.#parts.places.wal, timeline);
      state.knowledge.learn({
        archived: entries.slice(-1).map((parent) => [parent.timeline, 0, 0]),
      });
      this.#mergeReports();
      await this.#collect(state, { ...server, mode }, onOpen);
    });
  }

  async close(): Promise<void> {
    const { clock, log } = this.#parts;
    this.#closed.abort();
    if (this.#state === null || !this.#isActive()) return;
    const { spool } = this.#state;
    const rest = Promise.all([this.#inTurn(() => undefined), this.#sending]).then(() =>
      spool.names(),
    );
    const left = await within(clock, CLOSE_MS, 'archiving', rest).catch(() => this.#pending);
    if (left.length > 0)
      log(
        'warning',
        `${left.length} WAL files in ${spool.folder} are not archived yet; archiving resumes when the daemon next starts`,
      );
  }

  #isActive(): boolean {
    const archives =
      this.#mode === null
        ? (this.#state?.knowledge.report.archived.length ?? 0) > 0
        : this.#mode.value !== 'off';
    return archives || this.#pending.length + this.#unsaved > 0;
  }

  #running(): Server | null {
    return this.#server !== null && isAlive(this.#server.postmaster) ? this.#server : null;
  }

  /** Without archiving this makes one check for each HA cycle, and has no timer. */
  async #poll(): Promise<void> {
    if (this.#polling) return;
    this.#polling = true;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      await this.#inTurn(() => this.#checkUnlessIdle()).catch((error: unknown) =>
        this.#logError(error),
      );
      if (!this.#isActive()) break;
      await this.#parts.clock.wait(untilTick(this.#parts.clock, INTERVAL_MS), signal);
    }
    this.#polling = false;
  }

  /** With nothing to archive, one check for each HA cycle is enough until the archiver's marks change. */
  async #checkUnlessIdle(): Promise<void> {
    const [server, last] = [this.#running(), this.#checked];
    this.#checked = null;
    const collected = server !== null && this.#state?.knowledge.collectedOn === server.timeline;
    if (!collected || this.#pending.length + this.#unsaved > 0) return await this.#check();
    const folder = join(this.#parts.places.wal, 'archive_status');
    const marks =
      server.primary || this.#mode?.value === 'always' ? (await filesIn(folder)).join() : '';
    if (last?.server !== server || last.marks !== marks || marks.includes('.ready'))
      await this.#check();
    this.#checked = { server, marks };
  }

  async #check(): Promise<void> {
    if (this.#systemIdentifier === null) return;
    const known =
      this.#state?.knowledge.report.systemIdentifier === this.#systemIdentifier
        ? this.#state
        : null;
    const state = known ?? (await this.#open(await this.#control()));
    const server = this.#running();
    const mode = server === null ? null : await this.#archiveMode(server).catch(() => null);
    if (!this.#isActive()) return;
    const archives = mode === 'always' || server?.primary === true;
    const [oldest] = archives ? await marked(this.#parts.places.wal, 'ready') : [];
    this.#command.check(server?.postmaster ?? null, oldest);
    this.#mergeReports();
    try {
      if (server === null) await this.#checkStopped(state);
      else if (mode !== null && mode !== 'off')
        await this.#checkRunning(state, { ...server, mode });
    } finally {
      this.#pending = await state.spool.names();
      this.#sending ??= state.sender
        .round()
        .catch((error: unknown) => this.#logError(error))
        .finally(() => {
          this.#sending = null;
        });
    }
    await state.knowledge.save();
  }

  async #checkRunning(state: State, server: Server & { readonly mode: string }): Promise<void> {
    const { knowledge, spool } = state;
    const { timeline } = server;
    if (!server.primary) {
      // A previous run of the daemon may have started this standby and left its backlog.
      const { startTicks } = server.postmaster;
      if (this.#unsaved > 0 || this.#checkedStandby !== startTicks)
        await this.#saveBacklog(['off', 'always'], {});
      this.#checkedStandby = startTicks;
      const parent = this.#earlierRanges().at(-1)?.[0] ?? 0;
      if (!this.#writerRuns(parent) || this.#othersStalled(STEP_IN_MS))
        await this.#collect(state, server);
      return;
    }
    knowledge.report = { ...knowledge.report, primaryOn: timeline };
    await restoreLostMarks(this.#parts, timeline);
    await this.#learnOwnRange(state);
    await this.#collect(state, server);
    if (!(await spool.names()).some(isHistory)) knowledge.learn({ contiguousBelow: timeline });
    const unreported = timeline === this.takeoverTimeline;
    await supersedeDivergedWal(state, timeline, QUERY_MS, unreported).catch(() => undefined);
    await this.#checkArchiver(state, timeline);
  }

  async #checkArchiver(state: State, timeline: number): Promise<void> {
    const { places, session } = this.#parts;
    const ready = await marked(places.wal, 'ready');
    const rows =
      ready.length === 0 ? [] : await session.query(LAST_FAILURE, QUERY_MS).catch(() => null);
    if (rows === null) return;
    const { name, at } = rows[0] ?? {};
    if (!name || !at || !ready.includes(name)) {
      this.#unsaved = 0;
      return;
    }
    const isNew = at !== this.#archiverFailures;
    this.#archiverFailures = at;
    if (isNew && (await unblockArchiver(state, name, timeline))) return;
    this.#unsaved = ready.length;
    this.#logError(
      `${ready.length} files wait in pg_wal; see PostgreSQL's log for the cause`,
      `PostgreSQL's archiver fails on ${name}`,
    );
  }

  /** A former primary that cannot rejoin still has its WAL archived. */
  async #checkStopped({ knowledge }: State): Promise<void> {
    const { clock, postmaster } = this.#parts;
    const replaced = this.#reports.some(({ primaryOn }) => primaryOn > knowledge.report.primaryOn);
    const idle = this.#stoppedSince !== null && clock.now() - this.#stoppedSince >= STEP_IN_MS;
    if (replaced && idle && postmaster.current() === null)
      await this.#saveBacklog(['off'], { moveLast: true });
  }

  async #collect(
    state: State,
    server: Server & { readonly mode: string },
    onOpen?: () => void,
  ): Promise<void> {
    if (state.knowledge.collectedOn === server.timeline) return;
    await collectAncestors(state, server, onOpen);
    this.#pending = await state.spool.names();
    state.knowledge.collectedOn = server.timeline;
  }

  /** @param unless values of archive_mode with which nothing has to be saved */
  async #saveBacklog(unless: readonly string[], options: SetAsideOptions): Promise<void> {
    const { places, log, markers } = this.#parts;
    const marker = await markers.read();
    // The backlog was saved before that work began; what is marked now may be half copied from another member.
    if (marker !== null && (marker.folder === null || marker.replaces !== null)) return;
    const ready = await marked(places.wal, 'ready');
    this.#unsaved = 0;
    if (ready.length === 0) await this.#keepWal(false);
    if (ready.length === 0 && !this.#isActive()) return;
    const control = await this.#control().catch(() => null);
    if (control === null) return await saveOrphanedWal(this.#parts, places.wal);
    const state = await this.#open(control);
    this.#mergeReports();
    if (wasPrimaryOn(control, state.knowledge.report.primaryOn) && !(await isNewCopy(places)))
      await this.#learnOwnRange(state);
    if (ready.length === 0 || unless.includes((await archiveSettings(this.#parts)).mode))
      return await this.#keepWal(false);
    this.#saving = ready.length;
    try {
      const onShortage = (): Promise<void> => this.#keepWal(true);
      await setAside(state, ready, { ...options, onShortage, movableBefore: control.redoLsn });
      await this.#keepWal(false);
      log(
        'info',
        `saved ${ready.length} unarchived WAL files in ${state.spool.folder}; archiving them in the background`,
      );
    } catch (error) {
      await this.#keepWal(true);
      this.#unsaved = (await marked(places.wal, 'ready')).length;
      throw error;
    } finally {
      this.#pending = await state.spool.names().finally(() => {
        this.#saving = 0;
      });
    }
  }

  /** Keeps the restartpoints of a standby from deleting the files that could not be saved. */
  async #keepWal(keeps: boolean): Promise<void> {
    this.#parts.configuration.temporary.set('keepsWal', keeps);
    await applyTemporarySettings(this.#parts).catch((error: unknown) => this.#logError(error));
  }

  async #learnOwnRange({ knowledge, spool, segmentSize }: State): Promise<void> {
    const { wal } = this.#parts.places;
    const range = await archivedRange(
      wal,
      knowledge.report.primaryOn,
      segmentSize,
      await spool.names(),
    );
    knowledge.learn({ archived: [range] });
  }

  #mergeReports(): void {
    const knowledge = this.#state?.knowledge;
    if (knowledge === undefined) return;
    const before = JSON.stringify(this.#earlierRanges());
    for (const report of this.#reports)
      if (report.systemIdentifier === knowledge.report.systemIdentifier) knowledge.learn(report);
    const mark = String(this.#server?.timeline);
    if (mark !== this.#progress.mark || before !== JSON.stringify(this.#earlierRanges()))
      this.#progress = { mark, at: this.#parts.clock.now() };
  }

  #earlierRanges(): ArchiveReport['archived'] {
    const current = this.#server?.timeline ?? 0;
    return this.#state?.knowledge.report.archived.filter(([timeline]) => timeline < current) ?? [];
  }

  #othersStalled(ms: number): boolean {
    return this.#parts.clock.now() - this.#progress.at >= ms;
  }

  #isDue({ inherited, knowledge }: ArchiveState, name: string): boolean {
    const timeline = timelineOf(name);
    if (isHistory(name)) {
      // The newest history goes first, or recovery would take a skipped or abandoned timeline for the latest.
      const newest = knowledge.report.archived.at(-1)?.[0] ?? 0;
      if (timeline < newest && !knowledge.isArchived([newest, 0, 1])) return false;
    }
    if (!inherited.has(name)) return true;
    if (this.#running()?.primary !== true) return this.#othersStalled(2 * STEP_IN_MS);
    return !this.#writerRuns(timeline) || this.#othersStalled(STEP_IN_MS);
  }

  #writerRuns(timeline: number): boolean {
    return this.#reports.some(({ primaryOn }) => primaryOn === timeline);
  }

  async #archiveMode({ postmaster: { startTicks } }: Server): Promise<string> {
    // PostgreSQL marks the files of a drill as archived, and no member may learn that.
    if (this.#parts.configuration.settings.drill) return 'off';
    if (this.#mode?.startTicks !== startTicks) {
      const [row] = await this.#parts.session.query('SHOW archive_mode', QUERY_MS);
      this.#mode = { value: row?.archive_mode ?? 'off', startTicks };
    }
    return this.#mode.value;
  }

  #control(): Promise<ControlData> {
    return readControl(this.#parts);
  }

  async #open({ systemIdentifier, walSegmentSize }: ControlData): Promise<State> {
    this.#systemIdentifier = systemIdentifier;
    if (this.#state?.knowledge.report.systemIdentifier === systemIdentifier) return this.#state;
    const spool = new Spool(this.#parts.places.stateDir, systemIdentifier);
    const state: ArchiveState = {
      parts: this.#parts,
      spool,
      knowledge: new ArchiveKnowledge(join(spool.folder, '..', 'archived.json'), systemIdentifier),
      segmentSize: walSegmentSize,
      inherited: new Set(),
    };
    await state.knowledge.load();
    this.#pending = await state.spool.names();
    const sender = new SpoolSender(state, {
      isDue: (name) => this.#isDue(state, name),
      isPrimary: () => this.#running()?.primary === true,
      signal: this.#closed.signal,
    });
    this.#state = { ...state, sender };
    return this.#state;
  }

  /** Waits until `work` has opened its files, and leaves it running. Never rejects. */
  async #untilOpen(work: (onOpen: () => void) => Promise<void>): Promise<void> {
    const opened = new AbortController();
    const onOpen = (): void => opened.abort();
    this.#inTurn(() => work(onOpen))
      .finally(onOpen)
      .catch((error: unknown) => this.#logError(error));
    await this.#parts.clock.wait(OPEN_MS, opened.signal);
  }

  #logError(error: unknown, what = 'cannot keep the WAL archive complete'): void {
    const { clock, log } = this.#parts;
    if (!this.#isActive() || clock.now() - this.#loggedAt < REPEAT_ERROR_MS) return;
    this.#loggedAt = clock.now();
    log('error', `${what}: ${messageOf(error)}`);
  }
}

/** Only on a primary does a `.done` mark mean that the file is archived. */
function wasPrimaryOn(control: ControlData, timeline: number): boolean {
  return (
    ['shut down', 'shutting down', 'in production'].includes(control.state) &&
    recoveryTimeline(control) === timeline
  );
}
