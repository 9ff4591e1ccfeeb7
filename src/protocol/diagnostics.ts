/** The body of `POST /api/db/diagnostics`, for `tenurectl doctor`. It holds no password, command or pg_hba option. */

import * as z from 'zod';
import { dataHealth } from './damage.ts';
import { fileFacts } from './files.ts';
import { inventorySchema } from './inventory.ts';
import type { Parsed } from './parsed.ts';
import { failedLogin, refusedCheck } from './refusals.ts';
import { known } from './resources.ts';

const names = (): z.ZodType<string[]> => z.array(z.string());
const text = (): z.ZodType<string | null> => z.string().nullable();
const dates = () => ({
  notBefore: z.iso.datetime(),
  notAfter: z.iso.datetime(),
  /** The CA whose dates these are, if it expires before the certificate itself. */
  authority: z.string().optional(),
});

const policy = () =>
  z.object({
    superuser: z.string(),
    replicationUser: z.string(),
    rewindUser: z.string(),
    database: z.string(),
    usePgRewind: z.boolean(),
    synchronousCrossZone: z.boolean().optional(),
    clonesWhenDiverged: z.boolean(),
    /** Which of use_pg_rewind, pg_hba and pg_hba_primary the local file sets, overriding the dynamic configuration. */
    localKeys: names(),
    /** Its own file names a backup repository. */
    localBackup: z.boolean().optional(),
    localParameters: names(),
    /** The keys of the dynamic configuration that set recovery_min_apply_delay. */
    sharedDelayKeys: names(),
    /** The slots of present and recent members, and those that `slots` or `ignore_slots` name. */
    expectedSlots: names(),
    /** The logical entries of `slots`. */
    logicalSlots: z.array(z.object({ name: z.string(), database: z.string(), plugin: z.string() })),
    /** `tenure.keep_logical_slots`. Absent: the daemon manages no slots. */
    keepsConsumerSlots: z.boolean().optional(),
    /** In force. */
    timing: z.object({ ttlMs: z.number(), loopWaitMs: z.number(), retryTimeoutMs: z.number() }),
    /** Why the timing in force differs from the configured one. */
    timingAdjustments: names(),
    /** Why a required watchdog cannot be used with this ttl. */
    watchdogConflict: text(),
  });

const hba = () =>
  z.object({
    file: z.string(),
    /** The key under `postgresql` that holds a primary's rules. Null: the file is edited directly. */
    key: text(),
    /** A promotion replaces the rules in force, so a login today proves nothing. */
    changesOnPromotion: z.boolean(),
    /** The rules that this member has, or would have, as the primary. */
    rules: z.array(
      z.object({
        /** `unparsed` stands for an include directive or a line that was not understood. */
        type: z.string(),
        databases: names(),
        users: names(),
        /** CIDR, host name or keyword; empty for `local`. */
        address: z.string(),
        method: z.string(),
      }),
    ),
    invalidLines: z.array(z.number()),
    /** How many of the first rules come from `tenure.client_networks`. Absent: none. */
    networkRules: z.number().optional(),
    /** Some of the open sessions from addresses that those rules reject. */
    excludedSessions: z
      .array(z.object({ address: z.string(), user: z.string(), replicates: z.boolean() }))
      .optional(),
  });

const setting = () =>
  z.object({
    value: z.string(),
    alterSystem: z.boolean(),
    needsRestart: z.boolean(),
    /** It is set for a role, as in `parameters_primary`, so its present values differ on purpose. */
    byRole: z.boolean(),
    /** It is a path or a command, which may differ between machines on purpose. */
    perMachine: z.boolean().optional(),
    /** The hash of a hidden value. Its name makes a report hide it too. */
    credentialHash: z.string().optional(),
    /** The hash of its value in `parameters_primary`. */
    credentialHashAsPrimary: z.string().optional(),
  });

const access = () =>
  z.object({
    /** `tenure.client_networks`. */
    clients: names().nullable(),
    /** The machines of `init` and `join`, as networks. Null in a hand-written cluster. */
    machines: names().nullable(),
    /** The proxies of an adopted cluster admit no client yet. */
    proxiesClosed: z.boolean().optional(),
    /** The keys under `tenure` that are not in force. */
    ignored: z.array(z.object({ key: z.string(), why: z.string() })),
  });

const login = () =>
  z.object({
    target: z.string(),
    purpose: z.enum(['replication', 'rewind']),
    user: z.string(),
    sslmode: z.string(),
    hasPassword: z.boolean(),
    /** The server's error for a harmless part of the user's work, after the login. */
    workError: z.string().optional(),
    /** `hba`: rejected by pg_hba.conf. `refused`: by the password, the role or TLS. */
    outcome: z.enum(['accepted', 'hba', 'refused', 'unreachable', 'unknown']),
    error: text(),
    /** Absent if the login was accepted. */
    sqlState: text().optional(),
    /** The client address as the target saw it. */
    address: text(),
    /** The certificate that the target presented. */
    certificate: z.object(dates()).nullable(),
  });

/** How the daemon reaches its own server, and what an operator needs to get in without the network. */
const ownLogin = () =>
  z.object({
    /** An address, or the directory of the socket. */
    host: z.string(),
    port: z.number(),
    /** The operating system's user that runs PostgreSQL. */
    account: z.string(),
    dataDir: z.string(),
    hba: hba().pick({ file: true, key: true }),
    pgCtl: z.string(),
  });

const role = () =>
  z.object({
    name: z.string(),
    canLogin: z.boolean(),
    isSuperuser: z.boolean(),
    replicates: z.boolean(),
    expired: z.boolean(),
    connectionLimit: z.number(),
    /** To `postgresql.database`. */
    mayConnect: z.boolean(),
    /** Null: this member has no password for it, or cannot compare it. */
    hasConfiguredPassword: z.boolean().nullable(),
    /** Those of `ALTER ROLE` and `ALTER DATABASE` that can make a login fail. */
    settings: z.array(z.object({ name: z.string(), ofRole: z.boolean(), inDatabase: z.boolean() })),
  });

const ownRoles = () =>
  z.object({
    /** `postgresql.database`. Null: it does not exist. */
    database: z.object({ allowsConnections: z.boolean() }).nullable(),
    /** Those that exist, of `postgresql.authentication` and `tenure.poolers`. */
    roles: z.array(role()),
    /** One that may log in, for when Tenure's own is locked out. */
    otherSuperuser: text().optional(),
  });

const endpoint = () =>
  z.object({
    url: z.string(),
    /** The median of a few linearizable reads. */
    readMs: known(z.number()),
    status: known(
      z.object({
        memberId: z.string(),
        members: z.number(),
        sizeBytes: z.number(),
        alarms: names(),
      }),
    ),
    metrics: known(
      z.object({
        quotaBytes: z.number(),
        meanFsyncMs: z.number().nullable(),
        certificate: z.object(dates()).nullable(),
      }),
    ),
  });

const pooler = () =>
  z.object({
    /** The user is in `admin_users`. */
    admin: z.boolean(),
    loginRetrySeconds: z.number(),
    /** `query_wait_timeout` ends before `tenure.pooler_pause_timeout`. */
    waitTimeoutTooShort: z.boolean(),
    paused: names(),
    changed: z.array(
      z.object({ name: z.enum(['min_pool_size', 'server_login_retry']), original: z.number() }),
    ),
    /** PgBouncer could support prepared statements in transaction mode, but `max_prepared_statements` is 0. */
    preparedStatementsOff: z.boolean().optional(),
    /** PgBouncer's version, if it and the settings meet the condition of CVE-2026-107349. */
    hangingVersion: z.string().optional(),
    /** Whether PgBouncer finds its clients' passwords. Only the primary checks that. */
    lookup: z
      .object({
        failed: z.array(z.object({ database: z.string(), why: z.string() })),
        /** Databases for which there was no answer in time. */
        unchecked: names(),
        /** Roles that tenure-machine should have copied to `auth_file`. */
        missingRoles: names(),
      })
      .optional(),
    /** Names of databases. Null: only the primary can tell which are the cluster's. */
    databases: z
      .object({
        sessionMode: names(),
        uncheckedRoute: names(),
        ownMinPoolSize: names(),
        unidentified: names(),
        /** The server connections that their pools may open. */
        mostConnections: z.number(),
      })
      .nullable(),
  });

const logicalSlots = () =>
  z.object({
    inRecovery: z.boolean(),
    slots: z.array(
      z.object({
        name: z.string(),
        failover: z.boolean(),
        synced: z.boolean(),
        /** Neither temporary nor invalidated, nor a copy that a promotion would drop. */
        usable: z.boolean(),
        /** The record of a failover that the consumer may have been ahead of. */
        forkFile: text(),
        /** The daemon has created, adopted or copied it. */
        managed: z.boolean(),
        /** On a primary: its consumer has confirmed a position beyond the end of the WAL. */
        beyondWal: z.boolean(),
        plugin: text(),
        database: text(),
      }),
    ),
    /** The slots in synchronized_standby_slots that hold consumers up. */
    awaited: z.array(z.object({ name: z.string(), state: z.string() })),
    /** The members that refuse this one's slot synchronization worker. */
    refusedLogins: z.array(z.object({ target: z.string(), error: z.string() })),
  });

/** Values of synchronous_commit, by PostgreSQL's names for them. */
const commitSettings = () =>
  z.object({
    subscriptions: z.array(z.object({ name: z.string(), database: z.string(), value: z.string() })),
    /** Those of `ALTER ROLE` and `ALTER DATABASE` that are below `on`. Null: all roles, or all databases. */
    defaults: z.array(z.object({ role: text(), database: text(), value: z.string() })),
  });

/** A read that a standby has refused, and where `default_transaction_isolation` is serializable. */
const failedReads = () =>
  z.object({
    error: z.string(),
    server: z.enum(['file', 'alter-system']).nullable(),
    defaults: z.array(z.object({ role: text(), database: text() })),
  });

const ranges = () => z.array(z.tuple([z.number(), z.number(), z.number()]));

const archive = () =>
  z.object({
    mode: z.string(),
    /** It has an archive_command or archive_library as the primary. */
    hasCommand: z.boolean(),
    archived: ranges(),
    /** The whole segments of earlier timelines that a restore replays. Empty on a standby. */
    needed: ranges(),
    /** Files that the daemon still has to archive, and those of them that failed. */
    pending: z.number(),
    failed: z.number(),
  });

const copies = () =>
  z.object({
    /** The daemon's user. */
    user: z.string(),
    /** Entries of the data directory that this user may not write, or not even read. `owned`: only the mode is wrong. */
    inaccessible: z.array(
      z.object({
        path: z.string(),
        directory: z.boolean(),
        owned: z.boolean(),
        readable: z.boolean(),
      }),
    ),
    failedPrograms: z.array(z.object({ name: z.string(), error: z.string() })),
  });

const certificate = () =>
  z.object({
    /** The setting that names the file. */
    setting: z.string(),
    ...dates(),
  });

const backupUse = () =>
  z.object({
    enabled: z.boolean(),
    problem: known(text()),
    secondProblem: known(text()).optional(),
  });

const rewind = () =>
  z.object({
    installed: z.boolean(),
    roleExists: z.boolean(),
    /** The functions that pg_rewind calls and the rewind user may not execute. */
    deniedFunctions: names(),
    /** Why the password file in use cannot be written. */
    pgpassProblem: z.string().optional(),
  });

export function diagnosticsSchema() {
  const certificates = z.array(certificate());
  const mismatch = z.object({ database: z.string(), recorded: z.string(), actual: z.string() });
  return z.object({
    scope: z.string(),
    name: z.string(),
    policy: policy(),
    api: z.object({
      password: z.boolean(),
      clientCertificates: z.boolean(),
      allowlist: z.boolean(),
    }),
    /** The keys that have a password of the sample configuration. */
    samplePasswords: names(),
    /** Those of the REST API and for etcd, as the daemon has loaded them. */
    certificates,
    postgresCertificates: known(certificates),
    settings: known(z.record(z.string(), setting())),
    /** Apart from these, a setting that `settings` lacks has its default. */
    unreportedSettings: names(),
    commitSettings: known(commitSettings()),
    failedReads: known(failedReads().nullable()),
    hba: known(hba()),
    /** Absent: the daemon has not read `/config`. */
    access: access().optional(),
    /** From this member to every other one. */
    logins: known(z.array(login())),
    ownLogin: known(ownLogin()),
    ownRoles: known(ownRoles()),
    rewind: known(rewind()),
    /** What a rewind and a clone need of its machine. */
    copies: known(copies()),
    /** What would keep the daemon or PostgreSQL from starting again. Absent: unknown. */
    files: known(fileFacts()).optional(),
    /** Present if the server answered the login for these diagnostics with an error. */
    failedLogin: failedLogin().optional(),
    /** The checks that the server refused after that login. */
    refusals: z.array(refusedCheck()).optional(),
    collations: known(
      z.object({
        /** Versions of this machine's libraries. Null: no collation in the catalog has one. */
        libc: text(),
        icu: text(),
        /** Databases whose recorded version is not this machine's. Null before PostgreSQL 15, which records none. */
        mismatches: z.array(mismatch).nullable(),
      }),
    ),
    /** Those whose recorded version is not the primary's. */
    namedCollations: known(z.array(mismatch.extend({ name: z.string(), indexes: names() }))),
    /** The member keeps reads away because of its collation versions. */
    sortsDifferently: z.literal(true).optional(),
    /** As the primary, it refuses clients until it has rebuilt outdated unique indexes. */
    rebuildsIndexes: z.literal(true).optional(),
    /** Absent: unknown. */
    data: dataHealth().optional(),
    archive: known(archive()),
    software: known(inventorySchema()),
    logicalSlots: known(logicalSlots()),
    /** Whether `tenure.backup` is in force, and why the repository cannot be used. */
    backup: backupUse(),
    /** The folder with this member's data from before `rejoin-site`, at a site that has been promoted since. */
    formerData: z.string().optional(),
    /** Present while the daemon cannot write to its directory for temporary files. */
    temporaryFault: z.object({ path: z.string(), error: z.string() }).optional(),
    /** The daemon got too little processor time meanwhile, so its timeouts prove nothing. */
    overloaded: z.boolean().optional(),
    etcd: z.array(endpoint()),
    poolers: z.array(z.object({ address: z.string(), result: known(pooler()) })).optional(),
  });
}

/** The value of a `Known`. */
export type ValueOf<Fact> = Fact extends { readonly value: infer T } ? T : never;

export type Diagnostics = Parsed<typeof diagnosticsSchema>;
export type MemberPolicy = Diagnostics['policy'];
export type CertificateDates = Diagnostics['certificates'][number];
export type Validity = Omit<CertificateDates, 'setting'>;
export type ServerSetting = ValueOf<Diagnostics['settings']>[string];
export type FailedReads = Parsed<typeof failedReads>;
export type CommitSettingFacts = Parsed<typeof commitSettings>;
export type HbaFacts = Parsed<typeof hba>;
export type HbaRule = HbaFacts['rules'][number];
export type LoginAttempt = Parsed<typeof login>;
export type OwnLoginFacts = Parsed<typeof ownLogin>;
export type OwnRoles = Parsed<typeof ownRoles>;
export type RoleFacts = Parsed<typeof role>;
export type RewindFacts = ValueOf<Diagnostics['rewind']>;
export type CopyFacts = Parsed<typeof copies>;
export type InaccessibleFile = CopyFacts['inaccessible'][number];
export type CollationFacts = ValueOf<Diagnostics['collations']>;
export type NamedCollationFacts = ValueOf<Diagnostics['namedCollations']>;
export type ArchiveFacts = ValueOf<Diagnostics['archive']>;
export type EtcdEndpointFacts = Parsed<typeof endpoint>;
export type PoolerDiagnostics = Parsed<typeof pooler>;
export type LogicalSlotFacts = Parsed<typeof logicalSlots>;
