/** Promotion to a timeline that nobody else takes (S6), as fast as PostgreSQL can (F5). */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { signalProcess } from '../../base/proc.ts';
import { type ProgressMark, ProgressWatch } from '../../base/progress.ts';
import { parseLsn } from '../../core/model/lsn.ts';
import { leaveArchive } from '../archive/hung-restore.ts';
import { CHANGE_MS } from '../conf/queue.ts';
import { type Parts, toolFor } from '../parts.ts';
import {
  type Postgres,
  PostgresError,
  type ProcessId,
  type PromotionOptions,
} from '../postgres.ts';
import { namingFullDisk } from '../probe/full-disk.ts';
import { endConflicts } from '../replication/conflicts.ts';
import { skipLostWal } from '../replication/logical-promotion.ts';
import { sqlState } from '../sql/session.ts';
import { historyName, writeStubs } from '../wal/history.ts';
import { recoveryProgress } from './children.ts';
import { explainExit, type LogSizes, noteLogs } from './early-exit.ts';

/** From look to look, ms: while it is usual that it ends, and where there is much to replay. */
const LOOK_MS = 5;
const PATIENT_LOOK_MS = 50;
/** Longer than a promotion takes that has nothing to replay, ms. */
const USUAL_MS = 1000;
/**
 * A promotion that is asked for just when the walreceiver ends is heard after wal_retrieve_retry_interval, 5 s by
 * default; one that is asked for again, at once (measured: 0.33 s against 0.05 s with 0.3 s). First after so long, then
 * after twice as long each time, ms.
 */
const AGAIN_MS = 20;
/** No later, ms: the lease was proven for longer than that when it was first asked for (promotionMarginMs, rule S1). */
const AGAIN_UNTIL_MS = 700;
/** For one question, ms. */
const ASK_MS = 2000;
/** Replay that has stood still for so long during a promotion may be held up by queries, ms. */
const CONFLICT_MS = 1000;

/** Paused replay is resumed: a promotion out of it takes a second more. */
const PREPARE = `SELECT pg_is_in_recovery() AS recovery,
  CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn()::text END AS replayed,
  CASE WHEN pg_is_in_recovery() AND pg_is_wal_replay_paused()
    THEN pg_wal_replay_resume()::text END AS resumed`;

const TIMELINE = `SELECT pg_last_wal_replay_lsn()::text AS replayed,
  CASE WHEN pg_is_in_recovery() THEN NULL
    ELSE substr(pg_walfile_name(pg_current_wal_lsn()), 1, 8) END AS timeline`;

/**
 * Null where `claim` is no longer the next timeline: a daemon that stood still hears last that its standby was led on to
 * another one (simulator, z4-0-376). Asked again also where it was promoted meanwhile.
 */
function promotion(claim: number | null, again = false): string {
  const conditions = [
    ...(again ? ['pg_is_in_recovery()'] : []),
    ...(claim === null
      ? []
      : [`(pg_stat_file('pg_wal/${historyName(claim)}', true)).size IS NULL`]),
  ];
  const when = ['true', ...conditions].join(' AND ');
  return `SELECT CASE WHEN ${when} THEN pg_promote(false) END AS signalled`;
}

/** Timeline of the standby that has replayed so far (bytes, null: not known); null when it is not known. */
type TimelineNow = (replayed: number | null) => Promise<number | null>;

/** The server that was told to promote, and when that was permitted. */
interface Asked {
  readonly server: ProcessId;
  readonly at: number;
  readonly claim: number | null;
}

/**
 * @param timeoutMs for which replay may stand still: what was received is replayed first, however much
 * @param permission the last word before PostgreSQL is told to
 * @param onWritable called once it takes writes
 * @returns the timeline that it is on afterwards
 * @throws PostgresError it refuses, or is not writable in time
 */
export async function promoteServer(
  parts: Parts,
  timelineNow: TimelineNow,
  claim: number | null,
  timeoutMs: number,
  permission: Parameters<Postgres['promote']>[2],
  onWritable: (timeline: number) => void = () => undefined,
  { onProgress = () => undefined }: PromotionOptions = {},
): Promise<number> {
  const { session, postmaster } = parts;
  // Asked for only when it fails: nothing waits for it.
  const logs = noteLogs(parts.places).catch(() => new Map<string, number>());
  const promote = async (): Promise<number> => {
    const [before] = await session.query(PREPARE, Math.min(ASK_MS, timeoutMs));
    let told: Asked | null = null;
    if (before?.recovery === 't') {
      const replayed = before.replayed ? parseLsn(before.replayed) : null;
      if (claim !== null) await reserve(parts, claim, replayed, await timelineNow(replayed));
      // Restarted by somebody since this was decided, it is another one: that is who is asked.
      await postmaster.look();
      const asked = postmaster.current();
      // Whom nobody can name, nobody could end.
      if (asked === null) throw new PostgresError('cannot promote: no postmaster was found');
      await permission(asked);
      told = { server: asked, at: parts.clock.now(), claim };
      if (postmaster.current()?.startTicks !== asked.startTicks)
        throw new PostgresError('PostgreSQL exited or was restarted before it could be promoted');
      const [answer] = await session.query(promotion(claim), ASK_MS);
      if (answer?.signalled === null)
        throw new PostgresError(
          `cannot promote: another member has already used timeline ${claim}`,
        );
      if (answer?.signalled !== 't') throw new PostgresError('PostgreSQL refused to be promoted');
    }
    const stalled = stallWatch(parts, timeoutMs, onProgress);
    const writable = untilWritable(parts, timeoutMs, stalled, logs, told).then(async (timeline) => {
      if (parts.configuration.settings.copiedSlots) await skipLostWal(parts);
      onWritable(timeline);
      forgetRequest(parts);
      return timeline;
    });
    const [timeline] = await Promise.all([writable, writeConfiguration(parts)]);
    if (claim !== null && told !== null && timeline !== claim) {
      parts.log('warning', `promoted to timeline ${timeline}, but timeline ${claim} was reserved`);
    }
    return timeline;
  };
  return await namingFullDisk(parts, promote);
}

/**
 * Nothing in it matters to a primary, and it is read by nobody before the next reload; it must not say
 * that this is a standby. Written while PostgreSQL has its own work to do. On a disk that hangs it is written
 * in its turn: the node leads meanwhile, and names and slots are set as soon as that is possible.
 */
async function writeConfiguration({ configuration, clock, postmaster, log }: Parts): Promise<void> {
  configuration.required = null;
  let late = false;
  // PostgreSQL runs, and clients wait: nobody looks through the settings now.
  const written = configuration.write({ role: 'primary' }, { look: false }).then(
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
  claim: number,
  replayed: number | null,
  timeline: number | null,
): Promise<void> {
  if (timeline === null || replayed === null) {
    throw new PostgresError(
      `cannot reserve timeline ${claim}: this standby's timeline or replay LSN is unknown`,
    );
  }
  const written = await writeStubs(places, timeline, replayed, claim);
  if (written.length > 0)
    log(
      'info',
      `wrote timeline history files for the promotion: ${written.map(historyName).join(', ')}`,
    );
}

async function untilWritable(
  parts: Parts,
  timeoutMs: number,
  stalled: StallWatch,
  logs: Promise<LogSizes>,
  told: Asked | null,
): Promise<number> {
  const { session, clock, postmaster } = parts;
  let replayed: string | null = null;
  const begunAt = clock.now();
  let helpAt = begunAt + CONFLICT_MS;
  let againMs = AGAIN_MS;
  for (;;) {
    try {
      const [row] = await session.query(TIMELINE, ASK_MS);
      if (row?.timeline) return Number.parseInt(row.timeline, 16);
      if (told !== null && mayAskAgain(parts, told, againMs)) {
        againMs *= 2;
        await session.query(promotion(told.claim, true), ASK_MS);
      }
      if (row?.replayed && row.replayed !== replayed) {
        replayed = row.replayed;
        helpAt = clock.now() + CONFLICT_MS;
      } else if (clock.now() >= helpAt) {
        helpAt = clock.now() + CONFLICT_MS;
        await endConflicts(parts, 'during promotion');
      }
    } catch (error) {
      // The end of recovery may fall between two functions of one query, or end the session.
      if (
        sqlState(error) === null &&
        !(error instanceof TimeoutError) &&
        postmaster.current() === null
      ) {
        const said = await explainExit(parts, await toolFor(parts, 'postgres'), await logs);
        throw new PostgresError(`PostgreSQL exited during promotion${said}`);
      }
    }
    if (stalled(replayed)) {
      const where = replayed === null ? '' : `; replay is stalled at ${replayed}`;
      const why = await leaveArchive(parts);
      throw new PostgresError(
        `promotion made no progress for ${Math.round(timeoutMs)} ms${where}${why}`,
      );
    }
    await clock.wait(clock.now() - begunAt < USUAL_MS ? LOOK_MS : PATIENT_LOOK_MS);
  }
}

type StallWatch = (replayed: string | null) => boolean;

/** The replay LSN also stands still during one large record, a slow restore, and the syncs at the end of recovery. */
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

/** One that somebody has restarted meanwhile is another server: nobody has permitted that it is promoted (rule S1). */
function mayAskAgain(
  { clock, postmaster }: Parts,
  { server, at }: Asked,
  afterMs: number,
): boolean {
  const passed = clock.now() - at;
  if (passed < afterMs || passed >= AGAIN_UNTIL_MS) return false;
  const running = postmaster.current();
  return running?.pid === server.pid && running.startTicks === server.startTicks;
}

/**
 * Asked again while it was about to be done, PostgreSQL leaves the request lying until its next start. Should a backend
 * crash before that, and standby.signal be there by then (S8), the same postmaster would promote that standby.
 */
function forgetRequest({ places }: Parts): void {
  rm(join(places.dataDir, 'promote'), { force: true }).catch(() => undefined);
}
