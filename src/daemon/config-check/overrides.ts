/** Which keys of a change to `/config` do not take effect on this member, and what prevails instead. Pure. */
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import type { Config } from '../../config/config.ts';
import { readDynamic } from '../../config/dynamic.ts';
import { changedKeys, parameterOf, sharedPostgresqlKeys } from '../../config/shared-keys.ts';
import { synchronousModeOf } from '../../core/model/settings.ts';
import { isControlled } from '../../postgres/conf/commandline.ts';
import { isRecoverySetting, readSetting } from '../../postgres/conf/conftext.ts';
import type { ConfigChange, ConfigCheck } from '../../protocol/config-check.ts';

const DERIVED_FROM = new Map([
  ['listen_addresses', 'postgresql.listen'],
  ['port', 'postgresql.listen'],
  ['cluster_name', 'scope'],
]);
const ROLES = ['primary', 'replica', 'standby_leader'];

/** @param autoConf the text of postgresql.auto.conf */
export function overridesOf(
  config: Config,
  { before, after }: ConfigChange,
  autoConf: string,
): ConfigCheck['overrides'] {
  const [local, shared] = [sharedPostgresqlKeys(config), sharedPostgresqlKeys(readDynamic(after))];
  const file = fileOf(config);
  const prevailing = (key: string): string[] => {
    const name = parameterOf(key) ?? '';
    if (DERIVED_FROM.has(name)) return [`${DERIVED_FROM.get(name)} in ${file}`];
    if (isControlled(name)) return [];
    if (name === 'synchronous_standby_names' && synchronousModeOf(after.synchronous_mode) !== 'off')
      return ['synchronous_mode'];
    if (isRecoverySetting(name) && /^(primary_|recovery_target)/.test(name))
      return ['the value that the daemon sets'];
    const differs = (value: unknown): boolean =>
      value != null && !isDeepStrictEqual(value, shared[key]);
    const auto = join(config.postgresql.data_dir, 'postgresql.auto.conf');
    return [
      ...(differs(readSetting(autoConf, name)) ? [`ALTER SYSTEM in ${auto}`] : []),
      ...(differs(local[key]) ? [file] : []),
      ...rivalsOf(key).flatMap((rival) =>
        differs(local[rival] ?? shared[rival])
          ? `${rival} in ${rival in local ? file : 'the dynamic configuration'}`
          : [],
      ),
    ];
  };
  return changedKeys(sharedPostgresqlKeys(readDynamic(before)), shared).flatMap((key) =>
    prevailing(key).map((by) => ({ key, by })),
  );
}

export function fileOf({ source }: Config): string {
  return source ?? 'its configuration file';
}

/** The other keys that take precedence over this one. */
function rivalsOf(key: string): string[] {
  const rules = /^postgresql\.pg_(hba|ident)$/.exec(key)?.[1];
  if (rules !== undefined)
    return [...ROLES.map((role) => `${key}_${role}`), `postgresql.parameters.${rules}_file`];
  const name = parameterOf(key);
  if (key.startsWith('postgresql.recovery_conf.')) return [`postgresql.parameters.${name}`];
  if (!key.startsWith('postgresql.parameters.')) return [];
  return ROLES.map((role) => `postgresql.parameters_${role}.${name}`);
}
