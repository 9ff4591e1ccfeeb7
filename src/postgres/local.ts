/** Implements the `Postgres` interface for a real server by wiring together the parts of this folder. */

import { within } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { exists } from '../base/files.ts';
import { signalProcess } from '../base/proc.ts';
import type { Activity } from '../core/model/activity.ts';
import type { PostgresFacts, SlotsOnDisk, Upstream, UpstreamFacts } from '../core/model/model.ts';
import type { FailedLogin } from '../protocol/refusals.ts';
import { archiverFacts } from './archive/at-shutdown.ts';
import { saveOrphanedWal } from './archive/collect.ts';
import { ArchiveKeeper } from './archive/keeper.ts';
import { RestoreBypass } from './archive/restore-bypass.ts';
import { RestoreProbe } from './archive/restore-probe.ts';
import { openGate } from './conf/client-gate.ts';
import { Configuration } from './conf/configuration.ts';
import { applySettings, followUpstream, resetStandbyNames } from './conf/reconfigure.ts';
import { DiagnosticsReader } from './diagnostics/reader.ts';
import { DiscardedWal } from './discarded/keeper.ts';
import { toolSessions } from './exec/run.ts';
import { type ToolName, Tools } from './exec/tools.ts';
import { type LocalPostgresOptions, parseListen, placesOf } from './options.ts';
import { databaseOf, type Parts, timeoutsOf, wrongVersion } from './parts.ts';
import type { ArchiverFacts, HintListener, SlotChange } from './postgres.ts';
import {
  type BootstrapOutcome,
  type Postgres,
  PostgresError,
  type Progress,
  type ServerSettings,
  type StopPreparation,
  type UpstreamQueryOptions,
  type WalSearchDepth,
} from './postgres.ts';
import { findDamagedFiles } from './probe/damaged-files.ts';
import { ServerProbe } from './probe/probe.ts';
import { StatisticsReader } from './probe/statistics.ts';
import { checkpointServer, walSinceCheckpoint } from './process/checkpoint.ts';
import { Instance } from './process/instance.ts';
import { Postmaster } from './process/postmaster.ts';
import { prepareStop } from './process/prepare-stop.ts';
import { promoteServer } from './process/promote.ts';
import { adoptionWarnings } from './process/services.ts';
import { filesShowStandby } from './process/shutdown.ts';
import { startServer } from './process/start.ts';
import { leaveStandby, removeUnusedStubs, type StopRequest, stopServer } from './process/stop.ts';
import { Suspension } from './process/suspension.ts';
import { killLeftoverTools, killOrphanedProcesses } from './process/wait-for-exit.ts';
import { configuredWalDir } from './provision/basebackup.ts';
import { BootstrapRefused, bootstrapServer, isReplacedCluster } from './provision/bootstrap.ts';
import { type AwaitTurn, cloneServer, type ReuseData } from './provision/clone.ts';
import { Markers, type WorkMarker } from './provision/markers.ts';
import type { ReplicaPlanner } from './provision/repository.ts';
import { finishSwap, lostMarker, removeLeftovers } from './provision/swap.ts';
import { emptyUnused } from './provision/tablespaces.ts';
import { terminateConflicts } from './replication/conflicts.ts';
import { disconnectStandby } from './replication/disconnect.ts';
import { FlushWatch } from './replication/flush-watch.ts';
import { LogicalSlotsWorker } from './replication/logical-worker.ts';
import { restartpointOn } from './replication/restartpoint.ts';
import { resumeReplay } from './replication/resume-replay.ts';
import { SegmentSwitches } from './replication/segment-switches.ts';
import {
  awaitDroppedCopies,
  awaitSlotCopies,
  protectedSlots,
  slotsAfterShutdown,
} from './replication/slot-sync.ts';
import { changeSlots } from './replication/slots.ts';
import { Subscriptions } from './replication/subscriptions.ts';
import { endSender, setSynchronousNames } from './replication/synchronous.ts';
import { WaitingCommits } from './replication/waiting-commits.ts';
import { imageLacks } from './requirements/packages.ts';
import { abandonRecovery } from './rewind/crash-recovery.ts';
import { rewindServer } from './rewind/rewind.ts';
import { dataVersion } from './sql/connect.ts';
import { readUsers, type Users } from './sql/encryption.ts';
import { type Changeable, localSession } from './sql/local-session.ts';
import { Upstreams } from './sql/upstream-pool.ts';
import { changeUsers } from './sql/users.ts';
import { readHistory } from './wal/history.ts';
import { askAndCompare } from './wal/same-wal.ts';

/** Timeout for reading one file, ms. */
const FILE_MS = 2000;
/** Time for tools left by a previous run of the daemon to exit, ms. */
const LEFTOVER_TOOLS_MS = 5000;

/** Surrounds each start and promotion, and so can keep clients out of the new server. */
export interface Admission {
  starting(as: 'primary' | 'standby', start: () => Promise<void>): Promise<void>;
  promoting<T>(promote: () => Promise<T>): Promise<T>;
}

export class LocalPostgres implements Postgres {
  readonly archive: ArchiveKeeper;
  readonly diagnostics: DiagnosticsReader;
  readonly discarded: DiscardedWal;
  readonly statistics: StatisticsReader;
  /** Clones skip the other replica methods, whose backups may be of an abandoned history. */
  requiresBasebackup = false;
  /** A restore in place supplies it. */
  reuseData: ReuseData | undefined;
  /** The daemon supplies it, because it needs the repository and the other members. */
  planReplica: ReplicaPlanner = () => Promise.reject(new PostgresError('backups are not set up'));
  /** The daemon supplies it, because it needs the other members. */
  awaitTurn: AwaitTurn = () => Promise.resolve();
  /** The daemon supplies it, because it needs the member's status. */
  admission: Admission = { starting: (_as, start) => start(), promoting: (promote) => promote() };
  readonly #parts: Parts;
  readonly #probe: ServerProbe;
  readonly #logical: LogicalSlotsWorker;
  readonly #commits: WaitingCommits;
  readonly #subscriptions: Subscriptions;
  readonly #switches: SegmentSwitches;
  readonly #bypass: RestoreBypass;
  readonly #restoreProbe: RestoreProbe;
  readonly #listeners: HintListener[] = [];
  #cleanup: Promise<void> | null = null;
  #markerSearch: Promise<WorkMarker | null> | null = null;
  /** The last cleanup error that was logged, so that it is not repeated. */
  #cleanupError: string | null = null;
  /**
   * True while this object bootstraps, clones or rewinds, so that its own marker is not reported as interrupted work.
   */
  #working = false;
  #resetting = false;
  #bootstrapRefused: BootstrapRefused | null = null;
  /** All parts share this object, so they see the credentials that {@link changeUsers} sets. */
  readonly #options: Changeable;

  /** @throws RangeError `listen` is invalid. @throws PostgresError a certificate or key cannot be used */
  constructor(given: LocalPostgresOptions) {
    readUsers(given);
    const options: Changeable = { ...given };
    this.#options = options;
    const places = placesOf(options);
    const listen = parseListen(options.listen);
    const { clock, log } = options;
    const tools = new Tools(options.binDir, options.binNames, places.stateDir);
    const instance = new Instance(commandsOf(tools), toolSessions);
    const hint: HintListener = (why, code) => {
      for (const listener of this.#listeners) listener(why, code);
    };
    const onExit = (why: string): void => hint(why, 'postmaster-exit');
    const postmaster = new Postmaster(places, instance, onExit, (pid) => {
      for (const warning of adoptionWarnings(pid, postmaster.port, listen.port))
        log('warning', warning);
    });
    const configuration = new Configuration(options, places, listen, tools);
    const server = { options, places, listen, clock, configuration, postmaster };
    const session = localSession(server, () =>
      hint('the session with PostgreSQL ended', 'session-end'),
    );
    const markers = new Markers(places.stateDir);
    this.#commits = new WaitingCommits({
      clock,
      log,
      session,
      instance,
      postmaster,
      flushes: new FlushWatch(server),
    });
    this.#parts = {
      options,
      places,
      listen,
      clock,
      log,
      tools,
      markers,
      instance,
      postmaster,
      suspension: new Suspension(instance, postmaster, (pid) => this.#commits.holds(pid)),
      session,
      configuration,
      upstreams: new Upstreams({
        clock,
        get replication() {
          return options.replication;
        },
        get superuser() {
          return options.superuser;
        },
        get rewind() {
          return options.rewind;
        },
        get loginMs() {
          return timeoutsOf({ configuration }).stallMs;
        },
        database: databaseOf(options),
      }),
    };
    this.#probe = new ServerProbe(this.#parts, hint);
    this.#logical = new LogicalSlotsWorker(this.#parts, hint);
    this.#subscriptions = new Subscriptions(this.#parts);
    this.#switches = new SegmentSwitches(this.#parts);
    this.#bypass = new RestoreBypass(this.#parts);
    this.#restoreProbe = new RestoreProbe(this.#parts);
    this.archive = new ArchiveKeeper(this.#parts);
    this.diagnostics = new DiagnosticsReader(this.#parts, this.archive);
    this.discarded = new DiscardedWal(this.#parts);
    this.statistics = new StatisticsReader(this.#parts, () => [
      ...this.archive.problems,
      ...this.#restoreProbe.problems,
    ]);
  }

  /** For a major upgrade and a restore in place, which work on the data directory outside the HA loop. */
  get parts(): Parts {
    return this.#parts;
  }

  /** The daemon's latest new login to its running server, if that failed. */
  get failedLogin(): FailedLogin | undefined {
    return this.#probe.failedLogin;
  }

  get suspension(): Suspension {
    return this.#parts.suspension;
  }

  /** The command names that this server's processes may have. */
  get commands(): readonly string[] {
    return commandsOf(this.#parts.tools);
  }

  /** See {@link changeUsers}. */
  async changeUsers(users: Users): Promise<void> {
    await changeUsers(this.#parts, this.#options, users);
  }

  async observe(ask: { readonly searchWalEnd: WalSearchDepth }): Promise<PostgresFacts> {
    await this.#cleanUpOnce();
    const facts = await this.#probe.observe(ask.searchWalEnd);
    this.#protectCommits(facts.sql.known && !facts.sql.value.inRecovery ? facts.sql.value : null);
    this.#recycleAfterFirstCheckpoint(facts);
    const archive = this.archive.observe(facts, this.#working);
    const receiver = facts.sql.known ? facts.sql.value.walReceiver : null;
    const streams = receiver?.status === 'streaming';
    if (streams) this.#whileStreaming();
    else if (facts.standbySignal && !this.#working) this.#bypass.doesNotStream();
    if (facts.sql.known && !this.#working)
      this.#restoreProbe.check(streams ? receiver.timeline : null);
    const copyableSlots = this.#logical.copier.copyable;
    return {
      ...facts,
      ...(copyableSlots && { copyableSlots }),
      ...(this.#parts.configuration.failover && { failoverSettings: true }),
      ...(archive && { archive }),
      ...(this.#working && { interrupted: null }),
    };
  }

  async activity(): Promise<Activity | null> {
    const activity = await this.#probe.activity();
    this.#protectCommits(activity);
    return activity;
  }

  pace(): PostgresFacts['pace'] {
    return this.#probe.pace();
  }

  commitsWereHeld(): boolean {
    return this.#commits.wereHeld;
  }

  /**
   * Returns one message for each program that is missing or does not match the data directory's version. The daemon
   * checks this at startup, before a failover needs the programs.
   */
  async missingTools(wanted: readonly ToolName[]): Promise<readonly string[]> {
    const { places } = this.#parts;
    // A damaged PG_VERSION must not ask for the programs of another version.
    const isDamaged = await findDamagedFiles(places, false).then(Boolean, () => false);
    const version = isDamaged ? null : await dataVersion(places).catch(() => null);
    const missing = this.#parts.tools.missing(wanted, version);
    if (version === null) return missing;
    const lacking = imageLacks(version);
    if (missing.length > 0) return lacking === null ? missing : [lacking];
    const wrong = await wrongVersion(this.#parts, version);
    return wrong === null ? [] : [lacking ?? wrong];
  }

  async askUpstream(
    upstream: Upstream,
    timeoutMs: number,
    how?: UpstreamQueryOptions,
  ): Promise<UpstreamFacts> {
    const facts = await askAndCompare(this.#parts, upstream, timeoutMs, how);
    if (upstream.remote === undefined && facts.hasWal !== false) this.#bypass.upstreamAnswers();
    return facts;
  }

  onHint(listener: HintListener): void {
    this.#listeners.push(listener);
  }

  get needsValidation(): boolean {
    return this.#parts.configuration.needsValidation;
  }

  get needsReload(): boolean {
    const { configuration, postmaster } = this.#parts;
    return configuration.reloadRequested && postmaster.current() !== null;
  }

  /**
   * Makes the next {@link configure} reload the server and validate rejected settings again. The operator may have
   * edited a file that Tenure does not write, or installed a missing locale.
   */
  requestReload(): void {
    this.#parts.configuration.forgetValidation();
    this.#parts.configuration.reloadRequested = true;
  }

  async configure(settings: ServerSettings): Promise<void> {
    this.#parts.configuration.settings = settings;
    if (!this.#working) await applySettings(this.#parts);
  }

  async bootstrap(progress: Progress, signal: AbortSignal): Promise<BootstrapOutcome> {
    await this.#cleanUpOnce();
    if (this.#bootstrapRefused !== null) throw this.#bootstrapRefused;
    try {
      return await this.#work(async () => await bootstrapServer(this.#parts, progress, signal));
    } catch (error) {
      if (error instanceof BootstrapRefused) this.#bootstrapRefused = error;
      throw error;
    }
  }

  async start(
    as: 'primary' | 'standby',
    upstream: Upstream | null,
    timeoutMs: number,
    progress: Progress,
    signal: AbortSignal,
    behindGate = false,
    whileAdvancing = false,
  ): Promise<void> {
    await this.#refuseUnfinished();
    if (upstream?.remote === 'leader') await this.archive.afterDemotion();
    if (as === 'standby') await this.archive.beforeStandbyStart();
    if (as === 'standby') await this.#logical.copier.beforeStandbyStart(upstream, signal);
    const request = { as, upstream, timeoutMs, progress, signal, behindGate, whileAdvancing };
    await this.admission.starting(as, () =>
      this.#bypass.starting(as, () => startServer(this.#parts, request)),
    );
  }

  async openClientGate(): Promise<void> {
    await openGate(this.#parts);
  }

  async stop(mode: 'fast' | 'immediate', options: Omit<StopRequest, 'mode'>): Promise<void> {
    await stopServer(this.#parts, { mode, ...options });
  }

  async prepareStop(how: StopPreparation): Promise<void> {
    await prepareStop(this.#parts, how);
  }

  async fillSegment(candidates: readonly string[], goesOn: () => boolean): Promise<void> {
    await this.#switches.beforeShutdown(candidates, goesOn);
  }

  async protectedSlots(): Promise<Readonly<Record<string, string>>> {
    return await protectedSlots(this.#parts);
  }

  async logicalSlotsOnDisk(): Promise<SlotsOnDisk | null> {
    return await slotsAfterShutdown(this.#parts);
  }

  async awaitSlotCopies(
    candidates: readonly Upstream[],
    onWait: () => void,
  ): Promise<readonly Upstream[]> {
    const ready = await awaitSlotCopies(this.#parts, candidates, onWait);
    await awaitDroppedCopies(this.#parts, ready, onWait);
    return ready;
  }

  async archiver(): Promise<ArchiverFacts | null> {
    return await archiverFacts(this.#parts);
  }

  async checkpoint(stallMs: number): Promise<void> {
    await checkpointServer(this.#parts, stallMs);
  }

  async walSinceCheckpoint(): Promise<number | null> {
    return await walSinceCheckpoint(this.#parts);
  }

  async restartpointOn(standby: Upstream, limitMs: number): Promise<void> {
    await restartpointOn(this.#parts, standby, limitMs);
  }

  expectSwitchover(): void {
    this.#bypass.beforeStreamEnds();
  }

  async promote(...how: Parameters<Postgres['promote']>): Promise<number> {
    const [claim, stallMs, , , { archiveWaitMs, expectsRewind = false } = {}] = how;
    this.#parts.configuration.temporary.expectsRewind = expectsRewind;
    const histories = this.#restoreProbe.historiesFrom(claim ?? 0);
    const timeline = await this.admission.promoting(() =>
      this.#bypass.promoting({ archiveWaitMs, stallMs, histories }, () =>
        promoteServer(this.#parts, (replayed) => this.#probe.timeline(replayed), ...how),
      ),
    );
    const running = this.#parts.postmaster.current();
    if (running !== null) signalProcess(running, 'SIGHUP');
    await this.archive.promoted(timeline);
    return timeline;
  }

  async follow(upstream: Upstream | null): Promise<boolean> {
    const changed = await followUpstream(this.#parts, upstream);
    if (changed && upstream !== null && upstream.remote === undefined)
      this.#bypass.whileConnecting();
    return changed;
  }

  async disconnect(): Promise<void> {
    this.#bypass.beforeStreamEnds();
    await disconnectStandby(this.#parts);
  }

  async resumeReplay(): Promise<void> {
    await resumeReplay(this.#parts);
  }

  async terminateConflicts(when: string): Promise<void> {
    await terminateConflicts(this.#parts, when);
  }

  noteTakeover(timeline: number): void {
    this.archive.takeoverTimeline = timeline;
  }

  async clone(...how: Parameters<Postgres['clone']>): Promise<string | undefined> {
    await this.#cleanUpOnce();
    // If a complete copy cannot be moved into place, as on a full disk, the next cleanup moves it.
    this.#cleanup = null;
    return await this.#work(async () => {
      const [from, progress, signal, basebackup, oldData] = how;
      const walDir = oldData === 'discard' ? configuredWalDir(this.#parts) : null;
      if (walDir !== null && !(await exists(this.#parts.places.wal)))
        await saveOrphanedWal(this.#parts, walDir);
      await this.archive.saveBacklog({ progress, signal });
      return await cloneServer(this.#parts, from, progress, signal, {
        basebackup: basebackup || this.requiresBasebackup,
        oldData,
        awaitTurn: this.awaitTurn,
        planReplica: this.planReplica,
        reuseData: this.reuseData,
        keepWal: (target) => this.discarded.keep(target, progress, signal),
      });
    });
  }

  async rewind(...how: Parameters<Postgres['rewind']>): Promise<void> {
    await this.#refuseUnfinished();
    await this.#work(async () => {
      const [from, progress, signal = new AbortController().signal] = how;
      await this.#bypass.end();
      await this.archive.saveBacklog({ progress, signal });
      await rewindServer(this.#parts, from, progress, signal, (target) =>
        this.discarded.keep(target, progress, signal),
      );
    });
  }

  async slots(change: SlotChange): Promise<void> {
    await this.#logical.change(change);
    await changeSlots(this.#parts.session, change);
  }

  async setSynchronousNames(
    names: string | null,
    timeoutMs: number,
  ): ReturnType<Postgres['setSynchronousNames']> {
    return await setSynchronousNames(this.#parts, names, timeoutMs);
  }

  async terminateWalSender(pid: number, startedAt: string): Promise<void> {
    await endSender(this.#parts, pid, startedAt);
  }

  async history(timeline: number): ReturnType<Postgres['history']> {
    const { clock, places } = this.#parts;
    return await within(
      clock,
      FILE_MS,
      'reading the timeline history',
      readHistory(places.wal, timeline),
    );
  }

  killEverything(): { readonly signalled: number } {
    return this.#signalAll((postmaster) => this.#parts.instance.kill(postmaster));
  }

  freezeEverything(): { readonly signalled: number } {
    return this.#signalAll((postmaster) => this.#parts.instance.freeze(postmaster));
  }

  markStandby(): Promise<void> {
    return leaveStandby(this.#parts);
  }

  isStandbyOnDisk(): Promise<boolean> {
    return filesShowStandby(this.#parts);
  }

  signalStop(mode: 'fast' | 'immediate'): void {
    if (this.#parts.suspension.kill()) return;
    const running = this.#parts.postmaster.findSync();
    if (running !== null) signalProcess(running, mode === 'fast' ? 'SIGINT' : 'SIGQUIT');
  }

  async killOrphans(timeoutMs: number): Promise<number> {
    return await killOrphanedProcesses(this.#parts, timeoutMs);
  }

  async close(): Promise<void> {
    this.#commits.close();
    this.#switches.follow(null);
    void this.#bypass.end();
    this.statistics.close();
    this.#logical.close();
    await this.archive.close();
    this.#parts.session.close();
    this.#parts.upstreams.close();
    this.#probe.close();
    await removeUnusedStubs(this.#parts);
  }

  /** @param primary null: the server is a standby, or has not answered */
  #protectCommits(primary: Pick<Activity, 'synchronousStandbyNames' | 'currentLsn'> | null): void {
    const waitsForStandbys = Boolean(primary?.synchronousStandbyNames);
    this.#commits.follow(waitsForStandbys);
    if (waitsForStandbys) this.#subscriptions.follow();
    this.#switches.follow(primary);
  }

  #recycleAfterFirstCheckpoint({ sql, control }: PostgresFacts): void {
    const { configuration } = this.#parts;
    if (!configuration.temporary.expectsRewind || !sql.known || !control.known) return;
    if (sql.value.inRecovery || control.value.timeline !== sql.value.timeline) return;
    configuration.temporary.expectsRewind = false;
    configuration.reloadRequested = true;
  }

  /** Prepares for a promotion ahead of time, while no client is waiting. */
  #whileStreaming(): void {
    this.#bypass.streams();
    this.#resetStandbyNames();
  }

  /** Runs in the background, one call at a time, because the disk may hang. */
  #resetStandbyNames(): void {
    if (this.#resetting || this.#working) return;
    this.#resetting = true;
    const done = (): void => {
      this.#resetting = false;
    };
    resetStandbyNames(this.#parts).then(done, done);
  }

  #signalAll(send: (postmaster: ReturnType<Postmaster['findSync']>) => number): {
    readonly signalled: number;
  } {
    try {
      return { signalled: send(this.#parts.postmaster.findSync()) };
    } catch (error) {
      // The caller may release the leader key next, so it must not assume that the processes are dead.
      throw new PostgresError(`cannot signal the processes of PostgreSQL: ${messageOf(error)}`);
    }
  }

  async #work<T>(work: () => Promise<T>): Promise<T> {
    if (this.#working) throw new PostgresError('other work on the data directory is in progress');
    this.#working = true;
    try {
      return await work();
    } finally {
      this.#working = false;
    }
  }

  /** Refuses a data directory that a clone or rewind left incomplete (S7, field D48). */
  async #refuseUnfinished(): Promise<void> {
    await this.#cleanUpOnce();
    const marker = await this.#parts.markers.read();
    // Once a finished clone is being swapped in, the old directory is obsolete and must not be written to.
    const beside = marker !== null && marker.folder !== null && !marker.swapping;
    const kind = beside ? marker.replaces : (marker?.kind ?? null);
    if (marker === null || kind === null) return;
    const cause =
      marker.swapping && this.#cleanupError !== null
        ? ` (${this.#cleanupError}); the daemon finishes it once that is repaired`
        : '';
    throw new PostgresError(
      `cannot use the data directory: a ${kind} started at ${marker.startedAt} and never finished${cause}`,
    );
  }

  /** Finishes or discards an interrupted clone. Runs once at startup and again after each clone. */
  async #cleanUpOnce(): Promise<void> {
    if (this.#working) return;
    this.#cleanup ??= this.#cleanUpInterruptedWork().catch((error: unknown) => {
      this.#cleanup = null;
      const why = messageOf(error);
      if (why !== this.#cleanupError)
        this.#parts.log(
          'error',
          `cannot clean up after interrupted work on the data directory: ${why}`,
        );
      this.#cleanupError = why;
    });
    await this.#cleanup;
  }

  /** Reconstructs a lost work marker and saves it. Callers share one search, because the disk may hang. */
  async #lostMarker(): Promise<WorkMarker | null> {
    const { clock, markers, places } = this.#parts;
    this.#markerSearch ??= lostMarker(places).finally(() => {
      this.#markerSearch = null;
    });
    const marker = await within(clock, FILE_MS, 'the data directory', this.#markerSearch);
    if (marker !== null) await markers.begin(marker);
    return marker;
  }

  /** @throws PostgresError the cleanup is not possible now; nothing was changed, and it will be retried */
  async #cleanUpInterruptedWork(): Promise<void> {
    const { markers, places, log, postmaster } = this.#parts;
    const marker = (await markers.read()) ?? (await this.#lostMarker());
    if (marker !== null) {
      const ended = await killLeftoverTools(this.#parts, LEFTOVER_TOOLS_MS);
      if (ended > 0) log('info', `killed ${ended} processes of an unfinished ${marker.kind}`);
    }
    if (marker !== null && (await isReplacedCluster(this.#parts, marker))) {
      log(
        'warning',
        `keeping ${places.dataDir}: it holds a different cluster from the one created by the unfinished bootstrap of ${marker.startedAt}`,
      );
      await markers.end();
    }
    if (marker?.recovering === true) await abandonRecovery(this.#parts);
    if (marker?.kind === 'clone' && marker.folder !== null) {
      if (marker.swapping) {
        // An operator may have started the old directory, which must not be moved while a server uses it.
        const found = await postmaster.find();
        if (found.kind !== 'none') {
          const why =
            found.kind === 'alive' ? `PostgreSQL is running (pid ${found.pid})` : found.why;
          throw new PostgresError(
            `cannot move the clone of ${marker.startedAt} into place: ${why}`,
          );
        }
        log('info', `moving the finished clone of ${marker.startedAt} into place`);
        await finishSwap(places, markers, marker);
      } else {
        log(
          'info',
          `discarding the unfinished clone of ${marker.startedAt}; the data directory is unchanged`,
        );
        await emptyUnused(marker.elsewhere ?? [], places.dataDir);
        await markers.abandon(marker);
      }
    }
    // This may take minutes, so it runs in the background.
    removeLeftovers(places, log).catch((error: unknown) => log('warning', messageOf(error)));
  }
}

function commandsOf(tools: Tools): readonly string[] {
  return ['postgres', 'postmaster', tools.nameOf('postgres')];
}
