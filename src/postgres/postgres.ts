/**
 * The seam to the local PostgreSQL: facts out, work in. Owned by the loop; the simulator implements
 * the same interface. Nothing here decides anything about the cluster.
 */

import { TimeoutError } from '../base/clock.ts';
import type { Activity } from '../core/model/activity.ts';
import type { Backup } from '../core/model/backup.ts';
import type {
  JobStage,
  PostgresFacts,
  Upstream,
  UpstreamFacts,
  WalPoint,
} from '../core/model/model.ts';
import type { LogicalSlot } from '../core/model/settings.ts';
import type { OwnMethod, ToolOptions } from './options.ts';

/** Effective configuration of the server (dynamic over local, as contract 6.1 has it). */
export interface ServerSettings {
  /** `postgresql.parameters`, values as text. */
  readonly parameters: Readonly<Record<string, string>>;
  /** Null: the section is not set, the file stays as it is. */
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
  /** The daemon may bypass restore_command. Absent in a standby cluster, which may have no other source of WAL. */
  readonly skippableRestore?: true;
  /** restore_command, archive_cleanup_command, recovery_min_apply_delay and the like. */
  readonly recoveryConf: Readonly<Record<string, string>>;
  /** From `tenure.backup`. The operator's settings override them, whichever file those are in. */
  readonly archiveDefaults?: Readonly<Record<string, string>>;
  readonly useSlots: boolean;
  /** Logical slots to copy from the primary when a standby starts without them. */
  readonly copiedSlots?: readonly LogicalSlot[];
  /**
   * synchronous_standby_names is the leader's to set, by {@link Postgres.setSynchronousNames}; what
   * `parameters` says of it does not apply.
   */
  readonly synchronous: boolean;
  /** What applies only while the server is a primary, or a standby; absent: the same for both. */
  readonly byRole?: { readonly [R in 'primary' | 'replica']: RoleSettings };
  /** Replaces `byRole.replica` on a standby leader; absent: this is no standby cluster. */
  readonly standbyLeader?: RoleSettings & {
    /** On the remote primary. */
    readonly slotName: string | null;
    readonly applyDelay: string | null;
  };
  /** How replicas are made; absent: with pg_basebackup. */
  readonly making?: MakingSettings;
  readonly timeouts?: Timeouts;
}

/** The operator's `tenure.*_timeout` settings for long work (rule S11), ms; absent: not set. */
export interface PromotionOptions {
  /** Called whenever the promotion has advanced. */
  readonly onProgress?: () => void;
  /** How long the WAL archive may deliver nothing, ms. 0: it is not needed. Absent: it is never bypassed. */
  readonly archiveWaitMs?: number;
}

export interface Timeouts {
  readonly stallMs?: number | undefined;
  readonly stopMs?: number | undefined;
  readonly scriptMs?: number | undefined;
  readonly rewindMs?: number | undefined;
  readonly cloneMs?: number | undefined;
  /** `tenure.hang_timeout`; absent: not set. */
  readonly hangMs?: number | undefined;
}

/** Laid over the settings for everybody; null: nothing of its own. */
export interface RoleSettings {
  readonly parameters: Readonly<Record<string, string>>;
  readonly pgHba: readonly string[] | null;
  readonly pgIdent: readonly string[] | null;
}

export interface MakingSettings {
  /** In the order in which they are tried. */
  readonly replicaMethods: readonly ('basebackup' | OwnMethod)[];
  readonly basebackup: ToolOptions;
  /** Options for pg_rewind. */
  readonly rewind: ToolOptions;
}

/** More than who it is. */
export interface Asking {
  /** The connection is kept for so long, for the next question (F4), ms. */
  readonly keepMs?: number;
  /** Whether a primary has the WAL from this position on, bytes. */
  readonly walAt?: number;
  /** Where the WAL of our stopped server ends: whether a primary has the same before it. */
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
 * For `keepMs`, where we stream from that server next: a few questions come one after the other, and then it may have
 * no walsender to spare for another connection.
 */
export const BRIEFLY_MS = 100;

/** Reports a job's progress. `phase` and `percent` are for display; rules read `stage`, which defaults to `other`. */
export type Progress = (phase: string, percent?: number, stage?: JobStage) => void;

/** A process for as long as it lives: its pid alone comes back. */
export interface ProcessId {
  readonly pid: number;
  readonly startTicks: number;
}

export interface StopPreparation {
  /** Members that may take over; they stay connected when all of them are stalled. */
  readonly candidates?: readonly string[];
  /** How long logical subscribers may work off their backlog, ms; default: 0. */
  readonly catchUpMs?: number;
  /** The archiver finishes its current file now, and starts no other. */
  readonly stopArchiver?: boolean;
}

export interface ArchiverFacts {
  /** It uses an archive_library, which the daemon cannot run. */
  readonly library: boolean;
  /** Files that wait for it. */
  readonly backlog: number;
}

export interface BootstrapOutcome {
  readonly systemIdentifier: string;
}

export interface Postgres {
  /**
   * One round of questions, bounded to about 2.5 s; what gives no answer is unknown, never absent.
   * Does not reject. `searchWalEnd` asks for the end of the local WAL of a stopped server, which
   * reads WAL from the last checkpoint on.
   */
  observe(ask: { readonly searchWalEnd: boolean }): Promise<PostgresFacts>;

  /**
   * One cheap query of a running primary. Null: only {@link observe} can tell its state, because something failed or
   * the configuration was reloaded. Does not reject, but may never end while the disk hangs.
   */
  activity(): Promise<Activity | null>;

  /**
   * Asks another server who it is: IDENTIFY_SYSTEM, TIMELINE_HISTORY; and {@link Asking}.
   * @throws PostgresError
   */
  askUpstream(upstream: Upstream, timeoutMs: number, how?: Asking): Promise<UpstreamFacts>;

  /**
   * Called at once when something happened to the server: its postmaster ended, the kept session
   * closed. A hint to look; never proof.
   */
  onHint(listener: HintListener): void;

  /**
   * PostgreSQL was not asked yet whether it would start with the settings in force, or gave no answer, and it is
   * time to ask: `configure` with the same ones does. Absent: never.
   */
  readonly unjudged?: boolean;

  /**
   * New effective configuration: writes the files, reloads a running server when something changed.
   * Like everything here that writes them for the loop, it lets go of a disk that does not answer: what
   * has begun goes on, and comes to its end before anything later begins.
   * @throws PostgresError, TimeoutError not done in 5 s, or an earlier change is not done yet
   */
  configure(settings: ServerSettings): Promise<void>;

  /** initdb, configuration, start, users, post_bootstrap. Marks its work as unfinished until it ends. */
  bootstrap(progress: Progress, signal: AbortSignal): Promise<BootstrapOutcome>;

  /**
   * Starts and waits until it accepts connections (standby: consistent recovery) or `timeoutMs` ms
   * are over. Ends orphans first. `primary` removes the standby signal, `standby` writes it.
   * `door`: a primary that lets in nobody but the daemon's own accounts and standbys, until
   * {@link openDoor}; where there can be none it says so, and starts without.
   * @throws PostgresError the server ended or is not up in time
   */
  start(
    as: 'primary' | 'standby',
    upstream: Upstream | null,
    timeoutMs: number,
    progress: Progress,
    signal: AbortSignal,
    door?: boolean,
    /** `timeoutMs` counts from the last progress of recovery. */
    whileAdvancing?: boolean,
  ): Promise<void>;

  /** Lets everybody in whom the user's rules let in. Does nothing where the door is open. @throws PostgresError */
  openDoor(): Promise<void>;

  /**
   * Stops and waits until every process of the instance is gone.
   * `becomeStandby`: standby.signal is on disk before the signal of a fast stop is sent, or none is
   * sent (rule S8); an immediate stop is for the worst, signals first and writes it if it can.
   * Fast stop: `onShutDown` is called with the end of the shutdown checkpoint record as soon as
   * pg_control says "shut down", before lingering walsenders end; then they are ended, and what else
   * keeps the postmaster (rule F4).
   * @throws PostgresError something is still there, also after SIGKILL; or a fast stop was not begun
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
       * Fast stop: while it returns true, walsenders are left to deliver the end of the shutdown,
       * however long the postmaster waits for them; the time-out still ends it.
       */
      readonly holdSenders?: () => boolean;
      /**
       * Fast stop: members that are to have that end. Walsenders of others keep clients waiting for a few seconds
       * at most.
       */
      readonly heirs?: readonly string[];
    },
  ): Promise<void>;

  /** Before a fast stop, while serving: disconnects stalled WAL readers. Never rejects. Absent: nothing to do. */
  prepareStop?(how: StopPreparation): Promise<void>;

  /** Of the running server; null: unknown. Never rejects. */
  archiver?(): Promise<ArchiverFacts | null>;

  /** CHECKPOINT while serving. @throws PostgresError it failed, or made no progress for `stallMs` */
  checkpoint(stallMs: number): Promise<void>;

  /**
   * Writes stub histories up to `claim` - 1 (rule S6), promotes, waits until it takes writes.
   * `permission` is asked for when all is prepared, just before PostgreSQL is told to, with the
   * postmaster that will be; where it rejects, or no postmaster is to be seen, so does this, and nothing
   * was promoted. What was received is replayed first, however long that takes: `timeoutMs` is
   * for how long replay may stand still. `onWritable` is called as soon as it takes writes; what is left
   * to do then concerns no client.
   * Returns the timeline that PostgreSQL is on afterwards.
   */
  promote(
    claim: number | null,
    timeoutMs: number,
    permission: (asked: ProcessId) => Promise<void>,
    onWritable?: (timeline: number) => void,
    options?: PromotionOptions,
  ): Promise<number>;

  /**
   * Points a running standby at `upstream` (null: nobody) by reload; creates its slot there first if it can.
   * Returns whether anything changed. @throws as {@link configure}
   */
  follow(upstream: Upstream | null): Promise<boolean>;

  /** Like `follow(null)`, but returns only once no walreceiver runs and none can start. @throws as {@link configure} */
  disconnect?(): Promise<void>;

  /** Ends a pause of replay, if there is one. @throws PostgresError */
  resumeReplay?(): Promise<void>;

  /** Terminates the queries that block replay, if any do. `when` ends the log message. @throws PostgresError */
  endConflicts?(when: string): Promise<void>;

  /** This timeline began with a takeover, so the old primary may still be archiving (rule S12). */
  noteTakeover?(timeline: number): void;

  /**
   * pg_basebackup into a marked folder, swapped in when complete. The server must be stopped or absent.
   * @param basebackup no other method; default: as `create_replica_methods` has it
   * @param oldData `keep`: moved aside, or the clone is refused; `discard`: left-over WAL and tablespace
   * directories are cleared too; default: the data directory and what it links to are replaced
   * @returns the name of the source, if that was not `from`
   */
  clone(
    from: Upstream | Backup,
    progress: Progress,
    signal: AbortSignal,
    basebackup?: boolean,
    oldData?: 'keep' | 'discard',
  ): Promise<string | undefined> | Promise<void>;

  /** pg_rewind, marked before it begins; then configuration and standby.signal again. The server must be stopped. */
  rewind(from: Upstream, progress: Progress, signal?: AbortSignal): Promise<void>;

  /** Physical slots on the local server: created, dropped when inactive, made anew, advanced. */
  slots(change: {
    readonly create: readonly string[];
    readonly drop: readonly string[];
    readonly renew?: readonly string[];
    readonly advance: Readonly<Record<string, number>>;
  }): Promise<void>;

  /**
   * Sets synchronous_standby_names (null: the user's own value) on the running server, and waits until
   * it is in force for every process of it. Returns the value in force, and the flushed position then
   * (null in recovery): nothing above that is acknowledged under the former value.
   * Nothing else weakens the value on a running primary (rule S2).
   * @throws PostgresError it is not in force in `timeoutMs` ms; it may come into force later
   */
  setSynchronousNames(
    names: string | null,
    timeoutMs: number,
  ): Promise<{ readonly names: string; readonly flushedLsn: number | null }>;

  /** Ends the connection of a standby, if it is still the one that began at `startedAt`. @throws PostgresError */
  endSender(pid: number, startedAt: string): Promise<void>;

  /** Content of `<timeline>.history`, parsed; [] for timeline 1. */
  history(timeline: number): Promise<{
    readonly entries: readonly { timeline: number; switchLsn: number; reason: string }[];
    readonly writtenAt: Date | null;
  }>;

  /**
   * SIGKILL to every process of this instance, orphans included, without waiting for anything (rule S1).
   * @throws PostgresError the processes cannot be looked at: some may live
   */
  killEverything(): { readonly signalled: number };
  /** SIGSTOP to every process of this instance: the first half of {@link killEverything}. @throws PostgresError likewise */
  freezeEverything(): { readonly signalled: number };
  /**
   * After {@link killEverything}: no promotion is asked for any more, and standby.signal is there, whatever
   * a promotion had done to it. Waits up to a second for what was killed, and 2 s for each of two files. Never rejects.
   */
  markStandby(): Promise<void>;
  /**
   * Whether its files alone say that it is a standby: then nothing of it takes writes, however long it gives no answer.
   * False as well when they cannot be read within half a second. Never rejects.
   */
  standsBy(): Promise<boolean>;
  /** SIGINT (fast) or SIGQUIT (immediate) to the postmaster, without waiting. */
  signalStop(mode: 'fast' | 'immediate'): void;
  /** SIGKILL to processes of this data directory that have no living postmaster; waits until they are gone. */
  killOrphans(timeoutMs: number): Promise<number>;

  /** Closes sessions; leaves the server as it is. */
  close(): Promise<void>;
}

/** PostgreSQL, or a tool of it, failed or gave no answer; the message says what was run and what it said last. */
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

/** It ended before anything was done, by what may be over soon: it says nothing about the next try. */
export class NotBegun extends PostgresError {
  override readonly name = 'NotBegun';
}

/** The time for a start is over, and the server goes on with it. */
export class StillStarting extends PostgresError {
  override readonly name = 'StillStarting';
}

/** With 'postmaster-exit', `why` gives the postmaster's exit status. With 'server-late', the server may be well. */
export type HintListener = (why: string, code?: 'postmaster-exit' | 'server-late') => void;
