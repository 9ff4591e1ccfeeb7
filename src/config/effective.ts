/**
 * The settings in force: the local file overrides the dynamic configuration, which overrides the defaults. The
 * cluster-wide timings and modes come only from `/config` (C-6.1).
 */

import { isObject, type Tree } from '../base/objects.ts';
import { asksForStandbyCluster, isDrill, type Settings } from '../core/model/settings.ts';
import type { CallbackCommands } from '../postgres/exec/callbacks.ts';
import type { ScriptCommands } from '../postgres/exec/scripts.ts';
import type { ServerSettings } from '../postgres/postgres.ts';
import { sharedBackup, withClusterBackup } from './cluster-backup.ts';
import type { Config } from './config.ts';
import { DEFAULT_MAXIMUM_LAG_ON_READS_MS, synchronousModeWithDefault } from './defaults.ts';
import { type Dynamic, readDynamic } from './dynamic.ts';
import { remoteServers } from './schema/standby-cluster.ts';
import { takeoverPolicy } from './schema/takeover.ts';
import { inDrill, serverSettings } from './server-settings.ts';
import { ignoredSlots, permanentSlots, withLogicalSlots } from './slots.ts';
import { effectiveTags } from './tags.ts';
import { DEFAULT_TIMING, effectiveTiming, wantedTiming } from './timing.ts';
import { plainly } from './unit-conversion.ts';

const DEFAULT_MAXIMUM_LAG = 1_048_576;
const DEFAULT_PRIMARY_START_TIMEOUT_MS = 300_000;
/** Patroni's fixed timeout (C-3.8). */
const DEFAULT_FAILSAFE_TIMEOUT_MS = 2000;
const DEFAULT_MEMBER_SLOTS_TTL_MS = 1_800_000;

export interface Effective {
  readonly settings: Settings;
  readonly server: ServerSettings;
  readonly scripts: ScriptCommands & { readonly callbacks: CallbackCommands };
  /** A cause always has the same text, so that the caller can log it once. */
  readonly warnings: readonly string[];
}

/**
 * Never throws. An invalid value in `dynamic` is replaced by its default, with a warning.
 * @param dynamic `/config`, or null while that is unknown; `bootstrap.dcs` is then used
 */
export function effectiveSettings(
  local: Config,
  dynamic: Tree | null,
  cluster: {
    readonly allMembersRunTenure: boolean;
    /** An open adoption can still be rolled back to Patroni. */
    readonly mayReturnToPatroni?: boolean;
    readonly hasCascade?: boolean;
    readonly consumerSlots?: readonly string[];
  },
): Effective {
  const config = withClusterBackup(local, dynamic);
  const read = readDynamic(dynamic ?? initialDynamicConfiguration(config));
  const warnings = [...read.warnings, ...notMasked(config, read)];
  if (config.typedBackup !== undefined && config.tenure.backup === undefined && !isDrill(dynamic))
    warnings.push(
      'backups are off: neither the local file nor /config sets tenure.backup.repository',
    );
  const timing = effectiveTiming(wantedTiming(read.values), cluster.allMembersRunTenure);
  warnings.push(...timing.warnings);
  const useSlots = read.postgresql.use_slots ?? true;
  const patroniMayLead = !cluster.allMembersRunTenure || cluster.mayReturnToPatroni === true;
  const commits = synchronousPolicy(config, read, patroniMayLead);
  const synchronous = commits.synchronousMode !== 'off';
  const usual = serverSettings(config, read, { useSlots, synchronous }, warnings);
  const hasBackups = Boolean(local.tenure.backup ?? sharedBackup(dynamic));
  const server = isDrill(dynamic) ? inDrill(usual, hasBackups) : usual;
  if (synchronous) warnings.push(...weakCommits(server));
  if (commits.synchronousByDefault && read.values.synchronous_mode_strict)
    warnings.push('synchronous_mode_strict has no effect until you also set synchronous_mode');
  // An operator who has unknown slots dropped does not want them kept.
  const keepsConsumerSlots =
    read.values.tenure?.keep_logical_slots ?? !config.tenure.drop_unknown_slots;
  const settings: Settings = {
    ...timing.timing,
    ...policy(config, read),
    useSlots,
    ...permanentSlots(read.values, warnings, asksForStandbyCluster(read.raw.standby_cluster)),
    ...(keepsConsumerSlots && { keepsConsumerSlots: true }),
    ...(cluster.consumerSlots?.length && { consumerSlots: cluster.consumerSlots }),
    ...(dropsUnknownSlots(config, read) && { dropUnknownSlots: true }),
    ...(read.values.tenure?.use_outdated_indexes === true && { usesOutdatedIndexes: true }),
    ...commits,
    ...takeoverPolicy(read.values.tenure),
    ...timeoutPolicy(read.values.tenure),
    ...proxyPolicy(read.values.tenure),
    ...(server.standbyLeader && {
      remoteServers: remoteServers(read.values.standby_cluster ?? {}),
    }),
    standbyCluster: asksForStandbyCluster(read.raw.standby_cluster),
    ...(config.restapi.protect_reads !== false && { hidesRoleNames: true }),
    tags: effectiveTags(config.tags, config.typedTags),
    mayBootstrap: config.bootstrap !== undefined,
    ...(hasNoLeaderMethod(server) && { clonesWithoutLeader: true }),
    ...(startsWithRepository(server) && { clonesFromRepository: true }),
    ...(waitsForReplay(server) && { remoteApply: true }),
    userSynchronousStandbyNames: server.parameters.synchronous_standby_names ?? '',
  };
  return {
    settings,
    server: withLogicalSlots(server, settings, cluster.hasCascade ?? false),
    scripts: scripts(config, read),
    warnings,
  };
}

/** No slot is dropped while `ignore_slots` is malformed, because it would then protect none. */
function dropsUnknownSlots({ tenure }: Config, { raw, values }: Dynamic): boolean {
  const malformed = raw.ignore_slots != null && values.ignore_slots === undefined;
  return tenure.drop_unknown_slots === true && !malformed;
}

function hasNoLeaderMethod({ replicaCreation: making }: ServerSettings): boolean {
  return (making?.replicaMethods ?? []).some(
    (method) => method !== 'basebackup' && method.noLeader,
  );
}

function startsWithRepository({ replicaCreation: making }: ServerSettings): boolean {
  const [first = 'basebackup'] = making?.replicaMethods ?? [];
  return first !== 'basebackup' && first.fromRepository === true && !first.automatic;
}

function waitsForReplay({ parameters, byRole }: ServerSettings): boolean {
  const commit = byRole?.primary.parameters.synchronous_commit ?? parameters.synchronous_commit;
  return commit?.toLowerCase() === 'remote_apply';
}

/** Warns if commits are acknowledged before a synchronous standby has flushed them (field D41). */
function weakCommits({ parameters }: ServerSettings): string[] {
  const { synchronous_commit: commit = 'on' } = parameters;
  if (!['remote_write', 'local', 'off'].includes(commit.toLowerCase())) return [];
  return [
    `postgresql.parameters.synchronous_commit is ${commit}: commits are acknowledged before a synchronous standby has them on its disk, and a failover may lose them`,
  ];
}

/** A local `callbacks` section replaces the shared one as a whole. */
function scripts({ postgresql: local }: Config, { postgresql }: Dynamic): Effective['scripts'] {
  const callbacks = Object.entries(local.callbacks ?? postgresql.callbacks ?? {});
  return {
    prePromote: local.pre_promote ?? postgresql.pre_promote ?? null,
    beforeStop: local.before_stop ?? postgresql.before_stop ?? null,
    callbacks: Object.fromEntries(callbacks.filter(([, command]) => command !== undefined)),
  };
}

function policy(config: Config, { values, postgresql }: Dynamic) {
  const local = config.postgresql;
  return {
    maximumLagOnFailover: values.maximum_lag_on_failover ?? DEFAULT_MAXIMUM_LAG,
    checkTimeline: values.check_timeline ?? false,
    primaryStartTimeoutMs:
      values.primary_start_timeout ??
      values.master_start_timeout ??
      DEFAULT_PRIMARY_START_TIMEOUT_MS,
    primaryStopTimeoutMs: values.primary_stop_timeout ?? values.master_stop_timeout ?? 0,
    primaryRaceBackoffMs: values.primary_race_backoff ?? 0,
    maximumTimelinesHistory: values.max_timelines_history ?? 0,
    ignoreSlots: ignoredSlots(values.ignore_slots ?? []),
    memberSlotsTtlMs: values.member_slots_ttl ?? DEFAULT_MEMBER_SLOTS_TTL_MS,
    usePgRewind: local.use_pg_rewind ?? postgresql.use_pg_rewind ?? false,
    removeDataDirectoryOnRewindFailure:
      local.remove_data_directory_on_rewind_failure ??
      postgresql.remove_data_directory_on_rewind_failure ??
      false,
    removeDataDirectoryOnDivergedTimelines:
      local.remove_data_directory_on_diverged_timelines ??
      postgresql.remove_data_directory_on_diverged_timelines ??
      false,
    paused: values.pause ?? false,
    failsafeMode: values.failsafe_mode ?? false,
    failsafeTimeoutMs: config.tenure.failsafe_timeout ?? DEFAULT_FAILSAFE_TIMEOUT_MS,
  };
}

function synchronousPolicy(
  config: Config,
  { values, raw, postgresql }: Dynamic,
  patroniMayLead: boolean,
) {
  const hasOwnStandbyNames = [config.postgresql, postgresql].some(
    ({ parameters, parameters_primary: asPrimary }) =>
      asPrimary?.synchronous_standby_names ?? parameters?.synchronous_standby_names,
  );
  // A standby cluster's own setting does not apply (C-5.15).
  const mode = asksForStandbyCluster(raw.standby_cluster)
    ? ('off' as const)
    : synchronousModeWithDefault(raw.synchronous_mode, { patroniMayLead, hasOwnStandbyNames });
  const byDefault = mode !== 'off' && raw.synchronous_mode == null;
  return {
    synchronousMode: mode,
    ...(byDefault && { synchronousByDefault: true as const }),
    // In Patroni this key does nothing without the mode, so a default must not let it block a lone primary's commits.
    synchronousModeStrict: !byDefault && (values.synchronous_mode_strict ?? false),
    synchronousNodeCount: values.synchronous_node_count ?? 1,
    maximumLagOnSyncnode: values.maximum_lag_on_syncnode ?? -1,
    ...(values.tenure?.synchronous_cross_zone === true && { synchronousCrossZone: true as const }),
  };
}

function timeoutPolicy({
  standby_timeout: standbyTimeoutMs,
  hang_timeout: hangTimeoutMs,
}: Dynamic['values']['tenure'] = {}): Pick<Settings, 'standbyTimeoutMs' | 'hangTimeoutMs'> {
  return { ...(standbyTimeoutMs && { standbyTimeoutMs }), ...(hangTimeoutMs && { hangTimeoutMs }) };
}

function proxyPolicy({
  log_connections: logs,
  spread_reads: spread,
  reads_on_primary: onPrimary,
  maximum_lag_on_reads: maximumLagOnReadsMs = DEFAULT_MAXIMUM_LAG_ON_READS_MS,
}: Dynamic['values']['tenure'] = {}): Partial<Settings> {
  return {
    ...(logs && { logConnections: true }),
    ...(spread && { spreadReads: true }),
    ...(onPrimary && { readsOnPrimary: true }),
    ...(maximumLagOnReadsMs > 0 && { maximumLagOnReadsMs }),
  };
}

/** In Patroni an empty local key hides the shared one. Here it counts as not set. */
function notMasked({ emptyPostgresqlKeys = [] }: Config, { postgresql }: Dynamic): string[] {
  return emptyPostgresqlKeys
    .filter((key) => key !== 'parameters' && key !== 'use_slots' && Boolean(postgresql[key]))
    .map(
      (key) =>
        `/config postgresql.${key} applies, although Patroni ignores it when the local file leaves that key empty; remove one of the two`,
    );
}

/** The `/config` of a new cluster: Patroni's four defaults, overridden by `bootstrap.dcs`. */
export function initialDynamicConfiguration(config: Config): Tree {
  return {
    ttl: DEFAULT_TIMING.ttlMs / 1000,
    loop_wait: DEFAULT_TIMING.loopWaitMs / 1000,
    retry_timeout: DEFAULT_TIMING.retryTimeoutMs / 1000,
    maximum_lag_on_failover: DEFAULT_MAXIMUM_LAG,
    ...plainly(withoutPasswords(config.bootstrapDynamic)),
  };
}

/** `/config` is not private, and no member reads `authentication` from it (C-6.1). */
function withoutPasswords(dynamic: Tree): Tree {
  const { postgresql } = dynamic;
  if (!isObject(postgresql) || postgresql.authentication === undefined) return dynamic;
  const { authentication: _kept, ...rest } = postgresql;
  return { ...dynamic, postgresql: rest };
}
