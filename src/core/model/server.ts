/** Observed facts about a PostgreSQL server, the local one or the leader's. See model.ts for terms and units. */

import type { ArchiveReport } from './archive.ts';
import type { Binaries } from './binaries.ts';
import type { BrokenLogins } from './broken-logins.ts';
import type { BadPeriod, Pace } from './degradation.ts';
import type { HistoryEntry } from './history.ts';
import type { Known } from './known.ts';

export type ControlState =
  | 'starting up'
  | 'shut down'
  | 'shut down in recovery'
  | 'shutting down'
  | 'in crash recovery'
  | 'in archive recovery'
  | 'in production'
  | 'unrecognized';

/** What `global/pg_control` says. */
export interface ControlFile {
  readonly systemIdentifier: string;
  readonly state: ControlState;
  /** Timeline of the latest checkpoint. */
  readonly timeline: number;
  /** Start of the latest checkpoint record, bytes. */
  readonly checkpointLsn: number;
  readonly redoLsn: number;
  /** 0 when not in recovery. */
  readonly minRecoveryEndLsn: number;
  readonly minRecoveryEndTimeline: number;
  readonly dataChecksums: boolean;
  readonly walLogHints: boolean;
}

export type DataDirectory =
  | { readonly kind: 'absent' }
  | { readonly kind: 'empty' }
  /** `unused`: the directory is a copy that has never been started. */
  | { readonly kind: 'cluster'; readonly majorVersion: number; readonly unused?: true }
  /** Exists, is not empty, and is not a PostgreSQL cluster, or one with `damagedFiles`. Never touched unasked. */
  | { readonly kind: 'foreign'; readonly why: string }
  /** `late`: the read timed out, as it can on a busy disk, so nothing is known about the directory. */
  | { readonly kind: 'unreadable'; readonly why: string; readonly late?: true };

export type PostmasterProcess =
  | { readonly kind: 'none' }
  | {
      readonly kind: 'alive';
      readonly pid: number;
      /** Start time of the process in clock ticks since boot: with the pid, its identity. */
      readonly startTicks: number;
      /** True if this daemon did not start the postmaster. */
      readonly adopted: boolean;
    }
  | { readonly kind: 'unknown'; readonly why: string };

export interface WalReceiverFacts {
  readonly status: string;
  readonly timeline: number | null;
  /** Upstream as the walreceiver has it. */
  readonly host: string | null;
  readonly port: number | null;
  readonly slotName: string | null;
  readonly latestEndLsn: number | null;
}

export interface WalSenderFacts {
  readonly pid: number;
  readonly applicationName: string;
  readonly userName: string;
  readonly clientAddress: string | null;
  readonly state: string;
  readonly syncState: string;
  readonly syncPriority: number;
  readonly flushLsn: number | null;
  /** How long after the primary the client last flushed WAL. Absent: it has been idle for a while. */
  readonly flushLagMs?: number;
  /** Absent: the client reports none. */
  readonly replayLsn?: number;
  /** Physical slot that it streams from; null: none. */
  readonly slotName: string | null;
  /** The connection's `backend_start`. Together with the pid, it identifies the walsender. */
  readonly startedAt: string;
  /** Time of the client's last reply, by the client's clock. Absent: none yet. */
  readonly repliedAt?: string;
}

/** The daemon's record of a permanent logical slot: the primary's own, or a standby's copy. */
export const SLOT_MARKS = ['original', 'unverified', 'safe'] as const;
export type SlotMark = (typeof SLOT_MARKS)[number];

export interface SlotFacts {
  readonly name: string;
  readonly type: 'physical' | 'logical';
  readonly active: boolean;
  readonly restartLsn: number | null;
  /** Logical only: what its consumer has confirmed. */
  readonly confirmedLsn?: number | null;
  /** The slot holds back vacuum for its consumer (`hot_standby_feedback`). */
  readonly holdsRows?: true;
  /** The slot was permanently invalidated by `max_slot_wal_keep_size` or `idle_replication_slot_timeout`. */
  readonly lost?: true;
  /** Absent: not a logical slot that the daemon manages. */
  readonly mark?: SlotMark;
  /** This server has listed the consumer's slot in `/status` as the primary. It is a copy on a standby, even without a mark. */
  readonly listed?: true;
  /** Logical only: its database, plugin and `two_phase`, which a copy must share. The text is only compared. */
  readonly definition?: string;
  readonly failover?: true;
  /** On a standby, PostgreSQL's worker maintains the slot. The flag stays after a promotion. */
  readonly synced?: true;
  readonly temporary?: true;
  /** Set after a failover that the consumer may have been ahead of. It is safe if it resumes at or below this LSN. */
  readonly forkLsn?: number;
}

/** The logical slots of a stopped server by name, each with its `SlotFacts.definition`. Null: that is unknown. */
export type SlotsOnDisk = ReadonlyMap<string, string | null>;

/** The results of one round of queries to a running PostgreSQL. */
export interface SqlFacts {
  readonly inRecovery: boolean;
  readonly serverVersion: number;
  readonly systemIdentifier: string;
  /** Formatted as in Patroni: `2026-07-01 12:00:00.123456+00:00`. */
  readonly postmasterStartTime: string;
  /** Changes under one postmaster only when a child has crashed. Absent: unknown. */
  readonly checkpointerPid?: number;
  /** Primary: its timeline. Standby: that of the walreceiver, else of the latest replayed WAL; null if neither is known. */
  readonly timeline: number | null;
  /** Primary only: flushed position. */
  readonly currentLsn: number | null;
  /** On a standby that has had a walreceiver: the received LSN, and at least the replayed one. */
  readonly receiveLsn: number | null;
  readonly replayLsn: number | null;
  readonly replayTimestamp: string | null;
  readonly replayPaused: boolean;
  /** Standby: replay waits for a conflicting query. */
  readonly replayBlocked?: true;
  /** Standby: recovery_min_apply_delay; absent: none. */
  readonly applyDelayMs?: number;
  readonly walReceiver: WalReceiverFacts | null;
  readonly walSenders: readonly WalSenderFacts[];
  readonly slots: readonly SlotFacts[];
  /** Standby: an upstream is configured, so PostgreSQL restarts a walreceiver that exits. */
  readonly follows: boolean;
  /** Standby: restore_command is set. */
  readonly hasRestoreCommand?: true;
  /** synchronous_standby_names as the server has it now. */
  readonly synchronousStandbyNames: string;
  /** synchronized_standby_slots; absent: empty. */
  readonly standbySlots?: readonly string[];
  /** Some commit waits for standbys. */
  readonly commitsWait: boolean;
  /** Identifiers of up to 500 waiting commits. An identifier is never reused. */
  readonly waitingCommits: readonly string[];
  /** Settings that wait for a restart. */
  readonly pendingRestart: readonly PendingSetting[];
}

/** A setting whose configured value differs from the one that the server runs with. */
export interface PendingSetting {
  readonly name: string;
  readonly oldValue: string;
  /** `?` when it is not known. */
  readonly newValue: string;
}

export type InterruptedWork = 'bootstrap' | 'clone' | 'rewind';

/** Everything that the daemon observes of the local PostgreSQL. */
export interface PostgresFacts {
  readonly dataDirectory: DataDirectory;
  readonly control: Known<ControlFile>;
  /** Damage to PG_VERSION, pg_control or the checkpoint record, with which PostgreSQL cannot start. See `whyUnusable`. */
  readonly damagedFiles?: string;
  /** `standby.signal` or `recovery.signal` is there. */
  readonly standbySignal: boolean;
  readonly postmaster: PostmasterProcess;
  /** The number of processes of this data directory that outlived their postmaster. They can still acknowledge. */
  readonly orphans: number;
  /** `rejecting`: the server refuses connections while it starts or stops (57P03). Its other errors mean `accepting`. */
  readonly ready: 'accepting' | 'rejecting' | 'no answer';
  /** Set if PostgreSQL did not respond in time to a query or connection attempt: a description of the timeout. */
  readonly silent?: string;
  /** Absent: the latest new login worked, or its failure need not affect other clients. */
  readonly brokenLogins?: BrokenLogins;
  /** When the latest new login began. Absent: it failed for any reason, or none has been tried. */
  readonly loginWorkedAt?: number;
  /** New logins have failed for lack of processes, files or memory. `error` is the latest message. */
  readonly shortage?: BadPeriod & { readonly error: string };
  /** Absent: nothing has been measured since PostgreSQL started. */
  readonly pace?: Pace;
  /** Since when a read or write of the data disk has been pending. Absent if none is. */
  readonly diskPendingSince?: number;
  readonly sql: Known<SqlFacts>;
  /** The client gate is closed: this server admits only the daemon's accounts and standbys (field D39). */
  readonly doorShut?: true;
  /** Set if replay is paused because settings are lower than on the primary: the minimum value of each. */
  readonly replayNeeds?: Readonly<Record<string, number>>;
  /** A standby whose WAL disk has no room for another segment. */
  readonly walDiskFull?: true;
  /** A standby that cannot create the first WAL segment of a new timeline, or write its configuration. */
  readonly noRoomToPromote?: true;
  /** Absent: PostgreSQL does not answer, or its files have not been compared yet. */
  readonly binaries?: Binaries;
  /** A job that a previous run of the daemon left unfinished, according to `state_dir` (rule S7). */
  readonly interrupted: InterruptedWork | null;
  /** Identifies the data directory, and changes with every initdb and clone. It is kept in `state_dir` (rule S5). */
  readonly incarnation: string | null;
  /** The end of the local WAL. It is read only while PostgreSQL is stopped. */
  readonly walEnd: Known<WalPoint>;
  /** Absent: archiving is off and no file is kept aside. */
  readonly archive?: ArchiveReport;
  /** postgresql.conf has the daemon's settings for failover slots. */
  readonly failoverSettings?: true;
  /** Logical slots that a restart of this standby would copy from the primary, and since when. */
  readonly copyableSlots?: { readonly names: readonly string[]; readonly since: number };
}

export interface WalPoint {
  readonly timeline: number;
  readonly lsn: number;
}

/** What the upstream server reports over the replication protocol. */
export interface UpstreamFacts {
  readonly name: string;
  readonly systemIdentifier: string;
  readonly timeline: number;
  readonly lsn: number;
  /** History of its timeline: [] on the first one. */
  readonly history: readonly HistoryEntry[];
  readonly inRecovery: boolean;
  /** The upstream still has the WAL that the local standby needs next. Absent if unchecked or unknown. */
  readonly hasWal?: boolean;
  /** The upstream's WAL matches the local WAL up to its end or the switch point. Absent if unchecked or unknown. */
  readonly sameWal?: boolean;
  /** All its WAL senders are in use, so it was asked over an ordinary connection. */
  readonly noFreeSender?: true;
}

/**
 * The member that replaced this former primary. The daemon's next run may connect to an etcd that has no record of
 * that, for example because of a mistyped namespace. The data directory is still a primary's, so only this record keeps
 * the member from becoming a second primary (rule S1).
 */
export interface Successor {
  readonly name: string;
  /** The latest checkpoint of the local data when it was replaced. A different one means that it has run since. */
  readonly checkpointLsn: number;
}
