/** Translates former key names and alternative values to the current ones. */

import { isObject, type Tree } from '../../base/objects.ts';
import { textOf } from '../../core/model/text.ts';
import { isOff } from '../schema/inspect.ts';

type Layer = readonly [name: string, tree: Tree];

/**
 * Debian's package and the images of Kubernetes operators write `create_replica_method`. The current name takes
 * precedence.
 */
export function renamedPostgresql(section: Tree): Tree {
  const { create_replica_method: former, ...others } = section;
  return former === undefined ? section : { create_replica_methods: former, ...others };
}

/** Before `authentication` existed, the users were set in `postgresql` itself, and `pg_rewind` named a superuser. */
function renamedUsers(section: Tree): Tree {
  const { replication, pg_rewind: rewind, superuser = rewind, ...others } = section;
  if (section.authentication !== undefined || !isObject(replication)) return section;
  return {
    ...(rewind !== undefined && { use_pg_rewind: true }),
    ...others,
    authentication: { replication, ...(superuser !== undefined && { superuser }) },
  };
}

/** `etcd3.url` may hold the login, which Patroni does not percent-decode, and a path, which it ignores. */
export function withUrlLogin(tree: Tree): Tree {
  const { etcd3 } = tree;
  if (!isObject(etcd3) || typeof etcd3.url !== 'string') return tree;
  const [, scheme, username, password, host] =
    /^(https?:\/\/)(?:([^:/]+):([^/]*)@)?([^/@\s]+)(?:\/[^@]*)?$/.exec(etcd3.url) ?? [];
  if (host === undefined) return tree;
  const login = username === undefined ? {} : { username, password };
  return { ...tree, etcd3: { ...etcd3, ...login, url: `${scheme}${host}` } };
}

/** Patroni also reads `etcd3.srv` under two older names. Templates set the SRV keys to off where they are unused. */
export function withSrvNames(tree: Tree): Tree {
  if (!isObject(tree.etcd3)) return tree;
  const { srv, srv_domain, discovery_srv, srv_suffix, ...etcd3 } = tree.etcd3;
  const domain = [srv_domain, discovery_srv, srv].find((value) => !isOff(value));
  const set = Object.entries({ srv: domain, srv_suffix }).filter(([, value]) => !isOff(value));
  return { ...tree, etcd3: { ...etcd3, ...Object.fromEntries(set) } };
}

/** Patroni also accepts `auth: user:password`. An empty value counts as not set. */
function renamedAuth(section: Tree, today: boolean): Tree {
  const { auth, ...others } = section;
  if (auth === undefined) return section;
  if (today || auth === '') return others;
  // Without a colon there is no password. The schema then refuses the login, so that the API is not left open.
  const [, username, password] = /^([^:]*)(?::(.*))?$/s.exec(textOf(auth)) ?? [];
  return { ...others, authentication: { username, ...(password !== undefined && { password }) } };
}

/** Other values that Patroni accepts for `watchdog.mode`. */
const WATCHDOG_MODES: Readonly<Record<string, string>> = {
  auto: 'automatic',
  require: 'required',
  disable: 'off',
  disabled: 'off',
};

function renamedMode(section: Tree): Tree {
  const mode = WATCHDOG_MODES[textOf(section.mode).toLowerCase()];
  return mode === undefined ? section : { ...section, mode };
}

/** Translates all files of one configuration. `postgresql.name` names the member if no file has `name`. */
export function renamed(files: readonly Layer[]): readonly Layer[] {
  const named = files.some(([, tree]) => tree.name !== undefined);
  const authenticated = (key: string): boolean =>
    files.some(
      ([, { [key]: section }]) => isObject(section) && section.authentication !== undefined,
    );
  return files.map(([file, tree]): Layer => {
    const read: Record<string, unknown> = { ...tree };
    for (const key of ['restapi', 'ctl']) {
      const section = tree[key];
      if (isObject(section)) read[key] = renamedAuth(section, authenticated(key));
    }
    if (isObject(tree.watchdog)) read.watchdog = renamedMode(tree.watchdog);
    if (!isObject(tree.postgresql)) return [file, read];
    const { name, ...postgresql } = renamedUsers(renamedPostgresql(tree.postgresql));
    return [file, { ...(named || name === undefined ? {} : { name }), ...read, postgresql }];
  });
}
