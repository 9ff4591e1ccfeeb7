/**
 * The interface through which the HA loop observes and controls the local PostgreSQL. The simulator implements it too.
 * Implementations make no decisions about the cluster.
 */

import { TimeoutError } from '../base/clock.ts';
import type { ProcessIdentity } from '../base/proc.ts';
import type { Activity } from '../core/model/activity.ts';
import type { Backup } from '../core/model/backup.ts';
import type { LogicalSlotsChange } from '../core/model/logical-slots.ts';
import type {
  JobStage,
  PostgresFacts,
  SlotsOnDisk,
  Upstream,
  UpstreamFacts,
  WalPoint,
} from '../core/model/model.ts';
import type { KeptSlot } from '../core/model/settings.ts';
import type { CustomMethod, ToolOptions } from './options.ts';

export interface SlotChange extends LogicalSlotsChange {
  readonly create: readonly string[];
  readonly drop: readonly string[];
  readonly renew?: readonly string[];
  /** Target LSNs by slot name. */
  readonly advance: Readonly<Record<string, number>>;
}

/** The server's effective configuration, merged from the dynamic and the local configuration. */
export interface ServerSettings {
  /** `postgresql.parameters`, values as text. */
  readonly parameters: Readonly<Record<string, string>>;
  /** If null, the section is not set and the file is left unchanged. */
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
  /** `tenure.disk_reserve` */
  readonly diskReserveBytes?: number | undefined;
  /** From `tenure.client_networks`. Other addresses are rejected before any pg_hba rule. */
  readonly admittedNetworks?: readonly string[];
  /** The daemon may bypass restore_command. Absent in a standby cluster, which may have no other source of WAL. */
  readonly skippableRestore?: true;
  /** The cluster is linked with another site, which may write its own timelines to the same archive. */
  readonly sharesArchive?: true;
  /** restore_command, archive_cleanup_command, recovery_min_apply_delay and the like. */
  readonly recoveryConf: Readonly<Record<string, string>>;
  /** From `tenure.backup`. The operator's settings override them, whichever file those are in. */
  readonly archiveDefaults?: Readonly<Record<string, string>>;
  /** The site is in a drill, or has not led since one. The daemon then sets no WAL aside for the archive. */
  readonly drill?: 'open' | 'ended';
  readonly useSlots: boolean;
  /** Logical slots to copy from the primary when a standby starts without them. */
  readonly copiedSlots?: readonly KeptSlot[];
  /** `tenure.keep_logical_slots` */
  readonly keepsConsumerSlots?: true;
  /** What maintains this member's copies of failover slots. Absent: it keeps none. */
  readonly failoverCopies?: 'postgres' | 'daemon';
  /** If true, only {@link Postgres.setSynchronousNames} sets synchronous_standby_names; `parameters` cannot. */
  readonly synchronous: boolean;
  /** Settings that apply only to a primary or only to a standby. */
  readonly byRole?: { readonly [R in 'primary' | 'replica']: RoleSettings };
  /** Replaces `byRole.replica` on a standby leader. Present only in a standby cluster. */
  readonly standbyLeader?: RoleSettings & {
    /** The slot on the remote primary. */
    readonly slotName: string | null;
    readonly applyDelay: string | null;
  };
  /** How replicas are created; default: with pg_basebackup. */
  readonly replicaCreation?: ReplicaCreationSettings;
  readonly timeouts?: Timeouts;
}

export interface PromotionOptions {
  /** The timeout for each query, ms. */
  readonly queryMs?: number;
  /** Called whenever the promotion has advanced. */
  readonly onProgress?: () => void;
  /** How long the WAL archive may deliver nothing, ms. 0: it is not needed. Absent: it is never bypassed. */
  readonly archiveWaitMs?: number;
  /** The former primary did not shut down cleanly, so it is likely to need pg_rewind. */
  readonly expectsRewind?: boolean;
}

/** The operator's `tenure.*_timeout` settings for long operations (rule S11), ms. */
export interface Timeouts {
  readonly stallMs?: number | undefined;
  readonly stopMs?: number | undefined;
  readonly scriptMs?: number | undefined;
  readonly rewindMs?: number | undefined;
  readonly cloneMs?: number | undefined;
  /** `tenure.hang_timeout`; absent: not set. */
  readonly hangMs?: number | undefined;
}

/** Overrides of the common settings for one role. A null field overrides nothing. */
export interface RoleSettings {
  readonly parameters: Readonly<Record<string, string>>;
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
}

export interface ReplicaCreationSettings {
  /** In the order in which they are tried. */
  readonly replicaMethods: readonly ('basebackup' | CustomMethod)[];
  readonly basebackup: ToolOptions;
  /** Options for pg_rewind. */
  readonly rewind: ToolOptions;
}

/** Options of {@link Postgres.askUpstream}. */
export interface UpstreamQueryOptions {
  /** How long the connection stays open for the next query (F4), ms. */
  readonly keepMs?: number;
  /** Also checks whether a primary still has the WAL from this LSN on. */
  readonly walAt?: number;
  /** The end of the stopped local server's WAL. Also checks whether a primary has the same WAL up to there. */
  readonly walEnd?: WalPoint;
  /**
   * For jobs: wait for a slow login, up to `tenure.stall_timeout`. Otherwise the call fails when the login
   * outlasts its timeout, and the login continues for the next call.
   */
  readonly waitForLogin?: boolean;
  /** Cancels the wait for a login. */
  readonly signal?: AbortSignal | undefined;
  /** The connection stays open until this aborts. */
  readonly keepUntil?: AbortSignal;
}

/**
 * The `keepMs` for a server that this standby is about to stream from. It covers a few consecutive queries, and then
 * frees the walsender, which may be the last one available.
 */
export const BRIEF_KEEP_MS = 100;

/** Reports a job's progress. `phase` and `percent` are for display; rules read `stage`, which defaults to `other`. */
export type Progress = (phase: string, percent?: number, stage?: JobStage) => void;

export interface StopPreparation {
  /** Members that may take over; they stay connected when all of them are stalled. */
  readonly candidates?: readonly string[];
  /** How long logical subscribers may work off their backlog, ms; default: 0. */
  readonly catchUpMs?: number;
  /** The archiver finishes its current file now, and starts no other. */
  readonly stopArchiver?: boolean;
}

export interface ArchiverFacts {
  /** The archiver uses an archive_library, which the daemon cannot run. */
  readonly library: boolean;
  /** The number of files that wait to be archived. */
  readonly backlog: number;
}

export interface BootstrapOutcome {
  readonly systemIdentifier: string;
}

/** Stops all processes of a primary with SIGSTOP. Any request to shut a suspended server down kills it. */
export interface ServerSuspension {
  readonly active: boolean;
  /** Does nothing without a postmaster. @throws Error the processes cannot be listed */
  begin(): void;
  /** Continues the suspension that an earlier daemon began, if the postmaster is stopped. @throws as {@link begin} */
  adopt(): void;
  /** @throws as {@link begin} */
  end(): void;
}

/** `unbroken` takes longer: it reads every record since the last checkpoint, and so stops at a gap. */
export type WalSearchDepth = boolean | 'unbroken';

export interface Postgres {
  readonly suspension?: ServerSuspension;

  /**
   * Collects the server's state in about 2.5 s at most, and never rejects. A fact that cannot be read is reported as
   * unknown, never as absent. `searchWalEnd` also finds the end of a stopped server's WAL, which means reading it from
   * the last checkpoint on.
   */
  observe(ask: { readonly searchWalEnd: WalSearchDepth }): Promise<PostgresFacts>;

  /**
   * One cheap query of a running primary. Null: only {@link observe} can tell its state, because something failed or
   * the configuration was reloaded. Does not reject, but may never end while the disk hangs.
   */
  activity(): Promise<Activity | null>;

  /** Whether this primary's commits have waited unusually long for its standbys in the last seconds. Causes no I/O. */
  commitsWereHeld?(): boolean;

  /** As in `PostgresFacts`, but of this moment. Reads only /proc. */
  pace?(): PostgresFacts['pace'];

  /**
   * Queries another server with IDENTIFY_SYSTEM and TIMELINE_HISTORY.
   * @throws PostgresError
   */
  askUpstream(
    upstream: Upstream,
    timeoutMs: number,
    how?: UpstreamQueryOptions,
  ): Promise<UpstreamFacts>;

  /**
   * Registers a listener for events such as the postmaster's exit or the end of the persistent session. An event is a
   * reason to observe again, but proves nothing.
   */
  onHint(listener: HintListener): void;

  /**
   * True if PostgreSQL has not yet validated the current settings and an attempt is due. Calling `configure` with the
   * same settings makes that attempt.
   */
  readonly needsValidation?: boolean;

  /** A reload was requested while the server was starting or busy. Calling `configure` again makes up for it. */
  readonly needsReload?: boolean;

  /**
   * Writes the configuration files, and reloads a running server if they changed. Like the other methods that write
   * them for the HA loop, it stops waiting for a hung disk. The write then continues, and later writes queue behind it.
   * @throws PostgresError, TimeoutError not done in 5 s, or an earlier change is not done yet
   */
  configure(settings: ServerSettings): Promise<void>;

  /** Runs initdb, configures and starts the server, creates users and runs post_bootstrap, all under a work marker. */
  bootstrap(progress: Progress, signal: AbortSignal): Promise<BootstrapOutcome>;

  /**
   * Kills orphans, starts the server and waits up to `timeoutMs` until it accepts connections. `primary` removes
   * standby.signal, and `standby` writes it. With `behindGate`, the server starts behind the client gate: it admits only the
   * daemon's users and standbys until {@link openClientGate}. If the gate cannot be set up, that is logged and the server
   * starts without it.
   * @throws PostgresError the server exited or is not ready in time
   */
  start(
    as: 'primary' | 'standby',
    upstream: Upstream | null,
    timeoutMs: number,
    progress: Progress,
    signal: AbortSignal,
    behindGate?: boolean,
    /** `timeoutMs` counts from the last progress of recovery. */
    whileAdvancing?: boolean,
  ): Promise<void>;

  /**
   * Opens the client gate, so that the operator's pg_hba rules apply. Does nothing if it is open. @throws PostgresError
   */
  openClientGate(): Promise<void>;

  /**
   * Stops the server and waits until all its processes are gone.
   * With `becomeStandby`, a fast stop begins only after standby.signal is on disk (rule S8). An immediate stop is an
   * emergency, so it signals first and then writes the file if it can.
   * A fast stop calls `onShutDown` with the shutdown LSN as soon as pg_control says "shut down". It then terminates the
   * remaining walsenders and anything else that delays the postmaster's exit (rule F4).
   * @throws PostgresError a process survived SIGKILL, or a fast stop could not begin
   */
  stop(
    mode: 'fast' | 'immediate',
    options: {
      readonly becomeStandby: boolean;
      /** Fast stop: longest time without progress. Immediate stop: time until SIGKILL. In ms. */
      readonly timeoutMs: number;
      /** Fast stop: limit for all of it, ms; absent: none. */
      readonly limitMs?: number | undefined;
      readonly onProgress?: () => void;
      /** Fast stop: once it returns false the archiver only finishes its current file. Default: `becomeStandby`. */
      readonly awaitArchiver?: () => boolean;
      readonly onShutDown?: (end: WalPoint) => void;
      /**
       * Fast stop: while this returns true, walsenders may keep delivering the shutdown checkpoint. The timeout still
       * applies.
       */
      readonly holdSenders?: () => boolean;
      /**
       * Fast stop: the failover candidates, which need the shutdown checkpoint. Walsenders of other readers may delay
       * the stop by only a few seconds.
       */
      readonly failoverCandidates?: readonly string[];
      /** Fast stop: a logical reader gets all those seconds, even if it could resume on a candidate. */
      readonly awaitsConsumers?: true;
    },
  ): Promise<void>;

  /** Before a fast stop, while serving: disconnects stalled WAL readers. Never rejects. Absent: nothing to do. */
  prepareStop?(how: StopPreparation): Promise<void>;

  /**
   * Fills the current WAL segment while clients are served, if the shutdown would pad it for the archive. Never rejects.
   * @param goesOn false ends the work
   */
  fillSegment?(candidates: readonly string[], goesOn: () => boolean): Promise<void>;

  /** The logical slots that the standbys are to copy at this moment, each with its `SlotFacts.definition`. Never rejects. */
  protectedSlots?(): Promise<Readonly<Record<string, string>>>;

  /** The logical slots after a clean shutdown. Null: unknown. Never rejects. */
  logicalSlotsOnDisk?(): Promise<SlotsOnDisk | null>;

  /**
   * Waits until a candidate has a usable copy of every failover or copied slot, and returns the candidates that do.
   * They also get time to drop their copies of failover slots that were dropped.
   * @param onWait may throw to end the wait
   * @throws NotBegun none has in time
   */
  awaitSlotCopies?(
    candidates: readonly Upstream[],
    onWait: () => void,
  ): Promise<readonly Upstream[]>;

  /** Returns the state of the running server's archiver, or null if it is unknown. Never rejects. */
  archiver?(): Promise<ArchiverFacts | null>;

  /** CHECKPOINT while serving. @throws PostgresError it failed, or made no progress for `stallMs` */
  checkpoint(stallMs: number): Promise<void>;

  /** The bytes of WAL since the primary's last checkpoint began, or null if that is unknown. Never rejects. */
  walSinceCheckpoint?(): Promise<number | null>;

  /** Runs a restartpoint on a standby once it has replayed this primary's last checkpoint. Never rejects. */
  restartpointOn?(standby: Upstream, limitMs: number): Promise<void>;

  /** This standby's primary is about to send its last WAL, so the end of the stream is no reason to ask the archive. */
  expectSwitchover?(): void;

  /**
   * Writes placeholder history files up to the reserved timeline minus one (rule S6), promotes, waits until the server
   * accepts writes, and returns its new timeline.
   * `permission` is called with the postmaster just before pg_promote(). If it rejects, or no postmaster is found, this
   * call rejects and nothing is promoted.
   * All received WAL is replayed first; `timeoutMs` limits only the time without replay progress. `onWritable` is
   * called as soon as the server accepts writes; the remaining work affects no client.
   */
  promote(
    reservedTimeline: number | null,
    timeoutMs: number,
    permission: (asked: ProcessIdentity) => Promise<void>,
    onWritable?: (timeline: number) => void,
    options?: PromotionOptions,
  ): Promise<number>;

  /**
   * Points a running standby at `upstream` (null: none) by a reload, after trying to create its slot there. Returns
   * whether anything changed. @throws as {@link configure}
   */
  follow(upstream: Upstream | null): Promise<boolean>;

  /** Like `follow(null)`, but returns only once no walreceiver runs and none can start. @throws as {@link configure} */
  disconnect?(): Promise<void>;

  /** Resumes replay if it is paused. @throws PostgresError */
  resumeReplay?(): Promise<void>;

  /** Terminates the queries that block replay, if any do. `when` ends the log message. @throws PostgresError */
  terminateConflicts?(when: string): Promise<void>;

  /** This timeline began with a takeover, so the old primary may still be archiving (rule S12). */
  noteTakeover?(timeline: number): void;

  /**
   * Clones into a marked directory, and swaps that in when it is complete. The server must not be running.
   * @param basebackup use only pg_basebackup; default: follow `create_replica_methods`
   * @param oldData `keep`: moved aside, or the clone is refused; `discard`: left-over WAL and tablespace directories
   * are cleared too; `damaged`: the copy is made beside the data directory, which is then kept; default: the data directory and what it links to are replaced
   * @returns the name of the source, if that was not `from`
   */
  clone(
    from: Upstream | Backup,
    progress: Progress,
    signal: AbortSignal,
    basebackup?: boolean,
    oldData?: 'keep' | 'discard' | 'damaged',
  ): Promise<string | undefined> | Promise<void>;

  /**
   * Runs pg_rewind under a work marker, then restores the configuration and standby.signal. The server must be stopped.
   */
  rewind(from: Upstream, progress: Progress, signal?: AbortSignal): Promise<void>;

  /** Creates, drops (if inactive), recreates and advances physical slots on the local server. */
  slots(change: SlotChange): Promise<void>;

  /**
   * Sets synchronous_standby_names (null: the operator's value) and waits until every server process uses it. Returns
   * the value in force and the flush LSN at that moment (null in recovery). No commit above that LSN is acknowledged
   * under the old value. No other method weakens the value on a running primary (rule S2).
   * @throws PostgresError the value is not in force after `timeoutMs`; it may still take effect later
   */
  setSynchronousNames(
    names: string | null,
    timeoutMs: number,
  ): Promise<{ readonly names: string; readonly flushedLsn: number | null }>;

  /** Terminates a walsender, if the pid still belongs to the one that started at `startedAt`. @throws PostgresError */
  terminateWalSender(pid: number, startedAt: string): Promise<void>;

  /** Content of `<timeline>.history`, parsed; [] for timeline 1. */
  history(timeline: number): Promise<{
    readonly entries: readonly { timeline: number; switchLsn: number; reason: string }[];
    readonly writtenAt: Date | null;
  }>;

  /**
   * Sends SIGKILL to every process of this instance, including orphans, without waiting (rule S1).
   * @throws PostgresError the processes cannot be listed, so some may be alive
   */
  killEverything(): { readonly signalled: number };
  /** SIGSTOP to every process of this instance: the first half of {@link killEverything}. @throws PostgresError likewise */
  freezeEverything(): { readonly signalled: number };
  /**
   * Called after {@link killEverything}: removes a pending promotion request and writes standby.signal, which a
   * promotion may have removed. Waits up to 1 s for the killed processes and 2 s for each file. Never rejects.
   */
  markStandby(): Promise<void>;
  /**
   * Whether the files alone prove that the server is a standby, which accepts no writes even while it is unresponsive.
   * Returns false if they cannot be read within half a second. Never rejects.
   */
  isStandbyOnDisk(): Promise<boolean>;
  /** SIGINT (fast) or SIGQUIT (immediate) to the postmaster, without waiting. */
  signalStop(mode: 'fast' | 'immediate'): void;
  /** SIGKILL to processes of this data directory that have no living postmaster; waits until they are gone. */
  killOrphans(timeoutMs: number): Promise<number>;

  /** Closes sessions; leaves the server as it is. */
  close(): Promise<void>;
}

/** PostgreSQL or one of its tools failed or timed out. The message names the command and quotes its last output. */
export class PostgresError extends Error {
  override readonly name: string = 'PostgresError';
}

/** The caller stopped waiting for a login, which continues and will serve a later call. */
export class LoginPending extends TimeoutError {
  constructor() {
    super('login still in progress');
  }
}

/** Also finds a {@link LoginPending} that was wrapped to name the server. */
export function isLoginPending(error: unknown): boolean {
  return error instanceof LoginPending || (error instanceof Error && isLoginPending(error.cause));
}

/** The operation failed before it changed anything, for a reason that may be transient. A retry may succeed. */
export class NotBegun extends PostgresError {
  override readonly name = 'NotBegun';
}

/** The start timed out, but the server is still starting. */
export class StillStarting extends PostgresError {
  override readonly name = 'StillStarting';
}

/** A sign that the server has stopped or crashed. With 'postmaster-exit', the hint gives the exit status. */
export type ServerEnd = 'postmaster-exit' | 'session-end';

/** A hint without a code only wakes the HA loop. With one, health checks fail until the next observation. */
export type HintListener = (why: string, code?: ServerEnd) => void;
