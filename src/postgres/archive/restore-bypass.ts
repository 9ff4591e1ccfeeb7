/**
 * Keeps a slow or hanging archive from delaying a promotion, or a standby that can stream. PostgreSQL asks the archive
 * first for every segment and history file, even for those in pg_wal, and waits for each answer.
 */
import { readFile, rm, stat, symlink } from 'node:fs/promises';
import { messageOf } from '../../base/errors.ts';
import { exists } from '../../base/files.ts';
import { processTitle, signalProcess } from '../../base/proc.ts';
import { ProgressWatch } from '../../base/progress.ts';
import type { Parts } from '../parts.ts';
import { Children, recoveryProgress } from '../process/children.ts';
import { isWrapper, type RestoreFiles, restoreFiles } from './restore-wrapper.ts';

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

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#files = restoreFiles(parts.places.stateDir);
    this.#ended = this.#resume();
  }

  streams(): void {
    this.#streamed = true;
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

  /** For a standby that is about to connect. Ends by itself, soon if the standby cannot stream. */
  whileConnecting(): void {
    this.#begin(async (signal) => {
      await this.#skip(signal);
      await this.#untilSettled(signal);
    });
  }

  /**
   * Lasts until {@link end}.
   * @param drainMs 0: this standby has every acknowledged commit. Otherwise the archive may have more, and is used until
   * it lacks a segment or delivers nothing for so long.
   */
  whilePromoting(drainMs: number): void {
    this.#begin(async (signal) => {
      if (drainMs > 0) await this.#untilDrained(drainMs, signal);
      await this.#untilSlow(signal);
      await this.#skip(signal);
      while (!signal.aborted) await this.#parts.clock.wait(STREAMING_MS, signal);
    });
  }

  /** Resolves when the archive is in use again. Never rejects. */
  end(): Promise<void> {
    this.#current.abort();
    return this.#ended;
  }

  #begin(work: (signal: AbortSignal) => Promise<void>): void {
    const { configuration, log } = this.#parts;
    const previous = this.end();
    if (configuration.skippableRestoreCommand === null) return;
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
    await rm(this.#files.skip, { force: true }).catch(() => undefined);
  }

  async #skip(signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    // The link dangles if this daemon dies, so PostgreSQL is never left without its archive.
    await symlink(`/proc/${process.pid}`, this.#files.skip);
    if (this.#abortCommand())
      this.#parts.log('info', 'not waiting for restore_command: the archive is not needed now');
    // A command may have passed the test for the file, and forked only now.
    do await this.#parts.clock.wait(SLOW_MS, signal);
    while (!signal.aborted && this.#abortCommand());
  }

  /** Kills what the wrapper has started, never the wrapper itself. Returns whether there was anything. */
  #abortCommand(): boolean {
    const children = Children.of(this.#parts, this.#parts.postmaster.current());
    const [startup] = children?.ofKind('startup') ?? [];
    if (children === null || startup === undefined) return false;
    const wrappers = children
      .below([startup])
      .filter(({ pid, parent }) => parent === startup.pid && isWrapper(processTitle(pid)));
    const commands = children.below(wrappers);
    for (const command of commands) signalProcess(command, 'SIGKILL');
    return commands.length > 0;
  }

  async #untilSettled(signal: AbortSignal): Promise<void> {
    const { clock, session } = this.#parts;
    const begunAt = clock.now();
    const idle = new ProgressWatch(clock, { stallMs: IDLE_MS });
    while (!signal.aborted && idle.expired() === null) {
      const [row] = await session.query(STANDBY, QUERY_MS).catch(() => []);
      const streams = row?.receiver === 'streaming';
      if (row?.recovery === 'f' || (streams && clock.now() - begunAt >= STREAMING_MS)) return;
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

  async #untilDrained(stallMs: number, signal: AbortSignal): Promise<void> {
    const { clock, log, postmaster } = this.#parts;
    const watch = new ProgressWatch(clock, { stallMs });
    while (!signal.aborted && !(await this.#missedRecently())) {
      watch.note(recoveryProgress(this.#parts, postmaster.current()));
      const stalled = watch.expired();
      if (stalled !== null)
        return log('warning', `promoting without the rest of the archive: recovery ${stalled}`);
      await clock.wait(POLL_MS, signal);
    }
  }

  async #missedRecently(): Promise<boolean> {
    const { status } = this.#files;
    if (!(await exists(status))) return false;
    const [text, { mtimeMs }] = await Promise.all([readFile(status, 'utf8'), stat(status)]);
    const ageMs = this.#parts.clock.wall().getTime() - mtimeMs;
    return Number(text) > 0 && Math.abs(ageMs) < RECENT_MISS_MS;
  }
}
