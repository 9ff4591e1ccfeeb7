/** The keys of the configuration history, one for each version, and the choice of the versions that stay. Pure. */
import { isObject } from '../../base/objects.ts';
import { parseJson } from '../../core/model/input-limits.ts';
import type { ConfigVersion } from '../../protocol/config-history.ts';
import type { Compare, KeyValue, Operation } from '../keyvalue.ts';
import { compactJson, isWhole } from './json.ts';
import type { Keys } from './keys.ts';

export const LISTED_CHANGES = 50;
/** The oldest change needs its predecessor for the difference. */
const KEPT_VERSIONS = LISTED_CHANGES + 1;
export const MAX_CONFIG_BYTES = 64 * 1024;
/** The whole history fits into one etcd transaction, and into one REST response. */
const MAX_TOTAL_BYTES = 640 * 1024;
/** A later source knows more about a change than an earlier one. */
const SOURCES: readonly unknown[] = ['read', 'watch', 'writer'];

/** Beside the cluster's prefix, because every HA cycle of Tenure and Patroni reads all keys below that. */
export function configHistoryPrefix({ base }: Keys): string {
  return `${base}.config-history/`;
}

/** Newest first, without invalid values. */
export function decodeVersions(kvs: readonly KeyValue[]): ConfigVersion[] {
  return keptVersions(
    kvs.flatMap(({ key, value, modRevision }) => {
      const version = parseJson(value);
      if (!isVersion(version) || !key.endsWith(`/${version.revision}`)) return [];
      // A key that was copied from another etcd would stay the newest for years.
      return version.revision < modRevision ? [version] : [];
    }),
  );
}

function isVersion(value: unknown): value is ConfigVersion {
  if (!isObject(value)) return false;
  const { revision, source, at, author, config } = value;
  const isText = (field: unknown): boolean => typeof field === 'string';
  return (
    isWhole(revision) &&
    SOURCES.includes(source) &&
    isText(at) &&
    (author === null ||
      (isObject(author) && [author.user, author.from, author.via].every(isText))) &&
    (isObject(config) || isText(config))
  );
}

/** The newest versions within the limits. Of the records of one revision, the first with the best source stays. */
export function keptVersions(versions: readonly ConfigVersion[]): ConfigVersion[] {
  const rank = ({ source }: ConfigVersion): number => SOURCES.indexOf(source);
  let bytes = 0;
  return versions
    .toSorted((one, other) => other.revision - one.revision || rank(other) - rank(one))
    .filter(({ revision }, index, all) => revision !== all[index - 1]?.revision)
    .slice(0, KEPT_VERSIONS)
    .filter((version) => {
      bytes += compactJson(version).length;
      return bytes <= MAX_TOTAL_BYTES;
    });
}

/** The transaction that adds versions to the stored keys. It has no operations if etcd knows as much already. */
export function historyUpdate(
  prefix: string,
  kvs: readonly KeyValue[],
  added: readonly ConfigVersion[],
): { readonly compare: Compare[]; readonly operations: Operation[] } {
  const kept = keptVersions([...decodeVersions(kvs), ...added]);
  const keyOf = ({ revision }: ConfigVersion): string => `${prefix}${revision}`;
  const puts = kept
    .filter((version) => added.includes(version))
    .map((version) => ({ put: keyOf(version), value: compactJson(version) }));
  const deletes = kvs
    .filter(({ key }) => !kept.some((version) => keyOf(version) === key))
    // etcd allows 128 operations in a transaction.
    .slice(0, KEPT_VERSIONS)
    .map(({ key }) => ({ delete: key }));
  const compare = puts.map(({ put: key }) => ({
    key,
    modRevision: kvs.find((kv) => kv.key === key)?.modRevision ?? 0,
  }));
  return { compare, operations: [...puts, ...deletes] };
}
