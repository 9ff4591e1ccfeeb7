/** What can be seen of a PostgreSQL server, the local one or the leader's. Terms and units: model.ts. */
import type { ArchiveReport } from './archive.ts';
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
  /** `unused`: a copy that has never been started since it was made, by whomever. */
  | { readonly kind: 'cluster'; readonly majorVersion: number; readonly unused?: true }
  /** Exists, is not empty, and is not a PostgreSQL cluster. Never touched. */
  | { readonly kind: 'foreign'; readonly why: string }
  /** `late`: it has not answered in time, as a busy disk may not; nothing is known of it. */
  | { readonly kind: 'unreadable'; readonly why: string; readonly late?: true };

export type PostmasterProcess =
  | { readonly kind: 'none' }
  | {
      readonly kind: 'alive';
      readonly pid: number;
      /** Start time of the process in clock ticks since boot: with the pid, its identity. */
      readonly startTicks: number;
      /** True when this agent did not start it. */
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
  /** Absent: the client reports none. */
  readonly replayLsn?: number;
  /** Physical slot that it streams from; null: none. */
  readonly slotName: string | null;
  /** When the connection was made, as PostgreSQL says it: with the pid, its identity. */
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
  /** Keeps rows from being vacuumed that its consumer still saw (hot_standby_feedback). */
  readonly holdsRows?: true;
  /** Let go for max_slot_wal_keep_size or idle_replication_slot_timeout: it keeps nothing any more, and never will. */
  readonly lost?: true;
  /** Absent: not a logical slot that the daemon manages. */
  readonly mark?: SlotMark;
}

/** Answers of one round of questions to a running PostgreSQL. */
export interface SqlFacts {
  readonly inRecovery: boolean;
  readonly serverVersion: number;
  readonly systemIdentifier: string;
  /** `2026-07-01 12:00:00.123456+00:00` (contract 3.3). */
  readonly postmasterStartTime: string;
  /** Changes under one postmaster only when a child has crashed. Absent: unknown. */
  readonly checkpointerPid?: number;
  /** Primary: its timeline. Standby: that of the walreceiver, else of the latest replayed WAL; null if neither is known. */
  readonly timeline: number | null;
  /** Primary only: flushed position. */
  readonly currentLsn: number | null;
  /** Standby that has had a walreceiver: what came from there, and at least what was replayed. */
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
  /** Standby: an upstream is configured, so that a walreceiver that ends comes back. */
  readonly follows: boolean;
  /** Standby: restore_command is set. */
  readonly hasRestoreCommand?: true;
  /** synchronous_standby_names as the server has it now. */
  readonly synchronousStandbyNames: string;
  /** Some commit waits for standbys. */
  readonly commitsWait: boolean;
  /** Those that do, 500 of them at most: no two commits ever have the same name. */
  readonly waitingCommits: readonly string[];
  /** Settings that wait for a restart. */
  readonly pendingRestart: readonly PendingSetting[];
}

/** A setting whose value in the file is not the one the server runs with (contract 6.6). */
export interface PendingSetting {
  readonly name: string;
  readonly oldValue: string;
  /** `?` when it is not known. */
  readonly newValue: string;
}

export type InterruptedWork = 'bootstrap' | 'clone' | 'rewind';

/** Everything that can be seen of the local PostgreSQL without asking the store. */
export interface PostgresFacts {
  readonly dataDirectory: DataDirectory;
  readonly control: Known<ControlFile>;
  /** `standby.signal` or `recovery.signal` is there. */
  readonly standbySignal: boolean;
  readonly postmaster: PostmasterProcess;
  /** Processes of this data directory that have no living postmaster. They can still acknowledge. */
  readonly orphans: number;
  /** Accepting connections, refusing them while it starts or stops (57P03), or not answering, but with errors of its own. */
  readonly ready: 'accepting' | 'rejecting' | 'no answer';
  /** It was asked, or knocked at, and gave no sign of life in time: how. Absent: it did, or that is not known. */
  readonly silent?: string;
  /** Since when a look at the data disk, or a write to it, has been without an end, monotonic ms. Absent: none is. */
  readonly diskPendingSince?: number;
  readonly sql: Known<SqlFacts>;
  /** A primary that lets in nobody but the daemon's own accounts and standbys (field D39). Absent: everybody whom pg_hba allows. */
  readonly doorShut?: true;
  /** Replay is paused for settings that are lower than on the primary: the least of each that it needs to go on. */
  readonly replayNeeds?: Readonly<Record<string, number>>;
  /** A standby whose WAL disk has no room for another segment. */
  readonly walDiskFull?: true;
  /** Work that a former agent began and did not finish; from our state directory (rule S7). */
  readonly interrupted: InterruptedWork | null;
  /** Identity of the data directory's life, from our state directory (rule S5). */
  readonly incarnation: string | null;
  /** End of the local WAL, looked for only while PostgreSQL is stopped. */
  readonly walEnd: Known<WalPoint>;
  /** Absent: archiving is off and no file is kept aside. */
  readonly archive?: ArchiveReport;
  /** Logical slots that a restart of this standby would copy from the primary, and since when. */
  readonly copyableSlots?: { readonly names: readonly string[]; readonly since: number };
}

export interface WalPoint {
  readonly timeline: number;
  readonly lsn: number;
}

/** What the upstream server itself says, asked over the replication protocol. */
export interface UpstreamFacts {
  readonly name: string;
  readonly systemIdentifier: string;
  readonly timeline: number;
  readonly lsn: number;
  /** History of its timeline: [] on the first one. */
  readonly history: readonly HistoryEntry[];
  readonly inRecovery: boolean;
  /** It has the WAL that a standby here goes on with; absent: not asked, or not known. */
  readonly hasWal?: boolean;
  /** It has our WAL up to its end, or to where it left our timeline; absent: not asked, or not known. */
  readonly sameWal?: boolean;
}

/**
 * A former primary whose place another member has taken. Its next life may ask a store that knows nothing of that: another
 * etcd, a namespace with a slip in it. Its data are a primary's, so nothing but its own record keeps it from leading there,
 * beside the one who does (rule S1).
 */
export interface Successor {
  readonly name: string;
  /** Latest checkpoint of the data here, bytes: with another one they have been in use since. */
  readonly checkpointLsn: number;
}
