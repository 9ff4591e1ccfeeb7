/** Combines `tenure.backup` of `/config` with that of the local file. */
import { join, normalize } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { readIfThere } from '../base/files.ts';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { parseJson } from '../core/model/input-limits.ts';
import { isDrill } from '../core/model/settings.ts';
import { withBucket } from './backup.ts';
import type { Config } from './config.ts';
import { CACHE_FILE } from './dynamic.ts';
import { overlay, withoutNulls } from './merge.ts';
import { type BackupSection, backupSchema, DEFAULT_PORT } from './schema/backup.ts';

const PATH = ['tenure', 'backup'];
const REST_PORT = 8008;

/** The section of `/config` as it is written. Undefined: there is no valid one. */
export function sharedBackup(dynamic: Tree | null): Tree | undefined {
  const written = valueAt(dynamic, PATH);
  if (!isObject(written)) return undefined;
  const section = withoutNulls(written);
  return backupSchema.safeParse(section).success ? section : undefined;
}

/** Fills in the defaults, and turns a bucket's URL into pgBackRest's options. Undefined: it is invalid. */
export function readBackupSection(written: Tree): BackupSection | undefined {
  const section = backupSchema.safeParse(written).data;
  return section && withBucket(section);
}

/** The options and the stanza apply only to the repository that they were set for. */
function namesOtherRepository({ repository }: Tree, shared: Tree): boolean {
  return (
    repository !== undefined && normalize(`${repository}/`) !== normalize(`${shared.repository}/`)
  );
}

/**
 * The local configuration, with the section that is in force as its `tenure.backup`.
 * @param dynamic `/config`; null while it is unknown, in which case `bootstrap.dcs` is used
 */
export function withClusterBackup(config: Config, dynamic: Tree | null): Config {
  // The repository belongs to the primary site, also if the local file names it.
  if (isDrill(dynamic)) return { ...config, tenure: { ...config.tenure, backup: undefined } };
  const shared = sharedBackup(dynamic ?? config.bootstrapDynamic);
  const local = config.typedBackup ?? {};
  if (shared === undefined || namesOtherRepository(local, shared)) return config;
  // The default moves with the REST port, as all ports do under `init --port-offset`.
  const port = DEFAULT_PORT + config.restapi.listen.port - REST_PORT;
  const follows = local.repository === undefined && port >= 1024 && port <= 65_535;
  const backup = readBackupSection(overlay({ ...(follows && { port }), ...shared }, local));
  return { ...config, tenure: { ...config.tenure, backup } };
}

/** The keys of `/config` whose values the local file replaces. */
export function backupOverrides({ typedBackup: local = {} }: Config, dynamic: Tree): string[] {
  const shared = sharedBackup(dynamic) ?? {};
  if (namesOtherRepository(local, shared)) return ['tenure.backup'];
  const differing = (own: unknown, other: unknown, path: string): string[] => {
    if (isObject(own) && isObject(other))
      return Object.keys(own).flatMap((key) => differing(own[key], other[key], `${path}.${key}`));
    return other === undefined || isDeepStrictEqual(own, other) ? [] : [path];
  };
  return differing(local, shared, 'tenure.backup');
}

/** A section that was mistyped directly in etcd must not stop the backups. */
export function keepBackupSection(before: Tree | null, after: Tree, warnings: string[]): Tree {
  const backup = sharedBackup(before);
  if (backup === undefined || valueAt(after, PATH) == null || sharedBackup(after)) return after;
  warnings.push('/config tenure.backup is invalid; the previous section stays in force');
  return withSharedBackup(after, backup);
}

/** Replaces the section of a dynamic configuration as a whole. Undefined removes it. */
export function withSharedBackup({ tenure, ...rest }: Tree, backup: Tree | undefined): Tree {
  const { backup: _former, ...others } = isObject(tenure) ? tenure : ({} as Tree);
  const section = { ...others, ...(backup && { backup }) };
  return Object.keys(section).length === 0 ? rest : { ...rest, tenure: section };
}

/** The daemon's last copy of `/config`, for commands that work without etcd. Null: there is none. */
export async function cachedDynamic({ tenure, postgresql }: Config): Promise<Tree | null> {
  const text =
    (await readIfThere(join(tenure.state_dir, 'standby-cluster.json'))) ??
    (await readIfThere(join(postgresql.data_dir, CACHE_FILE)));
  const cached = parseJson(text ?? '');
  return isObject(cached) ? cached : null;
}
