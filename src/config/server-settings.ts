/** Merges the local file and `/config` into the settings for PostgreSQL and replica creation. */

import { BASEBACKUP_OWN, REWIND_OWN } from '../postgres/exec/tool-options.ts';
import type { OwnMethod } from '../postgres/options.ts';
import type { MakingSettings, RoleSettings, ServerSettings } from '../postgres/postgres.ts';
import type { Config } from './config.ts';
import { methodOf } from './custom-methods.ts';
import type { Dynamic } from './dynamic.ts';
import { effectiveParameters, effectiveRecovery, isSharedByAll } from './parameters.ts';
import { toolOptionList } from './schema/values.ts';
import { allowedOptions } from './tool-options.ts';

type Layers = readonly [local: Config['postgresql'], dynamic: Dynamic['postgresql']];

/** What cannot be used is said in `warnings`. */
export function serverSettings(
  config: Config,
  read: Dynamic,
  shared: Pick<ServerSettings, 'useSlots' | 'synchronous'>,
  warnings: string[],
): ServerSettings {
  const [local, dynamic]: Layers = [config.postgresql, read.postgresql];
  return {
    ...shared,
    parameters: effectiveParameters(dynamic.parameters ?? {}, local.parameters ?? {}, warnings),
    pgHba: local.pg_hba ?? dynamic.pg_hba ?? null,
    pgIdent: local.pg_ident ?? dynamic.pg_ident ?? null,
    recoveryConf: effectiveRecovery(dynamic, local, warnings),
    byRole: {
      primary: roleSettings([local, dynamic], 'primary', warnings),
      replica: roleSettings([local, dynamic], 'replica', warnings),
    },
    making: makingSettings([local, dynamic], warnings),
    timeouts: {
      stallMs: config.tenure.stall_timeout,
      stopMs: config.tenure.stop_timeout,
      scriptMs: config.tenure.script_timeout,
      rewindMs: config.tenure.rewind_timeout,
      cloneMs: config.tenure.clone_timeout,
    },
  };
}

function roleSettings(
  [local, dynamic]: Layers,
  role: 'primary' | 'replica',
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

function makingSettings([local, dynamic]: Layers, warnings: string[]): MakingSettings {
  const names = local.create_replica_methods ?? dynamic.create_replica_methods ?? ['basebackup'];
  const sections: Readonly<Record<string, unknown>> = { ...dynamic, ...local };
  const methods = names.map((name): 'basebackup' | OwnMethod =>
    name === 'basebackup' ? name : methodOf(name, sections[name]),
  );
  const options = (key: 'basebackup' | 'rewind', own: ReadonlySet<string>) =>
    toolOptionList(
      allowedOptions(`postgresql.${key}`, local[key] ?? dynamic[key] ?? [], own, warnings),
    );
  return {
    replicaMethods: methods,
    basebackup: options('basebackup', BASEBACKUP_OWN),
    rewind: options('rewind', REWIND_OWN),
  };
}
