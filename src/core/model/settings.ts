/** The operator's configuration, in the units that rules use. */
import type { TakeoverSettings } from './takeover.ts';
import { textOf } from './text.ts';

export interface Tags {
  readonly nofailover: boolean;
  /** Default 1; 0 or less means that the member never leads. */
  readonly failoverPriority: number;
  readonly noloadbalance: boolean;
  readonly clonefrom: boolean;
  readonly nostream: boolean;
  /** Never a synchronous standby. */
  readonly nosync: boolean;
  /** Preference as a synchronous standby, default 1; 0 or less means never. */
  readonly syncPriority: number;
  /** Member to follow instead of the leader. */
  readonly replicatefrom: string | null;
  /** All tags as published, including custom ones. */
  readonly raw: Readonly<Record<string, unknown>>;
}

/** A null field matches every slot. */
export interface SlotMatcher {
  readonly name: string | null;
  readonly type: string | null;
  /** A database or a plugin is named. */
  readonly logicalOnly: boolean;
  readonly database?: string;
  readonly plugin?: string;
}

/** A permanent logical slot, as configured. */
export interface LogicalSlot {
  readonly name: string;
  readonly database: string;
  readonly plugin: string;
}

/** A slot of which the standbys keep copies. Of a consumer's own slot, only the name is known. */
export type KeptSlot = LogicalSlot | { readonly name: string };

/** The effective settings of one HA cycle: the dynamic configuration where it is known, and defaults elsewhere. */
export interface Settings {
  readonly ttlMs: number;
  readonly loopWaitMs: number;
  readonly retryTimeoutMs: number;
  /** Bytes. */
  readonly maximumLagOnFailover: number;
  readonly checkTimeline: boolean;
  readonly primaryStartTimeoutMs: number;
  /** Longest delay of the leader race while WAL still arrives; absent or 0: none. */
  readonly primaryRaceBackoffMs?: number;
  /** Absent: `tenure.takeover_after` is not set. */
  readonly takeover?: TakeoverSettings;
  /** `tenure.standby_timeout`; absent: half of ttl. */
  readonly standbyTimeoutMs?: number;
  /** `tenure.hang_timeout`; absent: ttl, and at least 10 s. */
  readonly hangTimeoutMs?: number;
  /** `tenure.log_connections`. */
  readonly logConnections?: true;
  /** `tenure.spread_reads`. */
  readonly spreadReads?: true;
  /** `tenure.use_outdated_indexes`. */
  readonly usesOutdatedIndexes?: true;
  /** `tenure.reads_on_primary`. */
  readonly readsOnPrimary?: true;
  /** The open health checks leave out the roles of replication connections. */
  readonly hidesRoleNames?: true;
  /** `tenure.maximum_lag_on_reads`; absent: no limit. */
  readonly maximumLagOnReadsMs?: number;
  readonly maximumTimelinesHistory: number;
  /** How long the slot of a member that is gone is kept. */
  readonly memberSlotsTtlMs: number;
  /** Physical slots that are kept on every member that may lead. */
  readonly permanentSlots: readonly string[];
  readonly logicalSlots?: readonly LogicalSlot[];
  /** `tenure.keep_logical_slots`. */
  readonly keepsConsumerSlots?: true;
  /** The last known `LogicalStatus.consumerSlots`. */
  readonly consumerSlots?: readonly string[];
  /** Permanent slots whose `cluster_type` names the other kind of cluster. */
  readonly inapplicableSlots?: readonly string[];
  /** `tenure.drop_unknown_slots`. */
  readonly dropUnknownSlots?: true;
  /** `ignore_slots`: slots that the daemon never touches. */
  readonly ignoreSlots: readonly SlotMatcher[];
  readonly useSlots: boolean;
  readonly usePgRewind: boolean;
  readonly removeDataDirectoryOnRewindFailure: boolean;
  readonly removeDataDirectoryOnDivergedTimelines: boolean;
  readonly paused: boolean;
  /** Why an empty data directory must not be filled yet, during a major upgrade or a restore in place. */
  readonly cloneHold?: string;
  /** Why PostgreSQL must stay stopped and its data unchanged, while a whole standby site is cloned. */
  readonly stopHold?: string | undefined;
  /** A leader that cannot reach etcd continues while all members agree. */
  readonly failsafeMode: boolean;
  /** The timeout for one round of requests to the members in failsafe mode. */
  readonly failsafeTimeoutMs: number;
  /** `on`: every named standby must confirm a commit. `quorum`: enough of them must. */
  readonly synchronousMode: 'off' | 'on' | 'quorum';
  /** `synchronous_mode` is not written, and commits wait by default. */
  readonly synchronousByDefault?: true;
  /** Commits wait even if no standby is available. */
  readonly synchronousModeStrict: boolean;
  /** Standbys that have to confirm, at most; at least 1. */
  readonly synchronousNodeCount: number;
  /** `tenure.synchronous_cross_zone`. */
  readonly synchronousCrossZone?: true;
  /** Bytes that a synchronous standby may be behind; 0 or less: no bound. */
  readonly maximumLagOnSyncnode: number;
  /** The primary's synchronous_commit is remote_apply: commits wait for replay. */
  readonly remoteApply?: true;
  /** The user's `synchronous_standby_names`, which applies while synchronous mode is off. */
  readonly userSynchronousStandbyNames: string;
  /** The timeout for a fast stop of a primary in synchronous mode; 0 means the usual timeout. */
  readonly primaryStopTimeoutMs: number;
  /** The leader replicates from another cluster, and no member is promoted. */
  readonly standbyCluster: boolean;
  /** The hosts of `standby_cluster`; absent or empty: none, as with an archive alone. */
  readonly remoteServers?: readonly { readonly host: string; readonly port: number }[];
  readonly tags: Tags;
  /** `nofailover` comes only from a drain, so the member keeps the slots that a leader needs. */
  readonly leadsAfterDrain?: true;
  /** A `bootstrap` section is configured. */
  readonly mayBootstrap: boolean;
  /** A replica method has `no_leader`. */
  readonly clonesWithoutLeader?: true;
  /** The first replica method restores from the backup repository. */
  readonly clonesFromRepository?: true;
}

/** The mode as it is written, without Tenure's default. An unrecognized value means `on`, because ignoring it could lose commits. */
export function synchronousModeOf(value: unknown): Settings['synchronousMode'] {
  if (value === undefined || value === null) return 'off';
  const word = textOf(value).toLowerCase();
  if (word === 'quorum') return 'quorum';
  return ['off', 'false', 'no', '0'].includes(word) ? 'off' : 'on';
}

/** Whether `standby_cluster` of `/config` asks for one: as in Patroni, it must name a source of WAL. */
export function asksForStandbyCluster(section: unknown): boolean {
  if (typeof section !== 'object' || section === null) return false;
  const { host, port, restore_command } = section as Readonly<Record<string, unknown>>;
  return Boolean(host || port || restore_command);
}

/** Whether `promote-cluster --drill` has opened this standby site, which then leaves the archive alone. */
export function isDrill(config: Readonly<Record<string, unknown>> | null): boolean {
  const { drill } = (config?.tenure ?? {}) as Readonly<Record<string, unknown>>;
  return drill === true;
}

/** The keys of `/config` that name permanent slots, in order of precedence. */
export const SLOT_KEYS = ['permanent_replication_slots', 'permanent_slots', 'slots'] as const;
