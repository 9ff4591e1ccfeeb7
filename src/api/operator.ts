/** The daemon's services that the handlers of the REST API use. */

import type { Clock } from '../base/clock.ts';
import type { Credentials, PeerTls } from '../base/net/http.ts';
import type { Tree } from '../base/objects.ts';
import type { Drain } from '../core/model/drain.ts';
import type { Known } from '../core/model/known.ts';
import type {
  ClusterView,
  LocalRequest,
  PeerFacts,
  RequestAnswer,
  ScheduledRestart,
} from '../core/model/model.ts';
import type { ProcedureWrite } from '../core/model/procedure.ts';
import type { Settings } from '../core/model/settings.ts';
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { ConfigChange, ConfigCheck } from '../protocol/config-check.ts';
import type { ConfigVersion } from '../protocol/config-history.ts';
import type { Diagnostics } from '../protocol/diagnostics.ts';
import type { EtcdVoter } from '../protocol/etcd-voters.ts';
import type { Inventory } from '../protocol/inventory.ts';
import type { TestReply } from '../protocol/notifications.ts';
import type { Pool, PoolerReport } from '../protocol/poolers.ts';
import type { PublicKeys } from '../protocol/public-keys.ts';
import type { RestoreCheck, RestoreCheckRequest } from '../protocol/restore.ts';
import type { ScanService } from '../protocol/scan.ts';
import type { CheckRequest, UpgradeCheck } from '../protocol/upgrade.ts';
import type { ActionLog } from '../status/actions.ts';
import type { Snapshot } from '../status/status.ts';
import type { LoginKey } from '../store/login-key.ts';
import type { Store } from '../store/store.ts';
import type { StoredToken } from './http/tokens.ts';

type Without<T> = T extends unknown ? Omit<T, 'id'> : never;

/** Accepts the requests that concern only this member. */
export interface RequestDesk {
  /** Resolves with the outcome. `signal` cancels the wait. */
  submit(ask: Without<LocalRequest>, signal: AbortSignal): Promise<RequestAnswer>;
  /** Returns false if a restart is already scheduled. */
  schedule(plan: ScheduledRestart): boolean;
  /** Returns false if no restart was scheduled. */
  unschedule(): boolean;
}

/** The access rules of the `restapi` section. */
export interface Access {
  /** Null: no password is configured. */
  readonly credentials: Credentials;
  /** `restapi.authentication` is not set, and `credentials` are those of a PostgreSQL role. A login is needed even if they are null. */
  readonly hasDefaultLogin?: boolean;
  /** Something else identifies this caller (default-login.ts). */
  readonly waivesPassword?: true;
  /** `restapi.second_password`, or the role's own password beside the key that is derived from it. */
  readonly secondPassword?: string;
  /** Undefined: the cluster has never had a token. */
  readonly tokens?: readonly StoredToken[] | undefined;
  /** `restapi.protect_reads` */
  readonly protectReads?: boolean;
  /** `restapi.protect_reads` is not set, so the reads that can show names of tables or roles need a login. */
  readonly protectNames?: boolean;
  /** Addresses, networks and host names. Null: no allowlist is configured. */
  readonly allowlist: readonly string[] | null;
  /** `restapi.allowlist_include_members` */
  readonly includeMembers: boolean;
  /** Returns the cached addresses of a host name. */
  readonly addressesOf?: (host: string) => readonly string[];
  /** Writes need a client certificate (`restapi.verify_client`). */
  readonly clientCertificates: boolean;
}

export interface StatusMonitor {
  /** About a second old at most. With `fresh`, waits for a collection that starts after the call. */
  clusterStatus(options?: { readonly fresh?: boolean }): Promise<ClusterStatus>;
  nodeReport(): Promise<Tree>;
}

export interface Operator {
  readonly monitor?: StatusMonitor;
  readonly scanner: ScanService;
  readonly damage: {
    /** On this member. @throws Error */
    checkNow(): Promise<void>;
    /** Makes these members run their check. Never rejects. */
    checkOn(members: ClusterView['members']): Promise<void>;
  };
  /** About a second old at most. Undefined: no pooler is configured. */
  readonly pools: () => Promise<readonly PoolerReport<readonly Pool[]>[]> | undefined;
  readonly clock: Clock;
  readonly store: Pick<Store, 'read' | 'writeFailover' | 'deleteFailover' | 'replaceConfig'>;
  readonly tokensKey: Pick<LoginKey, 'read' | 'replace'>;
  readonly writeProcedure: (write: ProcedureWrite) => Promise<number | null>;
  readonly drains: {
    write(name: string, drain: Drain | null): Promise<void>;
    etcdVoters(): Promise<readonly EtcdVoter[]>;
    moveEtcdLeader(to: string): Promise<void>;
  };
  readonly upgrade: {
    check(request: CheckRequest): Promise<UpgradeCheck>;
    /** False: the key has another revision. @throws TypeError the record is invalid */
    replace(record: unknown, modRevision: number): Promise<boolean>;
  };
  readonly restore: {
    check(request: RestoreCheckRequest): Promise<RestoreCheck>;
    replace: Operator['upgrade']['replace'];
  };
  readonly expected: Pick<Operator['upgrade'], 'replace'>;
  readonly silences: Pick<Operator['upgrade'], 'replace'>;
  /** Reads etcd after the call. */
  readonly publicKeys: () => Promise<PublicKeys>;
  readonly configHistory: () => Promise<readonly ConfigVersion[]>;
  readonly peers: {
    ask(
      members: readonly { readonly name: string; readonly apiUrl: string | null }[],
      timeoutMs: number,
    ): Promise<PeerFacts[]>;
  };
  /** For requests that are forwarded to another member. */
  readonly peerTls: () => PeerTls;
  readonly requests: RequestDesk;
  /** Receives the results that the cluster status shows. */
  readonly actions: Pick<ActionLog, 'begin'>;
  readonly snapshot: () => Snapshot;
  /** Calls `listener` whenever etcd or this member may have changed. Returns a function that unsubscribes. */
  readonly onChange: (listener: () => void) => () => void;
  /** Wakes the HA loop. */
  readonly hint: (why: string) => void;
  /** The last `/config` that this daemon observed, or null. */
  readonly lastConfig: () => Tree | null;
  /** The settings that this member would have with the given `/config`. */
  readonly settingsBy: (config: Tree) => Settings;
  /** One line for each value of a new `/config` that cannot be used. */
  readonly checkConfig: (before: Tree, after: Tree, cluster: ClusterView) => readonly string[];
  /** Tries a change of `/config` against the members' machines. */
  readonly configChecks: {
    here(change: ConfigChange): Promise<ConfigCheck>;
    everywhere(
      change: ConfigChange,
      cluster: ClusterView,
    ): Promise<Pick<ConfigCheck, 'problems' | 'warnings'>>;
  };
  /** One line for each part of a change that is accepted, but will not take effect. */
  readonly configWarnings: (before: Tree, after: Tree) => readonly string[];
  /** The same `/config` as Patroni reads it: without units. */
  readonly plainConfig: (config: Tree) => Tree;
  /**
   * Handles a leader's request to continue without etcd. Returns null if this member agrees, and otherwise the refusal.
   * @throws Error the promise cannot be written to disk
   */
  readonly agree: (request: {
    readonly leader: string;
    readonly ttlMs: number | null;
    readonly slots: Readonly<Record<string, number>>;
  }) => Promise<{ readonly status: number; readonly text: string } | null>;
  /** This member's part of `tenurectl report`. */
  readonly report?: ((queryText: boolean) => Promise<{ gzip: string }>) | undefined;
  readonly inventory: () => Promise<Known<Inventory>>;
  readonly diagnose: () => Promise<Diagnostics>;
  /** The last collection. Null: there is none, or the key is not that of a member. */
  readonly diagnosticsFor: (memberKey: string) => Promise<Diagnostics | null>;
  readonly notifications: {
    peerState(): Tree | undefined;
    test(): Promise<TestReply>;
  };
  /** Reloads the configuration, as SIGHUP does. */
  readonly reload: () => void;
  readonly access: () => Access;
}

/**
 * A script may send a request right after it has changed `/config`, before the next HA cycle has applied that.
 * @param cluster null if etcd could not be read; the last cycle's settings then apply
 */
export function settingsNow(operator: Operator, cluster: ClusterView | null): Settings {
  return cluster?.config.kind === 'valid'
    ? operator.settingsBy(cluster.config.values)
    : operator.snapshot().settings;
}

export interface Reply {
  readonly status: number;
  /** Plain text, or JSON when it is an object. */
  readonly body: string | Tree;
  /** Tenure's additions go into headers, so that the body stays as Patroni's. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The caller's reason for the request. It is logged, not sent. */
  readonly auditReason?: string;
  /** What was done, for the audit log, which omits a JSON body. */
  readonly auditResult?: string;
  /** The caller's role does not allow what the body asks for. */
  readonly refused?: true;
}

/**
 * Puts the reason into a header, because Patroni's body has no place for it. The value is reduced to ASCII, and its
 * whitespace is collapsed as in the body, so that a client can recognize a repetition.
 */
export function reply(status: number, body: Reply['body'], why: string | null = null): Reply {
  if (why === null || why === '') return { status, body };
  const plain = why.replace(/[^\x21-\x7e]+/g, ' ').slice(0, 2000);
  return { status, body, headers: { 'tenure-why': plain } };
}

/** Also appends the reason to Patroni's text, because patronictl and curl show no headers. */
export function withReason(status: number, text: string, why: string | null): Reply {
  const known = why === null || why === '' || text.includes(why);
  return reply(status, known ? text : `${text}: ${why.replace(/\s+/g, ' ')}`, why);
}
