/**
 * Values that the schema rejects, but with which Patroni's daemon runs. An empty value counts as not set, another
 * spelling is translated, and where Patroni falls back on a default, so does Tenure, with a warning. A value stays
 * an error where a guess could open the REST API or cost data.
 */
import type * as z from 'zod';
import { isObject, type Tree, valueAt } from '../../base/objects.ts';
import { faultLine, pathText } from '../errors.ts';
import { isOff } from '../schema/inspect.ts';
import { parseBytes, parseInteger } from '../schema/values.ts';

type Path = readonly PropertyKey[];

interface Repair {
  /** Undefined: not set. */
  readonly value?: unknown;
  /** What is replaced, if not the rejected value alone. */
  readonly path?: Path;
  /** The end of the warning. Absent: the value is unambiguous, and needs no warning. */
  readonly effect?: string;
}

const UNSET: Repair = {};
const DEFAULT: Repair = { effect: 'the default is used' };
const LEFT_OUT: Repair = { effect: 'the value is ignored' };
const instead = (value: unknown): Repair => ({ value, effect: `${String(value)} is used` });

/** Python's levels 10 to 50. */
const LOG_LEVELS = ['DEBUG', 'INFO', 'WARNING', 'ERROR', 'CRITICAL'];

function isNotSet(value: unknown): boolean {
  return value === 0 || (typeof value === 'string' && /^notset$/i.test(value));
}

function logLevel(value: unknown): Repair | null {
  const level = isNotSet(value) ? 0 : parseInteger(value);
  if (level === undefined) return null;
  return { value: LOG_LEVELS.find((_, index) => level <= (index + 1) * 10) ?? 'CRITICAL' };
}

/** With 0 the file is never rotated. */
function logFileSize(value: unknown): Repair | null {
  const size = parseBytes(value);
  if (size === undefined) return null;
  return size <= 0 ? { value: Number.MAX_SAFE_INTEGER } : instead(1024);
}

function nearestInteger(value: unknown, least: number, most: number): Repair | null {
  if (typeof value !== 'number' || !Number.isFinite(value)) return null;
  return instead(Math.min(most, Math.max(least, Math.round(value))));
}

function usableHeaders(value: unknown): Repair | null {
  if (!isObject(value)) return null;
  const usable = Object.entries(value).filter(([name]) => !/^(connection|keep-alive)$/i.test(name));
  if (usable.length === Object.keys(value).length) return null;
  return { value: Object.fromEntries(usable), effect: 'Connection and Keep-Alive are ignored' };
}

function usableOptions(value: unknown): Repair {
  if (!Array.isArray(value)) return LEFT_OUT;
  const usable = value.filter(
    (entry) =>
      typeof entry === 'string' ||
      (isObject(entry) && Object.values(entry).every((inner) => typeof inner !== 'object')),
  );
  return { value: usable, effect: 'invalid entries are ignored' };
}

/** By the path of the rejected value. Null: it stays an error. */
const REPAIRS: readonly (readonly [RegExp, (value: unknown) => Repair | null])[] = [
  [/^log\.level$/, logLevel],
  [/^log\.loggers$/, () => LEFT_OUT],
  [/^log\.loggers\./, (value) => (isNotSet(value) ? UNSET : (logLevel(value) ?? LEFT_OUT))],
  [/^log\.file_size$/, logFileSize],
  [/^log\.file_num$/, (value) => nearestInteger(value, 0, 1000)],
  [/^log\.(type|dateformat|static_fields|mode)$/, () => DEFAULT],
  [/^(restapi\.server_tokens|postgresql\.pg_ctl_timeout)$/, () => DEFAULT],
  [/^restapi\.verify_client$/, (value) => (value === false ? UNSET : null)],
  [/^restapi\.https?_extra_headers$/, usableHeaders],
  [/^restapi\.allowlist\[/, () => LEFT_OUT],
  [/^watchdog\.mode$/, () => instead('off')],
  [/^tags\.\w+_priority$/, (value) => nearestInteger(value, 0, 2 ** 31) ?? DEFAULT],
  [/^postgresql\.(parameters\w*|recovery_conf)\./, () => LEFT_OUT],
  [/^postgresql\.(basebackup|rewind)$/, usableOptions],
  [
    /\.(pre_promote|before_stop|post_bootstrap|post_init|callbacks\.\w+|custom_conf|bin_dir|config_dir|pgpass|proxy_address|replicatefrom|cacert)$/,
    (value) => (value === false ? LEFT_OUT : null),
  ],
];

/** Ignoring one of these keys would leave the REST API unprotected, or select another cluster. */
const NEVER_UNSET = /^(namespace|restapi\.authentication.*|restapi\.allowlist\[.*)$/;

function repairOf(path: Path, value: unknown, allowed: string): Repair | null {
  const name = pathText(path);
  if (name === 'postgresql.authentication.rewind.username' && isEmpty(value ?? null, allowed))
    return { path: path.slice(0, -1), effect: 'pg_rewind connects as the superuser' };
  if (value === undefined) return null;
  if (name === 'namespace' && value === '') return { value: '/' };
  if (name === 'watchdog.mode' && value === '') return instead('off');
  // Inside a list, `allowed` describes the list and not this value.
  if (isEmpty(value, name.includes('[') ? '' : allowed) && !NEVER_UNSET.test(name)) return UNSET;
  // Patroni takes any text for true in these keys. For `n` or `disabled` that is not what the author meant.
  if (
    allowed.startsWith('on, off') &&
    typeof value === 'string' &&
    TRUE_WORDS.test(value) &&
    TRUTHY.test(name)
  )
    return { value: true };
  // Without the value, the member might create a second primary or follow another server.
  if (name.startsWith('bootstrap.dcs.standby_cluster'))
    return path.length === 3 && isOff(value) ? UNSET : null;
  // Without the value, backups might go to another place, or unencrypted.
  if (name.startsWith('bootstrap.dcs.tenure.backup')) return null;
  if (name.startsWith('bootstrap.dcs.')) {
    // As in /config a list is taken whole or not at all: the order of pg_hba decides access.
    const index = path.findIndex((part) => typeof part === 'number');
    if (index < 0) return LEFT_OUT;
    return { path: path.slice(0, index), effect: 'the whole list is ignored' };
  }
  return REPAIRS.find(([pattern]) => pattern.test(name))?.[1](value) ?? null;
}

const TRUE_WORDS = /^(y|t|enabled?)$/i;
const TRUTHY =
  /\.(nofailover|nosync|noloadbalance|clonefrom|use_pg_rewind|use_unix_socket|allowlist_include_members)$/;

/** Whether the value is empty, as a template leaves it when its variable is not set. */
function isEmpty(value: unknown, allowed: string): boolean {
  if (value === null || (typeof value === 'string' && value.trim() === '')) return true;
  if (!/^a (map|list)(?! of ciphers)/.test(allowed)) return false;
  return value === false || (typeof value === 'object' && Object.keys(value).length === 0);
}

export interface Tolerated<T> {
  /** Null: there are faults. */
  readonly data: T | null;
  /** The configuration after the tolerated values were replaced. */
  readonly tree: Tree;
  /** If there is a fault, the tolerated values are listed too, so that one edit can correct all. */
  readonly faults: readonly string[];
  /** Each invalid value that was tolerated, with its effect. */
  readonly warnings: readonly (readonly [fault: string, effect: string])[];
}

export function parseTolerantly<T>(schema: z.ZodType<T>, written: Tree): Tolerated<T> {
  const first = schema.safeParse(written);
  if (first.success) return { data: first.data, tree: written, faults: [], warnings: [] };
  const warnings: [string, string][] = [];
  const faults = new Set<string>();
  const changes = new Map<string, unknown>();
  for (const { path, message } of first.error.issues) {
    const repair = repairOf(path, valueAt(written, path), message);
    const fault = faultLine(written, path, message);
    if (repair === null || repair.effect !== undefined) faults.add(fault);
    if (repair === null) continue;
    changes.set(JSON.stringify(repair.path ?? path), repair.value);
    if (repair.effect !== undefined) warnings.push([fault, repair.effect]);
  }
  const tree = changed(written, [], changes) as Tree;
  const second = schema.safeParse(tree);
  const entry = ['restapi', 'allowlist', 0];
  const opened = valueAt(written, entry) !== undefined && valueAt(tree, entry) === undefined;
  if (second.success && !opened) return { data: second.data, tree, faults: [], warnings };
  // An empty value that was unset may be a required one.
  for (const { path, message } of second.error?.issues ?? [])
    if (typeof path.at(-1) !== 'number') faults.add(faultLine(written, path, message));
  if (opened)
    faults.add('restapi.allowlist has no usable entry, and an empty list would allow every client');
  return { data: null, tree, faults: [...faults], warnings: [] };
}

/** For `/config`, which is read key by key: one blank line must not invalidate all of pg_hba. */
export function withoutBlankEntries(schema: z.ZodType, tree: Tree): Tree {
  const blank = (schema.safeParse(tree).error?.issues ?? []).filter(
    ({ path }) => typeof path.at(-1) === 'number' && isEmpty(valueAt(tree, path), ''),
  );
  if (blank.length === 0) return tree;
  return changed(
    tree,
    [],
    new Map(blank.map(({ path }) => [JSON.stringify(path), undefined])),
  ) as Tree;
}

function changed(value: unknown, path: Path, changes: ReadonlyMap<string, unknown>): unknown {
  const id = JSON.stringify(path);
  if (changes.has(id)) return changes.get(id);
  if (Array.isArray(value))
    return value
      .map((item, index) => changed(item, [...path, index], changes))
      .filter((item) => item !== undefined);
  if (!isObject(value)) return value;
  return Object.fromEntries(
    Object.entries(value)
      .map(([key, item]) => [key, changed(item, [...path, key], changes)])
      .filter(([, item]) => item !== undefined),
  );
}
