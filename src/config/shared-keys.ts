/** The keys that both a member's file and `/config` can set, each with its value. The file takes precedence. */

import { isDeepStrictEqual } from 'node:util';
import { isObject, type Tree } from '../base/objects.ts';
import type { Config } from './config.ts';
import { replicaMethodNames } from './custom-methods.ts';
import { renamedPostgresql } from './input/former-names.ts';
import { withoutNulls } from './merge.ts';
import { sharedPostgresql } from './schema/shared-postgresql.ts';
import { settingText } from './schema/values.ts';

/** These maps are merged entry by entry. The name of an entry may contain dots. */
const PARAMETER_KEY =
  /^(postgresql|tenure)\.(parameters\w*|recovery_conf|default_parameters)\.(.+)$/s;
export const SECRET =
  /(?:passw(?:or)?d|passphrase|[_-]pass|secrets?|token|access[_-]key)\\?["']?\s*[=:]|--password\s|:\/\/[^\s/@]+:[^\s/@]+@/i;

export function pathOf(key: string): string[] {
  return PARAMETER_KEY.exec(key)?.slice(1) ?? key.split('.');
}

/** Undefined unless the key is a parameter of PostgreSQL. */
export function parameterOf(key: string): string | undefined {
  return PARAMETER_KEY.exec(key)?.[3];
}

/** By dotted key. Parameters have their names in lower case and their values as text, as the daemon reads them. */
export function sharedPostgresqlKeys({ postgresql }: { readonly postgresql?: unknown }): Tree {
  const section = isObject(postgresql) ? renamedPostgresql(withoutNulls(postgresql)) : {};
  const names = [...Object.keys(sharedPostgresql), ...replicaMethodNames(section)];
  return Object.fromEntries(
    names.flatMap((name) => entriesOf(`postgresql.${name}`, section[name])),
  );
}

/** The values below `prefix` that are not maps, by dotted key. */
export function leavesOf(prefix: string, value: unknown): Tree {
  if (!isObject(value)) return value == null ? {} : { [prefix]: value };
  return Object.fromEntries(
    Object.entries(value).flatMap(([name, inner]) =>
      Object.entries(leavesOf(`${prefix}.${name}`, inner)),
    ),
  );
}

/** The keys of a member's own file that `/config` can set too. */
export function ownKeysOf(config: Config): string[] {
  return Object.keys({
    ...sharedPostgresqlKeys(config),
    ...leavesOf('tenure.backup', config.typedBackup),
  });
}

function entriesOf(key: string, value: unknown): [string, unknown][] {
  if (value === undefined || value === '' || isDeepStrictEqual(value, [])) return [];
  if (!isObject(value) || parameterOf(`${key}.name`) === undefined) return [[key, value]];
  return Object.entries(value).map(([name, one]) => [
    `${key}.${name.toLowerCase()}`,
    typeof one === 'boolean' || typeof one === 'number' ? settingText(one) : one,
  ]);
}

/** Undefined removes the key, and with it each map that becomes empty. A parameter may be written in any case. */
export function withKey(tree: Tree, key: string, value: unknown): Tree {
  const put = (map: Tree, [name = '', ...rest]: readonly string[]): Tree => {
    const below = map[name];
    const inner = rest.length > 0 ? put(isObject(below) ? below : {}, rest) : null;
    const next = inner === null ? value : Object.keys(inner).length > 0 ? inner : undefined;
    const others = Object.entries(map).filter(([one]) => one.toLowerCase() !== name.toLowerCase());
    return Object.fromEntries(next === undefined ? others : [...others, [name, next]]);
  };
  return put(tree, pathOf(key));
}

export function changedKeys(before: Tree, after: Tree): string[] {
  const keys = Object.keys({ ...before, ...after });
  return keys.filter((key) => !isDeepStrictEqual(before[key], after[key]));
}

/** Such as `ldapbindpasswd=` in a pg_hba rule. Viewers and the witness can read `/config`. */
export function holdsSecret(key: string, value: unknown): boolean {
  return SECRET.test(`${key}: ${JSON.stringify(value)}`);
}
