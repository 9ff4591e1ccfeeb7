/** Decides which of the source's settings a restored cluster takes over. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { isObject, nested, type Tree, valueAt } from '../base/objects.ts';
import { sharedBackup, withSharedBackup } from '../config/cluster-backup.ts';
import { overlay } from '../config/merge.ts';
import { SLOT_KEYS } from '../core/model/settings.ts';
import { isRecoverySetting } from '../postgres/conf/conftext.ts';

export type Path = readonly string[];

const SOURCE_PARAMETER =
  /^(archive_(mode|command|library)|basic_archive\..*|data_directory|(hba|ident|external_pid)_file|stats_temp_directory|synchronous_standby_names|synchronized_standby_slots|sync_replication_slots|cron\.host|pg_failover_slots\..*)$/;

/** Whether a PostgreSQL parameter names the source's archive, files or servers. */
export function isSourceParameter(name: string): boolean {
  return SOURCE_PARAMETER.test(name.toLowerCase()) || isRecoverySetting(name);
}

/** Why a key of the source's dynamic configuration does not come back, or null if it does. */
function reasonToLeaveOut([first = '', second = '', third]: Path, value: unknown): string | null {
  if (first === 'pause') return 'a paused cluster would not start PostgreSQL';
  if (first === 'standby_cluster') return 'the cluster would follow another one';
  if (SLOT_KEYS.some((key) => key === first))
    return 'the slots would retain WAL for consumers of the source';
  if (first !== 'postgresql') return null;
  if (/^(callbacks|pre_promote|before_stop)$/.test(second))
    return "the scripts may act on the source's addresses and hosts";
  if (second.startsWith('parameters'))
    return third !== undefined && isSourceParameter(third)
      ? "it belongs to the source's archive, files or servers"
      : null;
  const isMethod = third === undefined && isObject(value) && 'command' in value;
  if (isMethod || /^(recovery_conf|create_replica_methods?)$/.test(second))
    return "replicas would read the source's archive";
  return null;
}

export interface RestoredDynamic {
  /** The new cluster's `/config`. */
  readonly dynamic: Tree;
  /** A patch for `edit-config --apply`. */
  readonly leftOut: Tree;
  readonly reasons: readonly { readonly path: Path; readonly reason: string }[];
  /** Keys of `bootstrap.dcs` whose value does not apply. */
  readonly overridden: readonly Path[];
}

/**
 * The source's `/config` wins, because `bootstrap.dcs` is usually a copy of what the source began with.
 * A key that is left out gets the value of `bootstrap.dcs` if that differs from the source's.
 * @param kept top-level keys that come back in any case
 */
export function restoredDynamic(
  source: Tree,
  bootstrap: Tree,
  kept: readonly string[] = [],
): RestoredDynamic {
  let leftOut: Tree = {};
  const reasons: { path: Path; reason: string }[] = [];
  const filter = (tree: Tree, at: Path): Tree =>
    Object.fromEntries(
      Object.entries(tree).flatMap(([key, value]) => {
        const path = [...at, key];
        const reason =
          value && !kept.includes(String(path[0])) ? reasonToLeaveOut(path, value) : null;
        if (reason === null) return [[key, isObject(value) ? filter(value, path) : value]];
        leftOut = overlay(leftOut, nested(path, value));
        const own = valueAt(bootstrap, path);
        const isOwn = path[0] === 'postgresql' && own != null && !isDeepStrictEqual(own, value);
        reasons.push({ path, reason: isOwn ? `${reason}; bootstrap.dcs applies instead` : reason });
        return isOwn ? [[key, own]] : [];
      }),
    );
  // The source's section may name its stanza, so it is not even kept among the keys that were left out.
  const dynamic = withSharedBackup(filter(source, []), sharedBackup(bootstrap));
  const overridden = leaves(bootstrap, []).filter(
    (path) => String(valueAt(bootstrap, path)) !== String(valueAt(dynamic, path)),
  );
  return { dynamic, leftOut, reasons, overridden };
}

function leaves(tree: Tree, at: Path): Path[] {
  return Object.entries(tree).flatMap(([key, value]) =>
    isObject(value) ? leaves(value, [...at, key]) : [[...at, key]],
  );
}
