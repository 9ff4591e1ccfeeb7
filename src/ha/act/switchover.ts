/**
 * Runs the old primary's side of a switchover: checkpoint, fast shutdown, wait until a candidate has
 * flushed the shutdown checkpoint, release the leader key.
 */
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { DEFAULT_STALL_MS, ProgressWatch } from '../../base/progress.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { Upstream, WalPoint } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import type { Postgres, Progress } from '../../postgres/postgres.ts';
import { NotBegun, PostgresError } from '../../postgres/postgres.ts';
import type { StatusContent } from '../../store/codec/codecs.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';
import { reportStage } from './jobs.ts';

/** Between two questions to the candidates; PostgreSQL has no event for a standby's flush. */
const ASK_EVERY_MS = 10;
const ASK_TIMEOUT_MS = 1000;
/** Connections to the candidates are kept between two questions, ms. */
const KEEP_MS = 5000;
/** How long WAL that was sent may still be on its way, ms. */
const AFTER_STOP_MS = 1500;
/** How much longer than for the first one that holds the end clients wait for one of a higher priority, ms. */
const PREFERENCE_MS = 250;

export interface SwitchoverOptions {
  readonly clock: Clock;
  readonly postgres: Postgres;
  readonly lease: LeaseKeeper;
  readonly name: string;
  /** Asked directly, on their servers: what a standby has flushed is known there first. */
  readonly candidates: readonly Upstream[];
  /**
   * Where there were none: who has come by the time of the shutdown checkpoint, which may take a minute.
   * @throws PostgresError some have, and cannot be asked; or the store does not tell
   */
  readonly latecomers: () => Promise<readonly Upstream[]>;
  /** A candidate's `failover_priority`. */
  readonly priorityOf: (name: string) => number;
  readonly named: string | null;
  /** Somebody wants it, and nobody needs it now: rather not at all than with a long outage. */
  readonly canWait: boolean;
  /** How long to wait for a candidate that receives nothing, ms. */
  readonly patienceMs: number;
  /** Longest time without progress of the checkpoint, ms. */
  readonly stallMs?: number;
  /** The operator's limit for the checkpoint, ms. */
  readonly checkpointLimitMs?: number | undefined;
  /** Longest time without progress of the stop, ms. */
  readonly stopTimeoutMs: number;
  /** The operator's limit for the whole stop, ms. */
  readonly stopLimitMs?: number | undefined;
  /** PostgreSQL is shut down and the leader key is released. */
  readonly onReleased?: () => void;
  /** Asked after the checkpoint. False: the archiver only finishes its current file, before the stop. */
  readonly keepsArchiver?: () => Promise<boolean>;
  /** Why the operator no longer wants the switchover; null: it goes on. */
  readonly whyCancelled?: () => string | null;
  /** Whether clients wait for this node to run again, so many ms after the release. Then the archiver is not awaited. */
  readonly isNeeded?: (afterMs: number) => boolean;
  /** The operator's script, while PostgreSQL still serves. Never rejects. */
  readonly beforeStop: () => Promise<void>;
  /** Makes the connection poolers hold their clients. Never rejects. */
  readonly pausePoolers?: ((cancelled: AbortSignal) => Promise<void>) | undefined;
  /** A candidate of another cluster is none. */
  readonly systemIdentifier: string;
  /** As last published: a Patroni that takes over drops at once whatever member's slot is not named there. */
  readonly kept: Omit<StatusContent, 'optime'>;
  readonly log: Log;
}

/**
 * Returns a sentence about what was done. The server is stopped with its standby signal written.
 * @throws PostgresError nobody caught up in time and the lease was kept; or nothing was stopped, as that would have
 * taken too long
 */
export async function switchOver(options: SwitchoverOptions, progress: Progress): Promise<string> {
  const asking = new AbortController();
  try {
    reportStage(progress, 'before-stop');
    const { stopArchiver } = await prepare(options, asking.signal);
    return await stopAndRelease(options, stopArchiver, progress, () => asking.abort());
  } finally {
    asking.abort();
  }
}

/** Everything that can be done while clients are served. @throws NotBegun */
async function prepare(
  options: SwitchoverOptions,
  asking: AbortSignal,
): Promise<{ readonly stopArchiver: boolean }> {
  const { postgres, canWait, stallMs = DEFAULT_STALL_MS } = options;
  const candidates = options.candidates.map(({ name }) => name);
  // The operator's script may hold clients up, so it comes after what may be refused.
  if (!canWait) await options.beforeStop();
  await Promise.all([connect(options, asking), checkpoint(options)]);
  refuseIfCancelled(options);
  const stopArchiver = (await options.keepsArchiver?.()) === false;
  await postgres.prepareStop?.({ candidates, catchUpMs: canWait ? stallMs : 0, stopArchiver });
  if (canWait) await mustFollow(options);
  refuseIfCancelled(options);
  if (canWait) await options.beforeStop();
  if (options.pausePoolers) await pausePoolers(options);
  return { stopArchiver };
}

/** @throws NotBegun the switchover was cancelled while transactions were finishing */
async function pausePoolers(options: SwitchoverOptions): Promise<void> {
  const over = new AbortController();
  void options.pausePoolers?.(over.signal).then(() => over.abort());
  try {
    while (!over.signal.aborted) {
      await options.clock.wait(ASK_EVERY_MS, over.signal);
      refuseIfCancelled(options);
    }
  } finally {
    over.abort();
  }
}

function refuseIfCancelled({ whyCancelled }: SwitchoverOptions): void {
  const why = whyCancelled?.();
  if (why) throw new NotBegun(`cancelled because ${why}; nothing was stopped`);
}

async function stopAndRelease(
  options: SwitchoverOptions,
  archiverStopped: boolean,
  report: Progress,
  onSettled: () => void,
): Promise<string> {
  const { clock } = options;
  // The stop's signs of progress repeat the last report, which may be of a later stage.
  let last: Parameters<Progress>;
  const progress: Progress = (...next) => {
    last = next;
    report(...next);
  };
  reportStage(progress, 'stopping');
  let releasedAt: number | null = null;
  const onReleased = (outcome: string): string => {
    releasedAt = clock.now();
    reportStage(progress, 'key-released');
    options.onReleased?.();
    return outcome;
  };
  const stopped = new AbortController();
  let end: WalPoint | null = null;
  let released: Promise<string> | null = null;
  let settled = false;
  const stopping = options.postgres.stop('fast', {
    becomeStandby: true,
    timeoutMs: options.stopTimeoutMs,
    limitMs: options.stopLimitMs,
    onProgress: () => report(...last),
    awaitArchiver: () =>
      !archiverStopped &&
      (releasedAt === null ? !settled : !options.isNeeded?.(clock.now() - releasedAt)),
    // A candidate's walsender is what delivers the end: it is left alone until that is settled.
    // Where the end is not known nobody waits for it.
    holdSenders: () => released !== null && !settled,
    heirs: options.candidates.map((candidate) => candidate.name),
    onShutDown: (point) => {
      end = point;
      released = release(options, point, stopped.signal, progress)
        .then(onReleased)
        .finally(() => {
          settled = true;
          onSettled();
        });
      released.catch(() => undefined);
    },
  });
  try {
    await stopping;
  } finally {
    stopped.abort();
    // Left behind, it would give the key away under a server that was started again meanwhile (S1).
    await Promise.allSettled([released]);
  }
  if (released === null || end === null) {
    throw new PostgresError('PostgreSQL exited without a clean shutdown; keeping the lease');
  }
  return released;
}

/**
 * Awaited while it advances. A stop would wait for a stalled checkpoint too, with nobody served.
 * @throws NotBegun it has stalled, and nobody needs the stop now
 */
export async function checkpoint({
  clock,
  postgres,
  log,
  canWait,
  stallMs = DEFAULT_STALL_MS,
  checkpointLimitMs: limitMs,
}: Pick<
  SwitchoverOptions,
  'checkpointLimitMs' | 'stallMs' | 'clock' | 'postgres' | 'log' | 'canWait'
>): Promise<void> {
  const since = clock.now();
  try {
    const done = postgres.checkpoint(stallMs);
    await (limitMs === undefined ? done : within(clock, limitMs, 'CHECKPOINT', done));
  } catch (error) {
    if (canWait && limitMs !== undefined && error instanceof TimeoutError)
      throw new NotBegun(
        'the checkpoint exceeded tenure.stop_timeout; nothing was stopped: retry when the checkpoint has finished',
      );
    // To connect there is less time: a server that takes nobody in does not have its own checkpoint to blame.
    const late = clock.now() - since >= stallMs;
    if (canWait && late && error instanceof Error && error.cause instanceof TimeoutError)
      throw new NotBegun(
        `the checkpoint made no progress for ${stallMs / 1000} s (tenure.stall_timeout); nothing was stopped: retry when the checkpoint has finished`,
      );
    log('warning', `the checkpoint before the shutdown failed: ${String(error)}`);
  }
}

/**
 * Who has not got what is written by now, or cannot be asked, would not hold the end either: that is found out while
 * everybody is served.
 * @throws NotBegun it is so for all of them
 */
async function mustFollow(options: SwitchoverOptions): Promise<void> {
  const { postgres, candidates } = options;
  const { sql } = await postgres.observe({ searchWalEnd: false });
  if (candidates.length === 0 || !sql.known) return;
  const { currentLsn: lsn, timeline } = sql.value;
  if (lsn === null || timeline === null) return;
  const served = new AbortController().signal;
  if ((await firstHolder(options, { lsn, timeline }, served)) !== null) return;
  const reasons = await Promise.all(candidates.map((one) => whyNot(options, one, lsn)));
  throw new NotBegun(`nothing was stopped: ${reasons.join('; ')}`);
}

async function whyNot(
  { postgres }: SwitchoverOptions,
  candidate: Upstream,
  wanted: number,
): Promise<string> {
  const { name } = candidate;
  try {
    const { lsn, timeline } = await postgres.askUpstream(candidate, ASK_TIMEOUT_MS);
    return `${name} has not caught up: it is at ${formatLsn(lsn)} on timeline ${timeline}, and the primary at ${formatLsn(wanted)}`;
  } catch (error) {
    return `could not query ${name}: ${messageOf(error)}`;
  }
}

/** While the server still serves: connecting would take longer than the answers (F3). */
async function connect(
  { clock, postgres, candidates }: SwitchoverOptions,
  asking: AbortSignal,
): Promise<void> {
  const how = { keepMs: KEEP_MS, waitForLogin: true, keepUntil: asking, signal: asking };
  const logins = candidates.map((one) => postgres.askUpstream(one, ASK_TIMEOUT_MS, how));
  // One is needed, however slow. The others get a moment, as one of them may have a higher priority.
  const all = within(clock, ASK_TIMEOUT_MS, 'the candidates', Promise.allSettled(logins));
  await Promise.allSettled([Promise.any(logins), all]);
}

async function release(
  planned: SwitchoverOptions,
  end: WalPoint,
  stopped: AbortSignal,
  progress: Progress,
): Promise<string> {
  // With the key free one of them would lead at once, with the end or without (simulator, test-226863).
  const options =
    planned.candidates.length > 0
      ? planned
      : { ...planned, candidates: await planned.latecomers() };
  const waiting = (): void =>
    progress(`waiting for a candidate to receive WAL up to ${formatLsn(end.lsn)}`);
  waiting();
  const holder = await firstHolder(options, end, stopped, waiting);
  if (holder === null && options.candidates.length > 0) {
    throw new PostgresError(
      `no candidate of ${options.candidates.map((candidate) => candidate.name).join(', ')} received the shutdown checkpoint (${formatLsn(end.lsn)}): each is down or has stopped receiving WAL; keeping the lease`,
    );
  }
  const { slots, ...retained } = options.kept;
  const own = slotName(options.name);
  const status = {
    optime: end.lsn,
    slots: own in slots ? { ...slots, [own]: end.lsn } : slots,
    ...retained,
  };
  const given = await options.lease.resign(
    {
      leader: options.name,
      floorLsn: end.lsn,
      timeline: end.timeline,
      candidate: options.named ?? holder,
    },
    status,
  );
  if (!given)
    throw new PostgresError('cannot release the leader key: this member no longer holds it');
  return holder === null
    ? 'released the lease; there is no other candidate'
    : `released the lease; ${holder} has received all WAL`;
}

/**
 * The first that holds everything, or who does a moment later and has a higher priority (contract 5.9b); null when
 * none does in time. One that hangs holds others up for no more than that moment.
 */
async function firstHolder(
  options: SwitchoverOptions,
  end: WalPoint,
  stopped: AbortSignal,
  onProgress?: () => void,
): Promise<string | null> {
  const { clock, priorityOf } = options;
  const over = new AbortController();
  try {
    const asking = options.candidates.map((one) => ({
      name: one.name,
      held: untilHeld(options, one, end, stopped, over.signal, onProgress),
    }));
    let best = await Promise.any(asking.map(({ held }) => held));
    const until = clock.now() + PREFERENCE_MS;
    for (;;) {
      const better = asking.filter(({ name }) => priorityOf(name) > priorityOf(best));
      if (better.length === 0) return best;
      const any = Promise.any(better.map(({ held }) => held));
      const next = await within(clock, until - clock.now(), 'the end', any).catch(() => null);
      if (next === null) return best;
      best = next;
    }
  } catch {
    return null;
  } finally {
    over.abort();
  }
}

/** @throws PostgresError the candidate did not hold `end` in time */
async function untilHeld(
  options: SwitchoverOptions,
  candidate: Upstream,
  end: WalPoint,
  stopped: AbortSignal,
  over: AbortSignal,
  onProgress?: () => void,
): Promise<string> {
  const { clock } = options;
  let watch = new ProgressWatch(clock, { stallMs: options.patienceMs });
  let lastChance = false;
  while (watch.expired() === null && !over.aborted) {
    // After the server is gone nothing more is sent: what is under way arrives soon or never.
    if (stopped.aborted && !lastChance) {
      lastChance = true;
      watch = new ProgressWatch(clock, { stallMs: AFTER_STOP_MS });
    }
    const lsn = await received(options, candidate, end).catch(() => null);
    if (lsn !== null && lsn >= end.lsn) return candidate.name;
    if (watch.note(lsn) && !over.aborted) onProgress?.();
    await clock.wait(ASK_EVERY_MS, over);
  }
  throw new PostgresError(`${candidate.name} did not receive the shutdown checkpoint in time`);
}

/** How far it has our WAL; null: it is no standby of ours. @throws PostgresError it cannot be asked */
async function received(
  { postgres, systemIdentifier }: Pick<SwitchoverOptions, 'postgres' | 'systemIdentifier'>,
  candidate: Upstream,
  end: WalPoint,
): Promise<number | null> {
  const facts = await postgres.askUpstream(candidate, ASK_TIMEOUT_MS, { keepMs: KEEP_MS });
  // A position on another timeline, or of another cluster, says nothing about ours (S6).
  const heir = facts.timeline === end.timeline && facts.systemIdentifier === systemIdentifier;
  return heir && facts.inRecovery ? facts.lsn : null;
}
