/** Promotes to a timeline that no other member uses (S6), as fast as PostgreSQL allows (F5). */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type ProcessIdentity, signalProcess } from '../../base/proc.ts';
import { type ProgressMark, ProgressWatch } from '../../base/progress.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { killIfRestoreHangs } from '../archive/hung-restore.ts';
import { CHANGE_MS } from '../conf/queue.ts';
import { type Parts, toolFor } from '../parts.ts';
import { type Postgres, PostgresError, type PromotionOptions } from '../postgres.ts';
import { namingFullDisk } from '../probe/full-disk.ts';
import { terminateConflicts } from '../replication/conflicts.ts';
import { skipLostWal } from '../replication/logical-promotion.ts';
import { stopBlockedSync } from '../replication/slot-sync.ts';
import { sqlState } from '../sql/session.ts';
import { historyName, writeStubs } from '../wal/history.ts';
import { keepSegmentsOpen } from '../wal/open-segments.ts';
import { recoveryProgress } from './children.ts';
import { explainExit, type LogSizes, noteLogs } from './early-exit.ts';

/** Polling intervals, ms: during the first `USUAL_MS`, and afterwards. */
const POLL_MS = 5;
const SLOW_POLL_MS = 50;
/** A promotion with nothing to replay takes less than this, ms. */
const USUAL_MS = 1000;
/**
 * Delay before the promotion request is repeated, ms; it doubles each time. PostgreSQL notices a request that arrives
 * just as the walreceiver exits only after wal_retrieve_retry_interval, 5 s by default, but a repeated one at once
 * (measured with an interval of 0.3 s: 0.33 s against 0.05 s).
 */
const REPEAT_MS = 20;
/** No request is repeated after this time, ms. The lease was proven to last longer (promotionMarginMs, rule S1). */
const REPEAT_UNTIL_MS = 700;
/** Timeout for one query, ms. */
const QUERY_MS = 2000;
/**
 * After this time, a query that blocks replay is terminated at once, ms. A new delay for each conflict would add up:
 * PostgreSQL doubles its sleep while it waits, and by its end the client is back and blocks the next record.
 */
const CONFLICT_MS = 1000;

/** Resumes paused replay, because promoting a paused standby takes a second longer. */
const PREPARE = `SELECT pg_is_in_recovery() AS recovery,
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()::text END AS replayed,
  CASE WHEN pg_is_in_recovery() AND pg_is_wal_replay_paused()
    THEN pg_wal_replay_resume()::text END AS resumed`;

const TIMELINE = `SELECT pg_last_wal_replay_lsn()::text AS replayed,
  CASE WHEN pg_is_in_recovery() THEN NULL
    ELSE substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END AS timeline`;

/**
 * The query returns null if the reserved timeline already exists: while the daemon was frozen, its standby may have
 * followed another member onto it. A repeated request also returns null once the server has left recovery.
 */
function promotion(reserved: number | null, again = false): string {
  const conditions = [
    ...(again ? ['pg_is_in_recovery()'] : []),
    ...(reserved === null
      ? []
      : [`(pg_stat_file('pg_wal/${historyName(reserved)}', true)).size IS NULL`]),
  ];
  const when = ['true', ...conditions].join(' AND ');
  return `SELECT CASE WHEN ${when} THEN pg_promote(false) END AS signalled`;
}

/** Returns the standby's timeline at the given replay LSN. Null means unknown for both. */
type TimelineNow = (replayed: number | null) => Promise<number | null>;

/** The server that was asked to promote, and when that was permitted. */
interface PromotionRequest {
  readonly server: ProcessIdentity;
  readonly at: number;
  readonly reserved: number | null;
}

/**
 * @param timeoutMs the longest time without replay progress; all received WAL is replayed first
 * @param permission the final check before pg_promote()
 * @param onWritable called once the server accepts writes
 * @returns the new timeline
 * @throws PostgresError the server refuses, or is not writable in time
 */
export async function promoteServer(
  parts: Parts,
  timelineNow: TimelineNow,
  reserved: number | null,
  timeoutMs: number,
  permission: Parameters<Postgres['promote']>[2],
  onWritable: (timeline: number) => void = () => undefined,
  { queryMs = QUERY_MS, onProgress = () => undefined }: PromotionOptions = {},
): Promise<number> {
  const { session, postmaster } = parts;
  // Only a failure needs the result, so it is not awaited here.
  const logs = noteLogs(parts.places).catch(() => new Map<string, number>());
  const promote = async (): Promise<number> => {
    const [before] = await session.query(PREPARE, Math.min(queryMs, timeoutMs));
    let requested: PromotionRequest | null = null;
    if (before?.recovery === 't') {
      const replayed = before.replayed ? parseLsn(before.replayed) : null;
      if (reserved !== null) await reserve(parts, reserved, replayed, await timelineNow(replayed));
      // The server may have been restarted since the decision. The permission must name the current postmaster.
      await postmaster.find();
      const asked = postmaster.current();
      // An unidentified postmaster could not be fenced later.
      if (asked === null) throw new PostgresError('cannot promote: no postmaster was found');
      await permission(asked);
      requested = { server: asked, at: parts.clock.now(), reserved };
      if (postmaster.current()?.startTicks !== asked.startTicks)
        throw new PostgresError('PostgreSQL exited or was restarted before it could be promoted');
      const [answer] = await session.query(promotion(reserved), queryMs);
      if (answer?.signalled === null)
        throw new PostgresError(
          `cannot promote: another member has already used timeline ${reserved}`,
        );
      if (answer?.signalled !== 't') throw new PostgresError('PostgreSQL refused to be promoted');
      await stopBlockedSync(parts);
    }
    const stalled = stallWatch(parts, timeoutMs, onProgress);
    const writable = untilWritable(parts, { timeoutMs, queryMs }, stalled, logs, requested).then(
      async (timeline) => {
        if (parts.configuration.settings.copiedSlots) await skipLostWal(parts);
        onWritable(timeline);
        forgetRequest(parts);
        return timeline;
      },
    );
    const [timeline] = await Promise.all([writable, writeConfiguration(parts)]);
    if (reserved !== null && requested !== null && timeline !== reserved) {
      parts.log(
        'warning',
        `promoted to timeline ${timeline}, but timeline ${reserved} was reserved`,
      );
    }
    return timeline;
  };
  const promoted = namingFullDisk(parts, promote);
  void keepSegmentsOpen(parts, promoted);
  return await promoted;
}

/**
 * Removes the standby settings from the configuration while PostgreSQL promotes. A primary ignores them, so the write
 * is not urgent. If the disk hangs, the write stays queued and the node leads meanwhile, so that it can set synchronous
 * standbys and slots as early as possible.
 */
async function writeConfiguration({ configuration, clock, postmaster, log }: Parts): Promise<void> {
  configuration.required = null;
  let late = false;
  // The settings are not validated now, because PostgreSQL is running and clients are waiting.
  const written = configuration.write({ role: 'primary' }, { validateNow: false }).then(
    () => {
      const running = late ? postmaster.current() : null;
      if (running !== null) signalProcess(running, 'SIGHUP');
    },
    (error: unknown) =>
      log('warning', `could not write the primary's configuration: ${messageOf(error)}`),
  );
  try {
    await within(clock, CHANGE_MS, "writing the primary's configuration", written);
  } catch (error) {
    late = true;
    log('warning', `${messageOf(error)}; the write continues in the background`);
  }
}

async function reserve(
  { places, log }: Parts,
  reserved: number,
  replayed: number | null,
  timeline: number | null,
): Promise<void> {
  if (timeline === null || replayed === null) {
    throw new PostgresError(
      `cannot reserve timeline ${reserved}: this standby's timeline or replay LSN is unknown`,
    );
  }
  const written = await writeStubs(places, timeline, replayed, reserved);
  if (written.length > 0)
    log(
      'info',
      `wrote timeline history files for the promotion: ${written.map(historyName).join(', ')}`,
    );
}

async function untilWritable(
  parts: Parts,
  { timeoutMs, queryMs }: Readonly<Record<'timeoutMs' | 'queryMs', number>>,
  stalled: StallWatch,
  logs: Promise<LogSizes>,
  requested: PromotionRequest | null,
): Promise<number> {
  const { session, clock, postmaster } = parts;
  let replayed: string | null = null;
  const begunAt = clock.now();
  let againMs = REPEAT_MS;
  for (;;) {
    try {
      const [row] = await session.query(TIMELINE, queryMs);
      if (row?.timeline) return Number.parseInt(row.timeline, 16);
      if (requested !== null && mayAskAgain(parts, requested, againMs)) {
        againMs *= 2;
        await session.query(promotion(requested.reserved, true), QUERY_MS);
      }
      replayed = row?.replayed ?? replayed;
      if (clock.now() - begunAt >= CONFLICT_MS) {
        await terminateConflicts(parts, 'during promotion');
        await stopBlockedSync(parts);
      }
    } catch (error) {
      // The end of recovery may fall between two functions of one query, or end the session.
      if (
        sqlState(error) === null &&
        !(error instanceof TimeoutError) &&
        postmaster.current() === null
      ) {
        const output = await explainExit(parts, await toolFor(parts, 'postgres'), await logs);
        throw new PostgresError(`PostgreSQL exited during promotion${output}`);
      }
    }
    if (stalled(replayed)) {
      const where = replayed === null ? '' : `; replay is stalled at ${replayed}`;
      const why = await killIfRestoreHangs(parts);
      throw new PostgresError(
        `promotion made no progress for ${Math.round(timeoutMs)} ms${where}${why}`,
      );
    }
    await clock.wait(clock.now() - begunAt < USUAL_MS ? POLL_MS : SLOW_POLL_MS);
  }
}

type StallWatch = (replayed: string | null) => boolean;

/** The replay LSN alone is not enough: it stays put during a large record, a slow restore, and the final syncs. */
function stallWatch(parts: Parts, stallMs: number, onProgress: () => void): StallWatch {
  const { clock, instance, postmaster } = parts;
  const watch = new ProgressWatch(clock, { stallMs });
  let measureAt = clock.now() + USUAL_MS;
  let recovery: ProgressMark = null;
  return (replayed) => {
    if (clock.now() >= measureAt) {
      measureAt = clock.now() + USUAL_MS;
      const running = postmaster.current();
      recovery = recoveryProgress(parts, running);
      // The next candidate would wait for the same archive, so this is no reason to release the leader key (rule S11).
      if (running !== null && instance.recoveryCommand(running) !== null) onProgress();
    }
    if (watch.note(`${replayed} ${recovery}`)) onProgress();
    return watch.expired() !== null;
  };
}

/** A server that was restarted meanwhile has no permission to be promoted (rule S1). */
function mayAskAgain(
  { clock, postmaster }: Parts,
  { server, at }: PromotionRequest,
  afterMs: number,
): boolean {
  const passed = clock.now() - at;
  if (passed < afterMs || passed >= REPEAT_UNTIL_MS) return false;
  const running = postmaster.current();
  return running?.pid === server.pid && running.startTicks === server.startTicks;
}

/**
 * A repeated request that arrives late leaves the `promote` file behind until the next start. If a backend crashed
 * after standby.signal was written again (S8), the same postmaster would promote that standby.
 */
function forgetRequest({ places }: Parts): void {
  rm(join(places.dataDir, 'promote'), { force: true }).catch(() => undefined);
}
