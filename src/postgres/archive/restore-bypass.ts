/**
 * Keeps a slow or broken archive from delaying a promotion, or a standby that can stream. PostgreSQL asks the archive
 * first for every segment and history file, even for those in pg_wal, and waits for each answer.
 */
import { mkdir, readFile, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { exists, readIfThere } from '../../base/files.ts';
import { type ProcessEntry, processTitle, signalProcess } from '../../base/proc.ts';
import { ProgressWatch } from '../../base/progress.ts';
import { followedBy } from '../conf/conffile.ts';
import type { Parts } from '../parts.ts';
import { Children, recoveryProgress, recoverySegment } from '../process/children.ts';
import { historyName } from '../wal/history.ts';
import { isWrapper, LAST_MISS_STATUS, type RestoreFiles, restoreFiles } from './restore-wrapper.ts';

/** A promotion uses an archive that answers within this time, and PostgreSQL checks it for timelines (rule S6), ms. */
const SLOW_MS = 40;
/** Checks go through all processes, so they are frequent only for as long as a promotion usually takes, ms. */
const PROMOTION_MS = 2000;
const POLL_MS = 250;
/** A standby that neither streams nor replays for this long needs the archive, ms. */
const IDLE_MS = 3000;
/** A standby that streams switches timelines when its upstream's promotion ends, and then asks the archive again, ms. */
const STREAMING_MS = 60_000;
/** A segment that was missing from the archive this recently counts as the end of the archive, ms. */
const RECENT_MISS_MS = 5000;
const QUERY_MS = 1000;
/** A failover that may find more WAL in the archive retries its errors for this long, ms. */
const ERRORS_MS = 5000;
/** A standby first interrupts a command that has delivered nothing for this long, ms. */
const HUNG_MS = 5000;
/** A standby that reads only the archive never streams, so the doubling of that limit has to end, ms. */
const LONGEST_HUNG_MS = 600_000;
const HUNG_POLL_MS = 2000;

export interface PromotionNeeds {
  /** See `PromotionOptions.archiveWaitMs`. */
  readonly archiveWaitMs: number | undefined;
  /** Takes its place when a standby cluster is promoted, whose archive may be the only source of WAL. */
  readonly stallMs: number;
  /** PostgreSQL finds these timelines, and so avoids them, even if the archive fails now (rule S6). */
  readonly histories: ReadonlyMap<number, string>;
}

const STANDBY = `SELECT pg_is_in_recovery() AS recovery, pg_last_wal_replay_lsn()::text AS replayed,
  (SELECT status FROM pg_stat_wal_receiver) AS receiver`;

export class RestoreBypass {
  readonly #parts: Parts;
  readonly #files: RestoreFiles;
  #current = new AbortController();
  /** Each bypass waits for the previous one to remove its file. */
  #ended: Promise<void>;
  #active = false;
  #streamed = false;
  /** A start or promotion is under way that must not lose the archive. */
  #needed = false;
  #startFailed = false;
  #hungMs = HUNG_MS;
  #waiting: { readonly mark: string | null; readonly since: number; readonly at: number } | null =
    null;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#files = restoreFiles(parts.places.stateDir);
    this.#ended = this.#afterPromotion().then(() => this.#resume());
  }

  streams(): void {
    this.#streamed = true;
    this.#hungMs = HUNG_MS;
    this.#waiting = null;
  }

  /**
   * Interrupts a command that hangs, so that the standby tries its upstream. The limit doubles until the standby
   * streams, because the archive may be merely slow, and needed.
   */
  doesNotStream(): void {
    const { clock, configuration, postmaster } = this.#parts;
    if (this.#active || this.#needed || !configuration.recoveryCommands.restore_command) return;
    const at = clock.now();
    this.#waiting ??= { mark: null, since: at, at };
    if (at - this.#waiting.at < HUNG_POLL_MS) return;
    const [command] = this.#commands();
    const mark = command
      ? `${command.pid} ${recoveryProgress(this.#parts, postmaster.current())}`
      : null;
    const since = mark !== null && mark === this.#waiting.mark ? this.#waiting.since : at;
    this.#waiting = { mark, since, at };
    if (at - since < this.#hungMs) return;
    this.#hungMs = Math.min(2 * this.#hungMs, LONGEST_HUNG_MS);
    this.#untilStreaming();
  }

  async starting(as: 'primary' | 'standby', start: () => Promise<void>): Promise<void> {
    this.#needed = as === 'primary' || (await this.#startNeedsArchive());
    if (this.#needed) await this.end();
    else this.whileConnecting();
    this.#startFailed = true;
    try {
      await start();
      this.#startFailed = false;
    } finally {
      this.#needed = false;
    }
  }

  /** A clone or a rewound server may find its first checkpoint only in the archive. */
  async #startNeedsArchive(): Promise<boolean> {
    const { dataDir, wal } = this.#parts.places;
    const label = await readIfThere(join(dataDir, 'backup_label'));
    if (label === null) return false;
    const first = /^START WAL LOCATION: .*\(file ([0-9A-F]{24})\)/m.exec(label)?.[1];
    return this.#startFailed || first === undefined || !(await exists(join(wal, first)));
  }

  /**
   * Bypasses the archive when the upstream is back, as after a restart. This happens only once until the standby
   * streams, because it may be refused and need the archive.
   */
  upstreamAnswers(): void {
    if (!this.#streamed || this.#active) return;
    this.#streamed = false;
    this.whileConnecting();
  }

  /** In a switchover or takeover, the standbys have every acknowledged commit without the archive. */
  beforeStreamEnds(): void {
    if (!this.#active && !this.#needed) this.whileConnecting();
  }

  /** For a standby that is about to connect. Ends by itself, soon if the standby cannot stream. */
  whileConnecting(): void {
    const { settings, recoveryCommands } = this.#parts.configuration;
    if (settings.skippableRestore && recoveryCommands.restore_command) this.#untilStreaming();
    else void this.end();
  }

  #untilStreaming(): void {
    this.#begin(async (signal) => {
      await this.#skip(signal);
      await this.#untilSettled(signal);
    });
  }

  async promoting(needs: PromotionNeeds, promote: () => Promise<number>): Promise<number> {
    this.#needed = true;
    try {
      await this.#beforePromotion(needs);
      return await promote();
    } finally {
      this.#needed = false;
      this.#ended = this.end().then(() => this.#afterPromotion());
    }
  }

  async #beforePromotion({ archiveWaitMs, stallMs, histories }: PromotionNeeds): Promise<void> {
    const { clock, configuration, places } = this.#parts;
    const conf = (await readIfThere(places.conf)) ?? '';
    const ofStandbyCluster = followedBy(conf)?.remote !== undefined;
    if (!ofStandbyCluster && !configuration.recoveryCommands.restore_command) return;
    const drainMs = ofStandbyCluster ? stallMs : archiveWaitMs;
    if (drainMs !== 0 || histories.size > 0) await this.end();
    for (const [timeline, text] of histories) {
      await mkdir(this.#files.histories, { recursive: true });
      await writeFile(join(this.#files.histories, historyName(timeline)), text);
    }
    if (drainMs === undefined) return;
    if (drainMs > 0) await this.#raise(this.#files.retry);
    this.#begin(async (signal) => {
      if (drainMs > 0) await this.#untilDrained(drainMs, ofStandbyCluster, signal);
      else await this.#raise(this.#files.local);
      await this.#untilSlow(signal);
      await this.#skip(signal);
      while (!signal.aborted) await clock.wait(STREAMING_MS, signal);
    });
  }

  async #afterPromotion(): Promise<void> {
    await rm(this.#files.histories, { force: true, recursive: true }).catch(() => undefined);
  }

  /** Resolves when the archive is in use again. Never rejects. */
  end(): Promise<void> {
    this.#current.abort();
    return this.#ended;
  }

  #begin(work: (signal: AbortSignal) => Promise<void>): void {
    const { log } = this.#parts;
    const previous = this.end();
    this.#current = new AbortController();
    const { signal } = this.#current;
    const run = async (): Promise<void> => {
      await previous;
      this.#active = true;
      await work(signal).catch((error: unknown) =>
        log('warning', `could not bypass restore_command: ${messageOf(error)}`),
      );
      await this.#resume();
      this.#active = false;
    };
    this.#ended = run();
  }

  async #resume(): Promise<void> {
    for (const link of [this.#files.retry, this.#files.local, this.#files.skip])
      await rm(link, { force: true }).catch(() => undefined);
  }

  /** The link dangles if this daemon dies, so PostgreSQL is never left without its archive. */
  async #raise(link: string): Promise<void> {
    await symlink(`/proc/${process.pid}`, link);
  }

  async #skip(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    await this.#raise(this.#files.skip);
    if (this.#abortCommand())
      this.#parts.log('info', 'not waiting for restore_command: the archive is not needed now');
    // A command may have passed the test for the file, and forked only now.
    do await this.#parts.clock.wait(SLOW_MS, signal);
    while (!signal.aborted && this.#abortCommand());
  }

  /** Kills what the wrapper has started, never the wrapper itself. Returns whether there was anything. */
  #abortCommand(): boolean {
    const commands = this.#commands();
    for (const command of commands) signalProcess(command, 'SIGKILL');
    return commands.length > 0;
  }

  #commands(): readonly ProcessEntry[] {
    const children = Children.of(this.#parts, this.#parts.postmaster.current());
    const [startup] = children?.ofKind('startup') ?? [];
    if (children === null || startup === undefined) return [];
    const wrappers = children
      .below([startup])
      .filter(({ pid, parent }) => parent === startup.pid && isWrapper(processTitle(pid)));
    return children.below(wrappers);
  }

  async #untilSettled(signal: AbortSignal): Promise<void> {
    const { clock, session, postmaster } = this.#parts;
    let segment = '';
    const begunAt = clock.now();
    const idle = new ProgressWatch(clock, { stallMs: IDLE_MS });
    while (!signal.aborted && idle.expired() === null) {
      const [row] = await session.query(STANDBY, QUERY_MS).catch(() => []);
      const streams = row?.receiver === 'streaming';
      if (row?.recovery === 'f' || (streams && clock.now() - begunAt >= STREAMING_MS)) return;
      // A rewound server refuses queries until it is consistent, but its process title shows how far it is.
      const reached = row ? '' : recoverySegment(this.#parts, postmaster.current());
      if (reached > segment) {
        segment = reached;
        idle.note(segment);
      }
      idle.note(streams ? `streaming ${clock.now()}` : (row?.replayed ?? null));
      await clock.wait(streams ? IDLE_MS / 3 : POLL_MS, signal);
    }
  }

  async #untilSlow(signal: AbortSignal): Promise<void> {
    const { clock, instance, postmaster } = this.#parts;
    const begunAt = clock.now();
    let before: number | undefined;
    while (!signal.aborted) {
      const running = postmaster.current();
      const command = running === null ? undefined : instance.recoveryCommand(running)?.pid;
      if (command !== undefined && command === before) return;
      before = command;
      // With much to replay, many lookups that are each shorter than a poll would add up.
      if (command !== undefined && clock.now() - begunAt >= PROMOTION_MS) return;
      await clock.wait(clock.now() - begunAt < PROMOTION_MS ? SLOW_MS : POLL_MS, signal);
    }
  }

  /**
   * Waits while the archive delivers WAL.
   * @param whole also after a missing segment, which the archive may have on another timeline
   */
  async #untilDrained(stallMs: number, whole: boolean, signal: AbortSignal): Promise<void> {
    const { clock, log, postmaster } = this.#parts;
    const watch = new ProgressWatch(clock, { stallMs });
    const errorsMs = whole ? stallMs : Math.min(stallMs, ERRORS_MS);
    let workedAt = clock.now();
    while (!signal.aborted) {
      const last = await this.#lastFetch();
      if (last === 'missing' && !whole) return;
      if (last !== 'error') workedAt = clock.now();
      watch.note(recoveryProgress(this.#parts, postmaster.current()));
      const stalled = watch.expired();
      if (stalled !== null || clock.now() - workedAt >= errorsMs) {
        const why = stalled === null ? 'restore_command keeps failing' : `recovery ${stalled}`;
        return log('warning', `promoting without the rest of the archive: ${why}`);
      }
      await clock.wait(POLL_MS, signal);
    }
  }

  /** The result of the last attempt to restore a segment. Null: it succeeded, or is outdated. */
  async #lastFetch(): Promise<'missing' | 'error' | null> {
    const { status } = this.#files;
    if (!(await exists(status))) return null;
    const [text, { mtimeMs }] = await Promise.all([readFile(status, 'utf8'), stat(status)]);
    if (Number(text) > LAST_MISS_STATUS) return 'error';
    const ageMs = this.#parts.clock.wall().getTime() - mtimeMs;
    return Number(text) > 0 && Math.abs(ageMs) < RECENT_MISS_MS ? 'missing' : null;
  }
}
