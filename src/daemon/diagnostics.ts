/** Assembles this member's diagnostics for the costly health checks. */

import { type Clock, within } from '../base/clock.ts';
import { certificateDates } from '../base/net/certificates.ts';
import { staggered } from '../base/staggered.ts';
import { temporaryFault } from '../base/temporary-space.ts';
import {
  accessList,
  ignoredAccessKeys,
  machineNetworks,
  proxiesAreClosed,
} from '../config/access.ts';
import { readDynamic } from '../config/dynamic.ts';
import {
  type Config,
  postgresOptions,
  samplePasswordKeys,
  type TlsInForce,
  watchdogOptions,
} from '../config/index.ts';
import { sharedDelayKeys } from '../config/shared-delay.ts';
import { effectiveTiming, wantedTiming } from '../config/timing.ts';
import type { Known } from '../core/model/known.ts';
import { slotName } from '../core/model/names.ts';
import { watchdogSeconds, watchdogTimeoutProblem } from '../core/model/watchdog.ts';
import { upstreamOf } from '../core/situation.ts';
import { isControlled } from '../postgres/conf/commandline.ts';
import type { DiagnosticsReader } from '../postgres/diagnostics/reader.ts';
import type { CertificateDates, Diagnostics, MemberPolicy } from '../protocol/diagnostics.ts';
import type { Inventory } from '../protocol/inventory.ts';
import type { Snapshot, StatusSource } from '../status/status.ts';
import { inspectEtcd } from '../store/etcd/inspect.ts';
import type { Credentials } from './credentials.ts';
import { watchOverload } from './health/overload.ts';
import type { Policy } from './policy.ts';
import { poolerUsers } from './poolers.ts';
import { findKeptData } from './site-copy-folder.ts';

/** Between the starts of two parts, unless the first has ended. `doctor` waits 7 s, and a part can take 5.5 s. */
const STEP_MS = { doctor: 250, unattended: 5000 };
const TEMPORARY_MS = 4000;

export interface CollectionOptions {
  readonly unattended?: boolean;
  /** Its logins to the other members are taken over instead of being tried again. */
  readonly earlier?: Diagnostics | undefined;
  /** Taken over instead of measuring etcd, which costs eight requests for each endpoint. */
  readonly earlierEtcd?: Diagnostics['etcd'] | undefined;
}

interface Sources {
  readonly clock: Clock;
  readonly local: () => Config;
  readonly status: StatusSource;
  readonly policy: Policy;
  readonly credentials: Credentials;
  readonly postgres: DiagnosticsReader;
  readonly software: () => Promise<Known<Inventory>>;
  readonly files: () => Promise<Diagnostics['files']>;
  readonly backups: () => Promise<Diagnostics['backup']>;
  readonly data: () => Diagnostics['data'];
  readonly poolers: () => Promise<Diagnostics['poolers']> | undefined;
}

export async function collectDiagnostics(
  {
    clock,
    local,
    status,
    policy,
    credentials,
    postgres,
    software,
    backups,
    files: readFiles,
    data,
    poolers: readPoolers,
  }: Sources,
  { unattended, earlier, earlierEtcd }: CollectionOptions,
): Promise<Diagnostics> {
  const snapshot = status.snapshot();
  const { scope, name, cluster } = snapshot;
  const others = (cluster?.members ?? [])
    .filter((member) => member.name !== name)
    .flatMap((member) => upstreamOf(member) ?? []);
  const inTurn = staggered(clock, STEP_MS[unattended ? 'unattended' : 'doctor']);
  const wasOverloaded = watchOverload(clock);
  let overloaded = false;
  // In a standby site, the folder belongs to a clone that is under way.
  const formerData = snapshot.settings.standbyCluster
    ? undefined
    : findKeptData(clock, local().postgresql.data_dir);
  const [poolers, server, etcd, backup, inventory, files, temporary] = await Promise.all([
    inTurn(() => readPoolers()),
    inTurn(() => postgres.read(earlier ? [] : others, poolerUsers(local()))),
    earlierEtcd ??
      inTurn(() =>
        inspectEtcd(credentials.tls.store, { namespace: local().namespace, scope, clock }, false),
      ),
    inTurn(() => backups()),
    inTurn(() => software()),
    inTurn(() => readFiles()),
    within(clock, TEMPORARY_MS, 'the temporary directory', temporaryFault()).catch(() => null),
  ]).finally(() => {
    overloaded = wasOverloaded();
  });
  const { rest } = credentials.access;
  return {
    scope,
    name,
    policy: policyOf(local(), snapshot, policy),
    api: {
      password: Boolean(rest.credentials?.password),
      clientCertificates: rest.clientCertificates,
      allowlist: rest.allowlist !== null || rest.includeMembers,
    },
    samplePasswords: samplePasswordKeys(local()),
    certificates: loadedCertificates(credentials.tls, local()),
    ...server,
    ...(earlier && loginsOf(earlier, server.logicalSlots)),
    software: inventory,
    files,
    ...(snapshot.sortOrder === 'different' && { sortsDifferently: true }),
    ...(snapshot.indexHold === 'outdated' && { rebuildsIndexes: true }),
    ...(temporary && { temporaryFault: temporary }),
    data: data(),
    access: accessOf(snapshot),
    backup,
    formerData: await formerData,
    etcd,
    poolers,
    overloaded,
  };
}

function loginsOf(
  { logins, logicalSlots: before }: Diagnostics,
  now: Diagnostics['logicalSlots'],
): Pick<Diagnostics, 'logins' | 'logicalSlots'> {
  if (!before.known || !now.known) return { logins, logicalSlots: now };
  const { refusedLogins } = before.value;
  return { logins, logicalSlots: { known: true, value: { ...now.value, refusedLogins } } };
}

function accessOf({ cluster }: Snapshot): Diagnostics['access'] {
  if (cluster?.config.kind !== 'valid') return undefined;
  const { values } = cluster.config;
  return {
    clients: accessList(values, 'client_networks')?.slice() ?? null,
    machines: cluster.machineAddresses ? machineNetworks(cluster) : null,
    ...(proxiesAreClosed(cluster) && { proxiesClosed: true }),
    ignored: ignoredAccessKeys(values, cluster),
  };
}

function policyOf(config: Config, { settings, cluster }: Snapshot, policy: Policy): MemberPolicy {
  const { superuser, replication, rewind = superuser } = postgresOptions(config);
  const { ttlMs, loopWaitMs, retryTimeoutMs } = settings;
  const watchdog = watchdogOptions(config).policy;
  const wanted = wantedTiming(readDynamic(policy.lastConfig).values);
  return {
    superuser: superuser.username,
    replicationUser: replication.username,
    rewindUser: rewind.username,
    database: config.postgresql.database,
    usePgRewind: settings.usePgRewind,
    ...(settings.synchronousCrossZone && { synchronousCrossZone: true }),
    clonesWhenDiverged: settings.removeDataDirectoryOnDivergedTimelines,
    localKeys: (['use_pg_rewind', 'pg_hba', 'pg_hba_primary'] as const).filter(
      (key) => config.postgresql[key] !== undefined,
    ),
    ...(config.typedBackup?.repository !== undefined && { localBackup: true }),
    localParameters: Object.keys(config.postgresql.parameters ?? {}).filter(
      (name) => !isControlled(name),
    ),
    sharedDelayKeys: sharedDelayKeys(policy.lastConfig),
    logicalSlots: [...(settings.logicalSlots ?? [])],
    ...(settings.useSlots && { keepsConsumerSlots: settings.keepsConsumerSlots === true }),
    expectedSlots: [
      ...(cluster?.members ?? []).map(({ name }) => slotName(name)),
      ...(cluster?.status.retainSlots ?? []),
      ...settings.permanentSlots,
      ...(settings.logicalSlots ?? []).map(({ name }) => name),
      ...settings.ignoreSlots.flatMap(({ name }) => name ?? []),
    ],
    timing: { ttlMs, loopWaitMs, retryTimeoutMs },
    timingAdjustments: effectiveTiming(wanted, policy.allMembersRunTenure).warnings,
    watchdogConflict:
      watchdog.mode === 'required'
        ? watchdogTimeoutProblem(1000 * watchdogSeconds(ttlMs, watchdog), ttlMs)
        : null,
  };
}

function loadedCertificates(
  { rest, peers, store }: TlsInForce,
  { ctl }: Config,
): CertificateDates[] {
  const files = [
    ['restapi.certfile', rest?.cert, 'own'],
    ['restapi.cafile', rest?.ca, 'authority'],
    ['ctl.certfile', peers.cert, 'own'],
    ['ctl.cacert', ctl.cacert && peers.ca, 'authority'],
    ['etcd3.cert', store.tls.cert, 'own'],
    ['etcd3.cacert', store.tls.ca, 'authority'],
  ] as const;
  return files.flatMap(([setting, pem, kind]) =>
    pem ? [certificateDates(setting, pem, kind)] : [],
  );
}
