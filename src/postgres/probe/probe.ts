/** Collects the state of the local server for one HA cycle, in bounded time. */

import { access, readdir, readFile, stat } from 'node:fs/promises';
import { asKnown } from '../../base/attempt.ts';
import { TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { exists, isMissing } from '../../base/files.ts';
import type { ProcessIdentity } from '../../base/proc.ts';
import type { Activity } from '../../core/model/activity.ts';
import type {
  ControlFile,
  DataDirectory,
  Known,
  PostgresFacts,
  PostmasterProcess,
  SqlFacts,
  WalPoint,
} from '../../core/model/model.ts';
import type { FailedLogin } from '../../protocol/refusals.ts';
import { isGateClosed } from '../conf/client-gate.ts';
import { type Parts, readControl, timeoutsOf } from '../parts.ts';
import { LoginPending, type WalSearchDepth } from '../postgres.ts';
import { isNonClusterEntry } from '../provision/swap.ts';
import { localReplicationSession, presentTarget } from '../sql/local-session.ts';
import { isUnresponsiveError, readiness, type Session, sqlState } from '../sql/session.ts';
import { SessionPool } from '../sql/session-pool.ts';
import { parseIdentity } from '../sql/upstream.ts';
import type { ControlData } from '../wal/controlfile.ts';
import { localTimelines } from '../wal/history.ts';
import { findWalEnd } from '../wal/wal-end.ts';
import { ACTIVITY_QUERY, parseActivity } from './activity.ts';
import { findDamagedFiles } from './damaged-files.ts';
import { DiskProbe, touch } from './disk-probe.ts';
import { FACTS_QUERY, parseFacts, type ServerFacts } from './facts.ts';
import { HangWatch } from './hang-watch.ts';
import { InstalledBinaries } from './installed-binaries.ts';
import { kernelCounters } from './kernel-counters.ts';
import { isFrozen, WalWrites, watchForks } from './liveness.ts';
import { LocalLoginTrial } from './login-trial.ts';
import { LoginWatch } from './login-watch.ts';
import { PaceMeter } from './pace-meter.ts';
import { type PingResult, ping } from './ping.ts';
import { ReceivedWal } from './received-wal.ts';
import { settingsBlockingReplay } from './required-settings.ts';
import { StandbyDiskWatch } from './standby-disk-watch.ts';
import { WalFlush } from './wal-flush.ts';
import { WalSpace } from './wal-space.ts';

/** Timeouts for the disk, the server and pg_controldata, ms. The disk and the server are queried concurrently. */
const DISK_MS = 1500;
const SQL_MS = 2300;
const CONTROL_MS = 1000;
/** The longest timeout for each of them after a late answer, ms. */
const SLOW_MS = 5000;
/** How long a standby's late answer lengthens the timeout of its next queries, ms. */
const SLOW_FOR_MS = 60_000;
/** How long one observation waits for the search for the end of the WAL, ms. The search continues afterwards. */
const WAL_END_MS = 10_000;
/** How long a late answer or a WAL write counts as a sign of life, ms. It is longer than an observation takes. */
const SIGN_OF_LIFE_MS = 4000;
/** A disk request that is pending for this long may be what holds up a login, ms. */
const DISK_SUSPECT_MS = 5000;
const IDENTIFY_MS = 500;
/** The timeout of a ping, and the interval between successful pings, ms. */
const PING_MS = 2000;
const PING_EVERY_MS = 4000;
/** The pause between process scans while the postmaster lives: at least `ms`, and `times` the scan's duration. */
const LIST_EVERY = { ms: 1000, times: 50 };

/** Why {@link PostmasterProcess} is unknown although the server answers. */
const INVISIBLE_POSTMASTER =
  'a server answers for this data directory, but its postmaster is not visible to the daemon';

export function unknown<T>(why: string): Known<T> {
  return { known: false, why };
}

interface DiskFacts {
  readonly dataDirectory: DataDirectory;
  readonly standbySignal: boolean;
  readonly postmaster: PostmasterProcess;
  readonly marker: PostgresFacts['interrupted'];
  readonly incarnation: string | null;
}

interface Answer {
  readonly ready: PostgresFacts['ready'];
  readonly facts: Known<ServerFacts>;
  /** In what way the server is unresponsive. Null if it showed a sign of life, or none can be expected. */
  readonly silent: string | null;
  /** No answer yet, but the server shows signs of life. */
  readonly slow?: true;
}

/** Observes one server, and caches what makes the next observation cheaper. */
export class ServerProbe {
  readonly #parts: Parts;
  #disk: Promise<DiskFacts> | null = null;
  #diskSince: number | null = null;
  readonly #diskProbe: DiskProbe;
  readonly #walFlush: WalFlush;
  readonly #pace: PaceMeter;
  readonly #hangWatch: HangWatch;
  readonly #logins: LoginWatch;
  readonly #standbyWatch: StandbyDiskWatch;
  readonly #receivedWal: ReceivedWal;
  readonly #walWrites: WalWrites;
  readonly #walSpace: WalSpace;
  readonly #binaries: InstalledBinaries;
  readonly #sessions: SessionPool;
  #controlMs = CONTROL_MS;
  /** Twice what the last read took, so that a disk that is always slow is still read (rule S11). */
  #diskMs = DISK_MS;
  /** A search whose result no observation has used yet, and the pg_control that it began with. */
  #walSearch: { readonly control: string; readonly end: Promise<Known<WalPoint>> } | null = null;
  #pinging: Promise<PingResult> | null = null;
  #pingedAt = Number.NEGATIVE_INFINITY;
  /** The start time of the postmaster whose client gate was seen open. The gate never closes on a running server. */
  #gateOpenFor: string | null = null;
  #replay: { readonly at: string; readonly timeline: number } | null = null;
  /** The timeline that a walreceiver last received, and the start time of its postmaster. */
  #received: { readonly by: string; readonly timeline: number } | null = null;
  #configurationLoadedAt: string | null = null;
  #lastScan = { until: 0, pid: 0 };
  /** The standby's position at the last observation; null if the server was not a standby. */
  #lastStandby: Pick<SqlFacts, 'replayLsn' | 'timeline'> | null = null;

  /** @param wake asks for an HA cycle */
  constructor(parts: Parts, wake: (why: string) => void) {
    this.#parts = parts;
    this.#logins = new LoginWatch(parts, new LocalLoginTrial(parts), wake);
    this.#receivedWal = new ReceivedWal(parts);
    this.#walFlush = new WalFlush(parts);
    this.#pace = new PaceMeter(parts.clock, kernelCounters(parts), wake);
    this.#diskProbe = new DiskProbe(parts.clock, async (advanced) => {
      await touch(`${parts.places.dataDir}/PG_VERSION`);
      advanced();
      this.#pace.flushed(await this.#walFlush.measure(advanced));
    });
    this.#hangWatch = new HangWatch(parts, this.#diskProbe, wake);
    this.#walWrites = new WalWrites(parts.clock, parts.places.wal);
    this.#walSpace = new WalSpace(parts.places, wake);
    this.#standbyWatch = new StandbyDiskWatch(parts, () => {
      this.#diskProbe.startIfDue(0);
      this.#walSpace.shortage();
    });
    this.#binaries = new InstalledBinaries(parts, wake);
    this.#sessions = new SessionPool(parts.clock);
  }

  get failedLogin(): FailedLogin | undefined {
    return this.#logins.failure;
  }

  close(): void {
    this.#logins.close();
    this.#walFlush.close();
    this.#hangWatch.stop();
    this.#standbyWatch.set(false);
    this.#sessions.close();
  }

  async observe(searchWalEnd: WalSearchDepth): Promise<PostgresFacts> {
    const [disk, first] = await Promise.all([this.#observeDisk(), this.#queryServer()]);
    const { instance } = this.#parts;
    const alive = this.#parts.postmaster.current();
    const orphans = disk.postmaster.kind === 'none' ? instance.orphans(alive) : [];
    if (alive !== null) this.#recordProcesses(alive);
    const { postmaster, answer } = await this.#confirm(disk.postmaster, first);
    const control = await this.#control(disk, answer);
    const stopped = postmaster.kind === 'none' && orphans.length === 0;
    const damagedFiles = await this.#damagedFiles(disk, control, answer, stopped);
    const silent = postmaster.kind === 'alive' ? answer.silent : null;
    const primary = answer.facts.known && !answer.facts.value.sql.inRecovery;
    const pending = this.#pending();
    const needs = answer.facts.known
      ? await settingsBlockingReplay(this.#parts, answer.facts.value)
      : null;
    const gateClosed = answer.facts.known && (await this.#isGateClosed(answer.facts.value.sql));
    const inProduction = control.known && control.value.state === 'in production';
    const slowPrimary = answer.slow === true && postmaster.kind === 'alive' && inProduction;
    if (postmaster.kind === 'alive' && (primary || slowPrimary)) this.#hangWatch.start();
    else if (answer.facts.known || postmaster.kind === 'none') this.#hangWatch.stop();
    if (answer.facts.known) this.#standbyWatch.set(!primary);
    if (!stopped || disk.marker !== null) this.#walSearch = null;
    if (alive !== null) this.#logins.follow(alive);
    const binaries =
      postmaster.kind === 'alive' &&
      answer.facts.known &&
      this.#binaries.latest({ pid: postmaster.pid, version: answer.facts.value.sql.serverVersion });
    return {
      dataDirectory: disk.dataDirectory,
      control,
      ...(damagedFiles && { damagedFiles }),
      standbySignal: disk.standbySignal,
      postmaster,
      orphans: orphans.length,
      ready: slowPrimary ? 'accepting' : answer.ready,
      ...(silent === null ? {} : { silent }),
      ...(postmaster.kind === 'alive' && this.#logins.facts),
      ...pending,
      ...this.#paceOf(postmaster),
      sql: answer.facts.known ? { known: true, value: answer.facts.value.sql } : answer.facts,
      ...(gateClosed && { doorShut: true }),
      ...(needs && { replayNeeds: needs }),
      ...(disk.standbySignal && this.#walSpace.shortage()),
      ...(binaries && { binaries }),
      interrupted: disk.marker,
      incarnation: disk.incarnation,
      walEnd:
        searchWalEnd && stopped
          ? await this.#walEnd(disk, searchWalEnd === 'unbroken')
          : unknown(stopped ? 'not requested' : 'PostgreSQL is not stopped'),
    };
  }

  /** See `Postgres.activity`. */
  async activity(): Promise<Activity | null> {
    const { session, places } = this.#parts;
    if (!session.connected) return null;
    try {
      const [[row], pinged] = await Promise.all([
        session.query(ACTIVITY_QUERY, SQL_MS),
        this.#sharedPing(),
        // PostgreSQL keeps answering from memory after its data directory has gone.
        access(`${places.dataDir}/PG_VERSION`),
      ]);
      const { loadedAt, activity } = parseActivity(row?.activity ?? '');
      // A reload may have left a setting that waits for a restart.
      const reloaded = loadedAt !== this.#configurationLoadedAt;
      this.#configurationLoadedAt = loadedAt;
      // The hang watch has a write in progress now and then, and wakes the loop itself if that is late.
      const pending = this.#hangWatch.late ? this.#pending() : {};
      this.#hangWatch.start();
      return reloaded || pinged === 'silent' ? null : { ...activity, ...pending };
    } catch {
      return null;
    }
  }

  /**
   * Records the postmaster's children, since parentage is lost when it dies. Throttled, because a scan of thousands of
   * processes blocks the event loop.
   */
  #recordProcesses(postmaster: ProcessIdentity): void {
    const { pid } = postmaster;
    const { clock, instance } = this.#parts;
    const at = clock.now();
    if (pid === this.#lastScan.pid && at < this.#lastScan.until) return;
    instance.processes(postmaster);
    const pause = Math.max(LIST_EVERY.ms, LIST_EVERY.times * (clock.now() - at));
    this.#lastScan = { until: at + pause, pid };
  }

  /**
   * Handles a server that answers although no postmaster is visible. The persistent session may be connected to an
   * orphaned backend, so a new connection is tried. If that works too, the server runs where the daemon cannot see its
   * processes.
   */
  async #confirm(
    postmaster: PostmasterProcess,
    answer: Answer,
  ): Promise<{ readonly postmaster: PostmasterProcess; readonly answer: Answer }> {
    if (postmaster.kind !== 'none' || !answer.facts.known) return { postmaster, answer };
    this.#parts.session.reset();
    const again = await this.#queryServer();
    const found = await this.#parts.postmaster.find();
    if (found.kind !== 'none' || !again.facts.known) return { postmaster: found, answer: again };
    return { postmaster: { kind: 'unknown', why: INVISIBLE_POSTMASTER }, answer: again };
  }

  /** Timeline of a running standby that has replayed up to `replayLsn`, for reserving the next one. */
  async timeline(replayLsn: number | null): Promise<number | null> {
    // If the replay LSN has not moved since the last observation, neither has the timeline.
    if (replayLsn !== null && replayLsn === this.#lastStandby?.replayLsn)
      return this.#lastStandby.timeline;
    const { facts } = await this.#queryServer();
    return facts.known ? facts.value.sql.timeline : null;
  }

  /** A gate that is not known to be open counts as closed, so that the loop opens it again. */
  async #isGateClosed({ postmasterStartTime }: SqlFacts): Promise<boolean> {
    if (this.#gateOpenFor === postmasterStartTime) return false;
    const { clock, places } = this.#parts;
    // A late answer counts for the next observation, or a slow disk would keep clients waiting for good.
    const check = isGateClosed(places.conf).then((closed) => {
      if (!closed) this.#gateOpenFor = postmasterStartTime;
      return closed;
    });
    return await within(clock, DISK_MS, 'checking the client gate', check).catch(() => true);
  }

  pace(): PostgresFacts['pace'] {
    this.#pace.measureCpu();
    return this.#pace.facts(this.#diskProbe.pendingSince).pace;
  }

  #paceOf(postmaster: PostmasterProcess): Pick<PostgresFacts, 'pace'> {
    if (postmaster.kind === 'none') {
      this.#pace.reset();
      this.#walFlush.close();
    }
    return this.#pace.facts(this.#diskProbe.pendingSince);
  }

  /** Returns the start of the oldest pending disk request. */
  #pending(): Pick<PostgresFacts, 'diskPendingSince'> {
    const began = [this.#diskSince, this.#diskProbe.pendingSince].filter((at) => at !== null);
    return began.length === 0 ? {} : { diskPendingSince: Math.min(...began) };
  }

  /**
   * Observations share one read, so that a hung disk blocks only one. If an earlier read finds a work marker, the disk
   * is read again: the work may have finished since, and would be mistaken for interrupted.
   */
  async #readDisk(): Promise<DiskFacts> {
    if (this.#disk !== null) {
      const earlier = await this.#disk;
      if (earlier.marker === null) return earlier;
    }
    const { clock } = this.#parts;
    this.#diskSince ??= clock.now();
    const since = this.#diskSince;
    this.#disk ??= diskFacts(this.#parts).finally(() => {
      this.#diskMs = Math.min(SLOW_MS, Math.max(DISK_MS, 2 * (clock.now() - since)));
      this.#disk = null;
      this.#diskSince = null;
    });
    return await this.#disk;
  }

  async #observeDisk(): Promise<DiskFacts> {
    try {
      return await within(this.#parts.clock, this.#diskMs, 'data directory', this.#readDisk());
    } catch (error) {
      const why = messageOf(error);
      const alive = this.#parts.postmaster.current();
      return {
        dataDirectory: {
          kind: 'unreadable',
          why,
          ...(error instanceof TimeoutError && { late: true }),
        },
        standbySignal: false,
        postmaster:
          alive === null ? { kind: 'unknown', why } : { kind: 'alive', adopted: false, ...alive },
        marker: null,
        incarnation: null,
      };
    }
  }

  async #queryServer(): Promise<Answer> {
    const { clock, session, suspension } = this.#parts;
    // Its silence is no hang, and waiting for it would delay the end of the suspension.
    if (suspension.active)
      return { ready: 'no answer', facts: unknown('PostgreSQL is suspended'), silent: null };
    // A primary serves without these facts, but a standby that never answers in time could not be elected.
    const isSlow = !this.#hangWatch.running && clock.now() - session.lateAnswerAt < SLOW_FOR_MS;
    const timeoutMs = isSlow ? SLOW_MS : SQL_MS;
    const deadline = clock.now() + timeoutMs;
    const pinged = this.#sharedPing();
    try {
      const facts = await within(clock, timeoutMs, 'PostgreSQL', this.#queryFacts(deadline));
      this.#walWrites.reset();
      const silent = (await pinged) === 'silent' ? 'it does not accept connections' : null;
      return { ready: 'accepting', facts: { known: true, value: facts }, silent };
    } catch (error) {
      const answer: Answer = {
        ready: readiness(error),
        facts: unknown(messageOf(error)),
        silent: null,
      };
      if (sqlState(error) !== null) return answer;
      // A problem on the daemon's side, with TLS for example, says nothing about a server that commits.
      if (!isUnresponsiveError(error))
        return this.#recentlyActive() ? { ...answer, slow: true } : answer;
      const slow = (await pinged) !== 'silent' && this.#showsLife(error);
      return slow ? { ...answer, slow } : { ...answer, silent: 'it does not answer queries' };
    }
  }

  /** Whether a server that has not answered in time is only slow (rule S11). */
  #showsLife(error: unknown): boolean {
    const { clock, postmaster } = this.#parts;
    const running = postmaster.current();
    if (!(error instanceof TimeoutError) || running === null || isFrozen(running)) return false;
    if (this.#recentlyActive()) return true;
    const now = clock.now();
    const { diskPendingSince = now } = this.#pending();
    return error instanceof LoginPending && now - diskPendingSince < DISK_SUSPECT_MS;
  }

  #recentlyActive(): boolean {
    const { clock, session } = this.#parts;
    const activeAt = Math.max(session.lateAnswerAt, this.#walWrites.lastSeenAt());
    return clock.now() - activeAt < SIGN_OF_LIFE_MS;
  }

  #sharedPing(): Promise<PingResult> {
    this.#pinging ??= this.#ping().finally(() => {
      this.#pinging = null;
    });
    return this.#pinging;
  }

  /** Pings are throttled because each connection costs the server a process. A new login replaces one. */
  async #ping(): Promise<PingResult> {
    const { clock, session, postmaster } = this.#parts;
    // Without a session this observation starts a login, which tests the same thing.
    const needed = session.connected || session.loggingIn;
    const answeredAt = Math.max(this.#pingedAt, this.#logins.acceptedAt);
    if (!needed || clock.now() - answeredAt < PING_EVERY_MS) return 'unknown';
    this.#pingedAt = clock.now();
    // Finding the socket reads a file. A hung disk must not count as an unresponsive server.
    const target = await within(clock, PING_MS, 'postmaster.pid', presentTarget(this.#parts)).catch(
      () => null,
    );
    const running = postmaster.current();
    const accepted = running === null ? undefined : watchForks(running);
    const result = target === null ? 'unknown' : await ping(target, clock, PING_MS, accepted);
    if (result === 'silent') this.#pingedAt = Number.NEGATIVE_INFINITY;
    if (result === 'cannot-fork') this.#logins.tryNow();
    return result;
  }

  async #queryFacts(deadline: number): Promise<ServerFacts> {
    this.#lastStandby = null;
    const facts = await this.#factsAndTimeline(deadline);
    if (facts.sql.inRecovery) this.#lastStandby = facts.sql;
    return facts;
  }

  async #factsAndTimeline(deadline: number): Promise<ServerFacts> {
    const { session, clock } = this.#parts;
    let rows: readonly { readonly facts?: string | null }[];
    try {
      rows = await session.query(FACTS_QUERY, deadline - clock.now());
    } catch (error) {
      // A promotion ended during the query. The second attempt runs after it.
      if (sqlState(error) !== '55000') throw error;
      rows = await session.query(FACTS_QUERY, Math.max(1, deadline - clock.now()));
    }
    const facts = parseFacts(rows[0]?.facts);
    const { sql } = facts;
    for (const name of facts.ignoredOverrides ?? [])
      this.#parts.configuration.warnOfIgnoredOverride(name);
    const received = sql.walReceiver?.timeline;
    if (received) this.#received = { by: sql.postmasterStartTime, timeline: received };
    if (!sql.inRecovery || received) return facts;
    const timeline = await this.#replayTimeline(sql);
    const known = timeline === null ? sql : { ...sql, timeline };
    return { ...facts, sql: await this.#receivedWal.added(known, facts.waitsForWal === true) };
  }

  /**
   * Without a walreceiver only the replication protocol knows the timeline that is replayed;
   * pg_control may be one behind. Asked again only when replay has moved.
   */
  async #replayTimeline(sql: SqlFacts): Promise<number | null> {
    const at = `${sql.postmasterStartTime} ${sql.replayLsn}`;
    if (this.#replay?.at === at) return this.#replay.timeline;
    const still = await this.#stillReceived(sql);
    if (still !== null) return still;
    try {
      const create = (): Session => localReplicationSession(this.#parts);
      const [row] = await this.#sessions.use(
        sql.postmasterStartTime,
        create,
        IDENTIFY_MS,
        {},
        (query) => query('IDENTIFY_SYSTEM'),
      );
      const { timeline } = parseIdentity(row);
      this.#replay = { at, timeline };
      return timeline;
    } catch {
      // All walsenders may be in use, for example. The caller then uses the timeline in pg_control.
      return null;
    }
  }

  /**
   * Returns the timeline of the last walreceiver or of pg_control, unless pg_wal has a newer history file, without
   * which PostgreSQL cannot switch timelines. This saves a connection while clients wait (F4).
   */
  async #stillReceived({ postmasterStartTime, timeline }: SqlFacts): Promise<number | null> {
    const known = this.#received?.by === postmasterStartTime ? this.#received.timeline : timeline;
    if (known === null) return null;
    const { clock, places } = this.#parts;
    const newest = await within(clock, IDENTIFY_MS, 'pg_wal', localTimelines(places.wal)).then(
      (timelines) => timelines.at(-1) ?? 0,
      () => Number.POSITIVE_INFINITY,
    );
    return newest <= known ? known : null;
  }

  async #control(disk: DiskFacts, answer: Answer): Promise<PostgresFacts['control']> {
    if (answer.facts.known) return { known: true, value: answer.facts.value.control };
    // Without PG_VERSION, pg_control still tells whose data these are.
    if (disk.dataDirectory.kind !== 'cluster' && disk.dataDirectory.kind !== 'foreign')
      return unknown('there is no data directory');
    return await asKnown(this.#readControl().then(withoutRequired));
  }

  /**
   * While a server runs, the files are read only if something else is amiss. That costs a healthy server nothing, and
   * one read of pg_control during a write cannot be mistaken for damage.
   */
  async #damagedFiles(
    { dataDirectory: directory, marker }: DiskFacts,
    control: PostgresFacts['control'],
    { facts }: Answer,
    stopped: boolean,
  ): Promise<string | null> {
    if (marker !== null || (directory.kind !== 'cluster' && directory.kind !== 'foreign'))
      return null;
    const version = directory.kind === 'cluster' ? directory.majorVersion : null;
    const running = facts.known ? Math.floor(facts.value.sql.serverVersion / 10_000) : version;
    if (!stopped && control.known && version !== null && version === running) return null;
    const { clock, places } = this.#parts;
    const search = findDamagedFiles(places, stopped);
    // A disk that does not answer, or refuses the daemon, shows no damage. Other facts report it.
    return await within(clock, CONTROL_MS, 'the data directory', search).catch(() => null);
  }

  async #readControl(): Promise<ControlData> {
    const { clock, places } = this.#parts;
    const since = clock.now();
    try {
      return await readControl(this.#parts, places.dataDir, this.#controlMs);
    } finally {
      this.#controlMs = clock.now() - since < CONTROL_MS / 2 ? CONTROL_MS : SLOW_MS;
    }
  }

  async #walEnd(disk: DiskFacts, unbroken: boolean): Promise<Known<WalPoint>> {
    if (disk.dataDirectory.kind !== 'cluster') return unknown('there is no data directory');
    const { places, clock, tools } = this.#parts;
    try {
      const control = await this.#readControl();
      const waldump = tools.find('pg_waldump', disk.dataDirectory.majorVersion);
      const key = JSON.stringify([control, unbroken]);
      if (this.#walSearch?.control !== key) {
        const timeoutMs = timeoutsOf(this.#parts).stallMs;
        const end = asKnown(findWalEnd({ places, control, waldump, clock, timeoutMs, unbroken }));
        this.#walSearch = { control: key, end };
      }
      const found = await within(clock, WAL_END_MS, 'pg_waldump', this.#walSearch.end);
      this.#walSearch = null;
      return found;
    } catch (error) {
      return unknown(messageOf(error));
    }
  }
}

function withoutRequired(control: ControlData): ControlFile {
  const {
    controlVersion: _version,
    required: _required,
    walSegmentSize: _size,
    backupStartLsn: _start,
    ...plain
  } = control;
  return plain;
}

async function diskFacts(parts: Parts): Promise<DiskFacts> {
  const { places, postmaster, markers } = parts;
  const [directory, standby, recovery, process, marker, incarnation] = await Promise.all([
    inspectDataDirectory(places.dataDir),
    exists(places.standbySignal).catch(() => false),
    exists(places.recoverySignal).catch(() => false),
    postmaster.find(),
    markers.read(),
    markers.incarnation(),
  ]);
  parts.instance.learnDirectory(places.dataDir);
  return {
    dataDirectory: directory,
    standbySignal: standby || recovery,
    postmaster: process,
    // A clone in a separate directory has not touched the data directory, whose earlier state still applies.
    marker: marker?.folder === null ? marker.kind : (marker?.replaces ?? null),
    incarnation,
  };
}

export async function inspectDataDirectory(path: string): Promise<DataDirectory> {
  try {
    const names = await readdir(path);
    const owner = (await stat(path)).uid;
    const own = process.geteuid?.() ?? owner;
    // PostgreSQL would refuse it as well, but only after a clone was made for it.
    if (owner !== own) {
      return {
        kind: 'unreadable',
        why: `${path} is owned by uid ${owner}, but the daemon runs as uid ${own}`,
      };
    }
    if (names.includes('PG_VERSION') && names.includes('global')) {
      const text = await readFile(`${path}/PG_VERSION`, 'utf8');
      const majorVersion = Number.parseInt(text, 10);
      const unused = names.includes('backup_label') && { unused: true as const };
      if (Number.isInteger(majorVersion)) return { kind: 'cluster', majorVersion, ...unused };
      return {
        kind: 'foreign',
        why: `${path}/PG_VERSION contains ${JSON.stringify(text.trim())}, which is not a version`,
      };
    }
    // A fresh file system has `lost+found`, and nothing else.
    if (names.every(isNonClusterEntry)) return { kind: 'empty' };
    return { kind: 'foreign', why: `${path} is not empty and has no PG_VERSION` };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return { kind: 'absent' };
    if (isMissing(error)) return { kind: 'foreign', why: `${path} is not a directory` };
    return { kind: 'unreadable', why: messageOf(error) };
  }
}
