/** The facts of a healthy cluster in which n1 leads and n2 streams, and changes to them. */

import type { Facts } from '../../../src/health/facts.ts';
import { parseRules } from '../../../src/postgres/diagnostics/hba-rules.ts';
import type { ClusterStatus, MemberStatus } from '../../../src/protocol/cluster-status.ts';
import type {
  Diagnostics,
  EtcdEndpointFacts,
  LoginAttempt,
  ServerSetting,
} from '../../../src/protocol/diagnostics.ts';
import { merge } from '../../support/lab/node.ts';

type Patch<T> = T extends readonly unknown[] ? T : { readonly [K in keyof T]?: Patch<T[K]> };

const patched = <T extends object>(base: T, patch?: NoInfer<Patch<T>>): T =>
  merge(base as Record<string, unknown>, (patch ?? {}) as Record<string, unknown>) as T;

export const known = <T>(value: T) => ({ known: true, value }) as const;
export const UNKNOWN = { known: false, why: 'no answer' } as const;
export const CLIENTS = 'host all all 10.0.0.0/8 md5';
export const STANDBYS = 'host replication all 10.0.0.0/8 md5';

export const setting = (value: string, more?: Partial<ServerSetting>): ServerSetting => ({
  value,
  alterSystem: false,
  needsRestart: false,
  byRole: false,
  ...more,
});

export const login = (more?: Partial<LoginAttempt>): LoginAttempt => ({
  target: 'n2',
  purpose: 'replication',
  user: 'rep',
  sslmode: 'prefer',
  hasPassword: true,
  outcome: 'accepted',
  error: null,
  address: '10.0.0.1',
  certificate: null,
  ...more,
});

export const endpoint = (patch?: Patch<EtcdEndpointFacts>): EtcdEndpointFacts =>
  patched<EtcdEndpointFacts>(
    {
      url: 'http://e1:2379',
      readMs: known(2),
      status: known({ memberId: '1', members: 1, sizeBytes: 1, alarms: [] }),
      metrics: known({ quotaBytes: 100, meanFsyncMs: 1, certificate: null }),
    },
    patch,
  );

export function diagnostics(name: string): Diagnostics {
  return {
    scope: 'demo',
    name,
    policy: {
      superuser: 'postgres',
      replicationUser: 'rep',
      rewindUser: 'rew',
      database: 'postgres',
      usePgRewind: true,
      clonesWhenDiverged: false,
      localKeys: [],
      localParameters: [],
      sharedDelayKeys: [],
      logicalSlots: [],
      expectedSlots: ['barman'],
      timing: { ttlMs: 8000, loopWaitMs: 2000, retryTimeoutMs: 3000 },
      timingAdjustments: [],
      watchdogConflict: null,
    },
    api: { password: true, clientCertificates: false, allowlist: false },
    samplePasswords: [],
    backup: { enabled: false, problem: known(null) },
    certificates: [],
    postgresCertificates: known([]),
    settings: known({
      work_mem: setting('4MB'),
      max_connections: setting('100'),
      server_version_num: setting('170002'),
    }),
    unreportedSettings: [],
    commitSettings: known({ subscriptions: [], defaults: [] }),
    failedReads: known(null),
    ownLogin: UNKNOWN,
    ownRoles: UNKNOWN,
    copies: known({ user: 'postgres', inaccessible: [], failedPrograms: [] }),
    namedCollations: known([]),
    software: known({ missing: [], unknown: [], unlogged: { count: 0, names: [] } }),
    logicalSlots: known({ inRecovery: name !== 'n1', slots: [], awaited: [], refusedLogins: [] }),
    hba: known({
      file: '/data/pg_hba.conf',
      key: null,
      changesOnPromotion: false,
      rules: parseRules([CLIENTS, STANDBYS]),
      invalidLines: [],
    }),
    logins: known([login({ target: name === 'n1' ? 'n2' : 'n1' })]),
    rewind: known({ installed: true, roleExists: true, deniedFunctions: [] }),
    collations: known({ libc: '2.36', icu: '153.120', mismatches: [] }),
    archive: known({
      mode: 'on',
      hasCommand: true,
      archived: [],
      needed: [],
      pending: 0,
      failed: 0,
    }),
    etcd: [endpoint()],
  };
}

function member(number: number): MemberStatus {
  const standby = number > 1;
  return {
    name: `n${number}`,
    host: `10.0.0.${number}`,
    port: 5432,
    apiUrl: null,
    tags: {},
    role: standby ? 'replica' : 'primary',
    state: standby ? 'streaming' : 'running',
    timeline: 1,
    stale: null,
    observedAt: null,
    pendingRestart: false,
    health: {
      healthy: true,
      lastHealthCheck: null,
      failureCount: 0,
      responseTime: 1,
      downSince: null,
    },
    server: {
      inRecovery: standby,
      time: null,
      version: null,
      lsn: null,
      connections: { used: 2, max: 100, byState: { idle: 2 } },
      slots: [],
      walDisk: { freeBytes: 2 ** 34, totalBytes: 2 ** 36 },
      archive: {
        state: 'ok',
        pendingFiles: 0,
        lastArchivedWal: null,
        lastArchivedAt: null,
        lastFailedWal: null,
      },
    },
    resources: {
      disks: known([]),
      limits: {
        superuser: 'postgres',
        reservedConnections: 3,
        busiest: null,
        freezeAge: { xid: 200e6, multixact: 400e6 },
        oldDatabases: [],
        prepared: [],
        horizons: [],
      },
    },
    replication: null,
    promotion: standby ? { eligible: true, reason: null } : null,
    job: null,
    decisions: [],
  };
}

export interface Changes {
  readonly n1?: Patch<Diagnostics>;
  readonly n2?: Patch<Diagnostics>;
  readonly both?: Patch<Diagnostics>;
  readonly primary?: Patch<MemberStatus>;
  readonly standby?: Patch<MemberStatus>;
  readonly status?: Patch<ClusterStatus>;
  readonly facts?: Partial<Facts>;
}

export function factsWith(changes: Changes = {}): Facts {
  const status: ClusterStatus = {
    scope: 'demo',
    source: 'n1',
    collectedAt: '',
    state: 'healthy',
    problems: [],
    etcd: { reachable: true, lastReadAt: null },
    leader: { name: 'n1', leaseLeftMs: 1 },
    ttlMs: 8000,
    paused: false,
    synchronousMode: 'off',
    failoverCandidate: 'n2',
    members: [patched(member(1), changes.primary), patched(member(2), changes.standby)],
    failovers: [],
    totals: { failovers: 0, switchovers: 0, recoveries: 0, healthCheckFailures: 0 },
  };
  return {
    scope: 'demo',
    now: Date.parse('2030-06-01'),
    options: [],
    leader: known('n1'),
    status: known(patched(status, changes.status)),
    etcd: [],
    members: (['n1', 'n2'] as const).map((name) => ({
      name,
      diagnostics: known(patched(patched(diagnostics(name), changes.both), changes[name])),
    })),
    ...changes.facts,
  };
}
