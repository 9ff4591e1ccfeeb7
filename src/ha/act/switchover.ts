/**
 * Runs the old primary's side of a switchover: checkpoint, fast shutdown, wait until a candidate has
 * flushed the shutdown checkpoint, release the leader key.
 */
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import { DEFAULT_STALL_MS, ProgressWatch } from '../../base/progress.ts';
import { formatLsn } from '../../core/model/lsn.ts';
import type { SlotsOnDisk, Upstream, WalPoint } from '../../core/model/model.ts';
import { slotName } from '../../core/model/names.ts';
import { NotBegun, type Postgres, PostgresError, type Progress } from '../../postgres/postgres.ts';
import type { StatusContent } from '../../store/codec/codecs.ts';
import type { LeaseKeeper } from '../lease/renewal.ts';
import { reportStage } from './jobs.ts';

/** Interval between queries to a candidate. PostgreSQL has no event for a standby's flush. */
const ASK_EVERY_MS = 10;
const ASK_TIMEOUT_MS = 1000;
/** How long an idle connection to a candidate stays open. */
const KEEP_MS = 5000;
/** How long WAL may still be in transit after the server has stopped. */
const AFTER_STOP_MS = 1500;
/** Once one candidate has the shutdown checkpoint, how long to wait for one with a higher priority. */
const PREFERENCE_MS = 250;
/** With less WAL since the last checkpoint, few buffers are dirty, and a further checkpoint would save nothing. */
const BUSY_WAL_BYTES = 1024 * 1024;
/** The longest wait for the candidates' restartpoints. */
const RESTARTPOINT_MS = 10_000;
/** The longest wait for the last checkpoint, during which the poolers' clients and new logins are held. */
const LAST_CHECKPOINT_MS = 500;

export interface SwitchoverOptions {
  readonly clock: Clock;
  readonly postgres: Postgres;
  readonly lease: LeaseKeeper;
  readonly name: string;
  /** The candidates' servers are queried directly, because they know their flush LSN first. */
  readonly candidates: readonly Upstream[];
  /**
   * If `candidates` is empty, returns those that have joined during the shutdown, which may take a minute.
   * @throws PostgresError etcd cannot be read, or the new candidates have no usable address
   */
  readonly latecomers: () => Promise<readonly Upstream[]>;
  /** Of two candidates that have the shutdown checkpoint, the one with the higher value is chosen. */
  readonly priorityOf: (name: string) => number;
  readonly named: string | null;
  /** The stop is requested but not urgent, so it is refused if it would cause a long outage. */
  readonly canWait: boolean;
  /** The whole switchover has a time limit, which a checkpoint before the shutdown would use up. */
  readonly hurries?: boolean;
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
  /** Called after the checkpoint. False: the archiver only finishes its current file before the stop. */
  readonly keepsArchiver?: () => Promise<boolean>;
  /** Why the operator no longer wants the switchover; null: it goes on. */
  readonly whyCancelled?: () => string | null;
  /**
   * Whether clients need this member running again, `afterMs` after the release. If so, the archiver is not
   * awaited.
   */
  readonly isNeeded?: (afterMs: number) => boolean;
  /** Runs `before_stop` while PostgreSQL still serves. Never rejects. */
  readonly beforeStop: () => Promise<void>;
  /** Makes the connection poolers hold their clients. Never rejects. */
  readonly pausePoolers?: ((cancelled: AbortSignal) => Promise<void>) | undefined;
  /** A server with another system identifier does not count as a candidate. */
  readonly systemIdentifier: string;
  /**
   * The slots to keep in `/status`. A Patroni successor at once drops member slots that are not listed there.
   * @param onDisk the logical slots after the shutdown; null: unknown
   */
  readonly kept: (onDisk: SlotsOnDisk | null) => Omit<StatusContent, 'optime'>;
  readonly log: Log;
}

/**
 * Returns a description of the outcome. The server is left stopped, with standby.signal written.
 * @throws PostgresError no candidate caught up in time, and the leader key was kept; or the stop was not begun
 */
export async function switchOver(given: SwitchoverOptions, progress: Progress): Promise<string> {
  const asking = new AbortController();
  try {
    reportStage(progress, 'before-stop');
    const slots = given.canWait ? await given.postgres.protectedSlots?.() : undefined;
    const ready =
      given.canWait && given.postgres.awaitSlotCopies
        ? await given.postgres.awaitSlotCopies(given.candidates, () => refuseIfCancelled(given))
        : given.candidates;
    const options = { ...given, candidates: ready };
    const { stopArchiver } = await prepare(options, asking.signal);
    if (slots !== undefined) await refuseIfNewSlot(options, slots);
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
  // `before_stop` may block clients, so in a switchover that can be refused it runs after the checks.
  if (!canWait) await options.beforeStop();
  const busy = canWait && (await isBusy(options));
  await Promise.all([connect(options, asking), options.hurries || checkpoint(options)]);
  if (busy) await flushCandidates(options);
  refuseIfCancelled(options);
  const stopArchiver = (await options.keepsArchiver?.()) === false;
  await postgres.prepareStop?.({ candidates, catchUpMs: canWait ? stallMs : 0, stopArchiver });
  if (canWait) await postgres.fillSegment?.(candidates, () => !options.whyCancelled?.());
  if (canWait) await requireCaughtUpCandidate(options);
  refuseIfCancelled(options);
  if (canWait) await options.beforeStop();
  // What became dirty during the restartpoints would be too much for the last checkpoint alone.
  if (options.pausePoolers) await Promise.all([pausePoolers(options), shortenShutdown(options)]);
  await shortenShutdown(options);
  refuseIfCancelled(options);
  return { stopArchiver };
}

async function isBusy({ postgres }: SwitchoverOptions): Promise<boolean> {
  return ((await postgres.walSinceCheckpoint?.()) ?? 0) >= BUSY_WAL_BYTES;
}

/** Otherwise the checkpoint after the promotion writes their dirty buffers, in competition with the first commits. */
async function flushCandidates(options: SwitchoverOptions): Promise<void> {
  const { clock, postgres, candidates } = options;
  refuseIfCancelled(options);
  const all = Promise.all(candidates.map((one) => postgres.restartpointOn?.(one, RESTARTPOINT_MS)));
  await within(clock, RESTARTPOINT_MS, 'the restartpoints', all).catch(() => undefined);
}

/** Writes what became dirty during the preparation. If that takes longer, the shutdown waits for the rest. */
async function shortenShutdown(options: SwitchoverOptions): Promise<void> {
  const { clock, postgres, stallMs = DEFAULT_STALL_MS } = options;
  if (options.hurries || !(await isBusy(options))) return;
  const done = postgres.checkpoint(stallMs);
  await within(clock, LAST_CHECKPOINT_MS, 'CHECKPOINT', done).catch(() => undefined);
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

/** @throws NotBegun a consumer has created or changed a slot during the preparation, so no candidate has a copy */
async function refuseIfNewSlot(
  { postgres }: SwitchoverOptions,
  known: Readonly<Record<string, string>>,
): Promise<void> {
  for (const [name, definition] of Object.entries((await postgres.protectedSlots?.()) ?? {})) {
    if (known[name] === definition) continue;
    const event = Object.hasOwn(known, name) ? 'changed' : 'created';
    throw new NotBegun(`logical slot ${name} was just ${event}; nothing was stopped: try again`);
  }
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
    // Keep the walsenders until a candidate has the shutdown checkpoint. Without a shutdown LSN there is no wait.
    holdSenders: () => released !== null && !settled,
    failoverCandidates: options.candidates.map((candidate) => candidate.name),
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
    // A release left running could give up the key after the server has been started again (S1).
    await Promise.allSettled([released]);
  }
  if (released === null || end === null) {
    throw new PostgresError('PostgreSQL exited without a clean shutdown; keeping the lease');
  }
  return released;
}

/**
 * Waits for a checkpoint while it makes progress. A shutdown would wait for it too, but with clients refused.
 * @throws NotBegun the checkpoint stalled or timed out, and the stop is not urgent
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
    // A connection timeout is shorter than `stallMs`, and does not mean that the checkpoint has stalled.
    const late = clock.now() - since >= stallMs;
    if (canWait && late && error instanceof Error && error.cause instanceof TimeoutError)
      throw new NotBegun(
        `the checkpoint made no progress for ${stallMs / 1000} s (tenure.stall_timeout); nothing was stopped: retry when the checkpoint has finished`,
      );
    log('warning', `the checkpoint before the shutdown failed: ${String(error)}`);
  }
}

/**
 * Checks, while clients are still served, that a candidate reaches the current LSN. A candidate that does not
 * would miss the shutdown checkpoint too.
 * @throws NotBegun every candidate lags or is unreachable
 */
async function requireCaughtUpCandidate(options: SwitchoverOptions): Promise<void> {
  const { postgres, candidates } = options;
  const { sql } = await postgres.observe({ searchWalEnd: false });
  if (candidates.length === 0 || !sql.known) return;
  const { currentLsn: lsn, timeline } = sql.value;
  if (lsn === null || timeline === null) return;
  const served = new AbortController().signal;
  if ((await firstHolder(options, { lsn, timeline }, served)) !== null) return;
  const reasons = await Promise.all(candidates.map((one) => describeLag(options, one, lsn)));
  throw new NotBegun(`nothing was stopped: ${reasons.join('; ')}`);
}

async function describeLag(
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

/** Connects to the candidates before the shutdown, because a login takes longer than the queries (F3). */
async function connect(
  { clock, postgres, candidates }: SwitchoverOptions,
  asking: AbortSignal,
): Promise<void> {
  const how = { keepMs: KEEP_MS, waitForLogin: true, keepUntil: asking, signal: asking };
  const logins = candidates.map((one) => postgres.askUpstream(one, ASK_TIMEOUT_MS, how));
  // Wait for one login, however slow. The others get a short time, as they may have a higher priority.
  const all = within(clock, ASK_TIMEOUT_MS, 'the candidates', Promise.allSettled(logins));
  await Promise.allSettled([Promise.any(logins), all]);
}

async function release(
  planned: SwitchoverOptions,
  end: WalPoint,
  stopped: AbortSignal,
  progress: Progress,
): Promise<string> {
  // A member that joined during the shutdown would take the free key even without the shutdown checkpoint
  // (test/sim/found/member-comes-during-a-stop.json).
  const options =
    planned.candidates.length > 0
      ? planned
      : { ...planned, candidates: await planned.latecomers() };
  const waiting = (): void =>
    progress(`waiting for a candidate to receive WAL up to ${formatLsn(end.lsn)}`);
  waiting();
  const onDisk = options.postgres.logicalSlotsOnDisk?.();
  const holder = await firstHolder(options, end, stopped, waiting);
  if (holder === null && options.candidates.length > 0) {
    throw new PostgresError(
      `no switchover candidate (${options.candidates.map((candidate) => candidate.name).join(', ')}) received the shutdown checkpoint at ${formatLsn(end.lsn)}: each is down or has stopped receiving WAL; keeping the lease`,
    );
  }
  const { slots, ...retained } = options.kept((await onDisk) ?? null);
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
 * Returns the first candidate that has flushed WAL up to `end`, or one with a higher priority that does so
 * within `PREFERENCE_MS`. Returns null if none does in time.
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
      held: waitUntilFlushed(options, one, end, stopped, over.signal, onProgress),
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

/** @throws PostgresError the candidate did not flush WAL up to `end` in time */
async function waitUntilFlushed(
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
    // A stopped server sends no more WAL, so only WAL in transit can still arrive.
    if (stopped.aborted && !lastChance) {
      lastChance = true;
      watch = new ProgressWatch(clock, { stallMs: AFTER_STOP_MS });
    }
    const lsn = await received(options, candidate, end).catch(() => null);
    if (lsn !== null && lsn >= end.lsn) return candidate.name;
    if (watch.note(lsn) && !over.aborted) onProgress?.();
    await clock.wait(ASK_EVERY_MS, over);
  }
  throw new PostgresError(`${candidate.name} did not confirm the shutdown checkpoint in time`);
}

/** The candidate's LSN, or null if it is not a standby of this server. @throws PostgresError the query failed */
async function received(
  { postgres, systemIdentifier }: Pick<SwitchoverOptions, 'postgres' | 'systemIdentifier'>,
  candidate: Upstream,
  end: WalPoint,
): Promise<number | null> {
  const facts = await postgres.askUpstream(candidate, ASK_TIMEOUT_MS, { keepMs: KEEP_MS });
  // An LSN on another timeline or in another cluster is not comparable (S6).
  const sameHistory =
    facts.timeline === end.timeline && facts.systemIdentifier === systemIdentifier;
  return sameHistory && facts.inRecovery ? facts.lsn : null;
}
