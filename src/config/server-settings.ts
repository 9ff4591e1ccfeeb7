/** Merges the local file and `/config` into the settings for PostgreSQL and replica creation. */

import { valueAt } from '../base/objects.ts';
import { SITE_SLOT } from '../core/model/names.ts';
import { asksForStandbyCluster, SLOT_KEYS } from '../core/model/settings.ts';
import { BASEBACKUP_OWN, REWIND_OWN } from '../postgres/exec/tool-options.ts';
import type { CustomMethod } from '../postgres/options.ts';
import type {
  ReplicaCreationSettings,
  RoleSettings,
  ServerSettings,
} from '../postgres/postgres.ts';
import { archiveDefaults, repositoryMethod } from './backup.ts';
import type { Config } from './config.ts';
import { methodOf } from './custom-methods.ts';
import type { Dynamic } from './dynamic.ts';
import { effectiveParameters, effectiveRecovery, isSharedByAll } from './parameters.ts';
import type { StandbySection } from './schema/standby-cluster.ts';
import { toolOptionList } from './schema/values.ts';
import { allowedOptions } from './tool-options.ts';

/**
 * Tells the client library that the server may be on a drill's timeline. That timeline is higher than production's, so
 * the library would otherwise take it for the result of a failover.
 */
const DRILL_PARAMETER = 'tenure.drill';

type Layers = readonly [local: Config['postgresql'], dynamic: Dynamic['postgresql']];

/** Each unusable setting adds a line to `warnings`. */
export function serverSettings(
  config: Config,
  read: Dynamic,
  shared: Pick<ServerSettings, 'useSlots' | 'synchronous'>,
  warnings: string[],
): ServerSettings {
  const [local, dynamic]: Layers = [config.postgresql, read.postgresql];
  const standby = asksForStandbyCluster(read.raw.standby_cluster)
    ? (read.values.standby_cluster ?? {})
    : null;
  const { backup } = config.tenure;
  const mayRestore = backup !== undefined && backup.create_replicas !== false && standby === null;
  const preferred = mayRestore ? [repositoryMethod(config)] : [];
  const isLinked = SLOT_KEYS.some((key) => valueAt(read.raw, [key, SITE_SLOT]) !== undefined);
  return {
    ...shared,
    parameters: {
      ...effectiveParameters({}, config.tenure.default_parameters ?? {}, warnings),
      ...effectiveParameters(dynamic.parameters ?? {}, local.parameters ?? {}, warnings),
      ...(standby?.after_drill && { [DRILL_PARAMETER]: 'ended' }),
    },
    pgHba: local.pg_hba ?? dynamic.pg_hba ?? null,
    pgIdent: local.pg_ident ?? dynamic.pg_ident ?? null,
    recoveryConf: {
      ...effectiveRecovery(dynamic, local, warnings),
      ...archiveCommands(standby ?? {}),
    },
    ...(standby === null && { skippableRestore: true }),
    ...(standby === null && isLinked && { sharesArchive: true }),
    ...(backup && { archiveDefaults: archiveDefaults(config, standby !== null) }),
    ...(standby?.after_drill && { drill: 'ended' }),
    ...(standby && {
      standbyLeader: {
        ...roleSettings([local, dynamic], 'standby_leader', warnings),
        slotName: standby.primary_slot_name ?? null,
        applyDelay: standby.recovery_min_apply_delay ?? null,
      },
    }),
    byRole: {
      primary: roleSettings([local, dynamic], 'primary', warnings),
      replica: roleSettings([local, dynamic], 'replica', warnings),
    },
    replicaCreation: makingSettings(
      [local, dynamic],
      standby?.create_replica_methods ?? [],
      preferred,
      warnings,
    ),
    diskReserveBytes: read.values.tenure?.disk_reserve,
    timeouts: {
      stallMs: config.tenure.stall_timeout,
      stopMs: config.tenure.stop_timeout,
      scriptMs: config.tenure.script_timeout,
      rewindMs: config.tenure.rewind_timeout,
      cloneMs: config.tenure.clone_timeout,
      hangMs: read.values.tenure?.hang_timeout,
    },
  };
}

/**
 * The WAL of a drill is thrown away, whoever has set archive_command. Its sessions are read-only unless they opt out,
 * so that a driver which looks for the primary passes over the site, and production commits nothing there.
 * @param hasBackups archive_mode then stays on, because a change would need a restart
 */
export function inDrill(server: ServerSettings, hasBackups: boolean): ServerSettings {
  const discarding = <T extends Pick<RoleSettings, 'parameters'>>(one: T): T => ({
    ...one,
    parameters: {
      ...one.parameters,
      archive_command: 'true',
      default_transaction_read_only: 'on',
      [DRILL_PARAMETER]: 'open',
    },
  });
  const { byRole, standbyLeader } = server;
  return {
    ...discarding(server),
    drill: 'open',
    ...(hasBackups && { archiveDefaults: { archive_mode: 'on' } }),
    ...(standbyLeader && { standbyLeader: discarding(standbyLeader) }),
    ...(byRole && {
      byRole: { primary: discarding(byRole.primary), replica: discarding(byRole.replica) },
    }),
  };
}

function archiveCommands({
  restore_command,
  archive_cleanup_command,
}: StandbySection): ServerSettings['recoveryConf'] {
  return {
    ...(restore_command && { restore_command }),
    ...(archive_cleanup_command && { archive_cleanup_command }),
  };
}

function roleSettings(
  [local, dynamic]: Layers,
  role: 'primary' | 'replica' | 'standby_leader',
  warnings: string[],
): RoleSettings {
  const name = `parameters_${role}` as const;
  const parameters: Record<string, string> = {};
  for (const [setting, value] of Object.entries({ ...dynamic[name], ...local[name] })) {
    if (isSharedByAll(setting))
      warnings.push(
        `postgresql.${name}.${setting} is ignored: it cannot differ by role; set it in postgresql.parameters`,
      );
    else parameters[setting] = value;
  }
  return {
    parameters,
    pgHba: local[`pg_hba_${role}`] ?? dynamic[`pg_hba_${role}`] ?? null,
    pgIdent: local[`pg_ident_${role}`] ?? dynamic[`pg_ident_${role}`] ?? null,
  };
}

/** @param preferred tried before pg_basebackup, unless the operator lists the methods */
function makingSettings(
  [local, dynamic]: Layers,
  ofStandbyCluster: readonly string[],
  preferred: readonly CustomMethod[],
  warnings: string[],
): ReplicaCreationSettings {
  const names =
    ofStandbyCluster.length > 0
      ? ofStandbyCluster
      : (local.create_replica_methods ?? dynamic.create_replica_methods);
  const sections: Readonly<Record<string, unknown>> = { ...dynamic, ...local };
  const methods = names?.map((name): 'basebackup' | CustomMethod =>
    name === 'basebackup' ? name : methodOf(name, sections[name]),
  );
  const options = (key: 'basebackup' | 'rewind', own: ReadonlySet<string>) =>
    toolOptionList(
      allowedOptions(`postgresql.${key}`, local[key] ?? dynamic[key] ?? [], own, warnings),
    );
  return {
    replicaMethods: methods ?? [...preferred, 'basebackup'],
    basebackup: options('basebackup', BASEBACKUP_OWN),
    rewind: options('rewind', REWIND_OWN),
  };
}
