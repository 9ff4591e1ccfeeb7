/** What a member reports for `tenurectl doctor`. It holds no password, command or pg_hba option. */
import type { WalRange } from './archive.ts';
import type { Known } from './known.ts';
import type { PoolerDiagnostics, PoolerReport } from './poolers.ts';
import type { Settings } from './settings.ts';

export interface Diagnostics {
  readonly scope: string;
  readonly name: string;
  readonly policy: MemberPolicy;
  readonly api: {
    readonly password: boolean;
    readonly clientCertificates: boolean;
    readonly allowlist: boolean;
  };
  /** Those of the REST API and for etcd, as the daemon has loaded them. */
  readonly certificates: readonly CertificateDates[];
  readonly postgresCertificates: Known<readonly CertificateDates[]>;
  readonly settings: Known<Readonly<Record<string, ServerSetting>>>;
  readonly hba: Known<HbaFacts>;
  /** From this member to every other one. */
  readonly logins: Known<readonly LoginAttempt[]>;
  readonly rewind: Known<RewindFacts>;
  readonly collations: Known<CollationFacts>;
  readonly archive: Known<ArchiveFacts>;
  readonly etcd: readonly EtcdEndpointFacts[];
  readonly poolers?: readonly PoolerReport<PoolerDiagnostics>[] | undefined;
}

export interface MemberPolicy {
  readonly superuser: string;
  readonly replicationUser: string;
  readonly rewindUser: string;
  readonly database: string;
  readonly usePgRewind: boolean;
  readonly synchronousCrossZone?: boolean | undefined;
  readonly clonesWhenDiverged: boolean;
  /** Which of use_pg_rewind, pg_hba and pg_hba_primary the local file sets, overriding the dynamic configuration. */
  readonly localKeys: readonly string[];
  readonly localParameters: readonly string[];
  /** The slots of present and recent members, and those that `slots` or `ignore_slots` name. */
  readonly expectedSlots: readonly string[];
  /** In force. */
  readonly timing: Pick<Settings, 'ttlMs' | 'loopWaitMs' | 'retryTimeoutMs'>;
  /** Why the timing in force differs from the configured one. */
  readonly timingAdjustments: readonly string[];
  /** Why a required watchdog cannot be used with this ttl. */
  readonly watchdogConflict: string | null;
}

export interface Validity {
  readonly notBefore: string;
  readonly notAfter: string;
}

export interface CertificateDates extends Validity {
  /** The setting that names the file. */
  readonly setting: string;
}

export interface ServerSetting {
  readonly value: string;
  readonly alterSystem: boolean;
  readonly needsRestart: boolean;
  /** Set in `parameters_primary` or `parameters_replica`, so it differs on purpose. */
  readonly byRole: boolean;
}

export interface HbaRule {
  /** `unparsed` stands for an include directive or a line that was not understood. */
  readonly type: string;
  readonly databases: readonly string[];
  readonly users: readonly string[];
  /** CIDR, host name or keyword; empty for `local`. */
  readonly address: string;
  readonly method: string;
}

export interface HbaFacts {
  readonly file: string;
  /** The key under `postgresql` that holds a primary's rules. Null: the file is edited directly. */
  readonly key: string | null;
  /** A promotion replaces the rules in force, so a login today proves nothing. */
  readonly changesOnPromotion: boolean;
  /** The rules that this member has, or would have, as the primary. */
  readonly rules: readonly HbaRule[];
  readonly invalidLines: readonly number[];
}

export interface LoginAttempt {
  readonly target: string;
  readonly purpose: 'replication' | 'rewind';
  readonly user: string;
  readonly sslmode: string;
  readonly hasPassword: boolean;
  /** `hba`: rejected by pg_hba.conf. `refused`: by the password, the role or TLS. */
  readonly outcome: 'accepted' | 'hba' | 'refused' | 'unreachable' | 'unknown';
  readonly error: string | null;
  /** The client address as the target saw it. */
  readonly address: string | null;
  /** The certificate that the target presented. */
  readonly certificate: Validity | null;
}

export interface RewindFacts {
  readonly installed: boolean;
  readonly roleExists: boolean;
  /** The functions that pg_rewind calls and the rewind user may not execute. */
  readonly deniedFunctions: readonly string[];
}

export interface CollationFacts {
  /** Versions of this machine's libraries. Null: no collation in the catalog has one. */
  readonly libc: string | null;
  readonly icu: string | null;
  /** Databases whose recorded version is not this machine's. Null before PostgreSQL 15, which records none. */
  readonly mismatches:
    | readonly { readonly database: string; readonly recorded: string; readonly actual: string }[]
    | null;
}

export interface ArchiveFacts {
  readonly mode: string;
  /** It has an archive_command or archive_library as the primary. */
  readonly hasCommand: boolean;
  readonly archived: readonly WalRange[];
  /** The whole segments of earlier timelines that a restore replays. Empty on a standby. */
  readonly needed: readonly WalRange[];
  /** Files that the daemon still has to archive, and those of them that failed. */
  readonly pending: number;
  readonly failed: number;
}

export interface EtcdEndpointFacts {
  readonly url: string;
  /** The median of a few linearizable reads. */
  readonly readMs: Known<number>;
  readonly status: Known<{
    readonly memberId: string;
    readonly members: number;
    readonly sizeBytes: number;
    readonly alarms: readonly string[];
  }>;
  readonly metrics: Known<{
    readonly quotaBytes: number;
    readonly meanFsyncMs: number | null;
    readonly certificate: Validity | null;
  }>;
}
