/** Turns the settings of any source into the `/config` of a cluster of `init`. */

import { existsSync } from 'node:fs';
import type { ClusterRecord } from '../../../../backup/cluster-record.ts';
import type { SourceFiles } from '../../../../backup/detach.ts';
import { type Tree, treeAt, valueAt } from '../../../../base/objects.ts';
import { overlay } from '../../../../config/merge.ts';
import { parseBoolean, parseBytes } from '../../../../config/schema/values.ts';
import { holdsSecret } from '../../../../config/shared-keys.ts';
import { SLOT_KEYS } from '../../../../core/model/settings.ts';
import { hbaRules, maxConnections, memorySettings } from '../../../../machines/daemon/config.ts';
import type { Machine } from '../../../../machines/settings.ts';
import { trustProblems } from '../adopt.ts';

const PARAMETER_MAPS = ['parameters', 'parameters_primary', 'parameters_replica'];
/** main.yml sets them, or they go with the lost machine's certificate. */
const OF_MACHINE = /^(ssl|ssl_(cert|key)_file|ssl_passphrase_command|unix_socket_\w+)$/;
/** The backup may come from a standby, or from a larger machine. */
const OF_MEMBER =
  /^(shared_buffers|effective_cache_size|default_transaction_read_only|hot_standby_feedback)$/;

export interface Destination {
  readonly machine: Pick<Machine, 'cluster' | 'access' | 'memory_bytes'>;
  readonly isCopy: boolean;
  /** The `/config` of a new cluster, for a backup that has none. */
  readonly initial: Tree;
}

export interface RestoredSettings {
  readonly dynamic: Tree;
  /** The keys of `postgresql` that hold a secret, and so belong into main.yml. */
  readonly rules: Tree;
  /** The top-level keys that only a copy leaves out. */
  readonly kept: readonly string[];
  readonly notes: readonly string[];
}

/** False for a parameter that could keep PostgreSQL from starting on this machine. */
export function fitsMachine(name: string, value: string, memoryBytes: number): boolean {
  if (name === 'huge_pages') return parseBoolean(value) !== true;
  if (name === 'shared_buffers')
    return (/^\d+$/.test(value) ? Number(value) * 8192 : (parseBytes(value) ?? 0)) < memoryBytes;
  const isPath = /_(file|keyfile|dir|directory)$/.test(name) && value.startsWith('/');
  return !OF_MACHINE.test(name) && (!isPath || existsSync(value));
}

export function restoredSettings(
  files: SourceFiles,
  record: ClusterRecord | undefined,
  { machine, isCopy, initial }: Destination,
): RestoredSettings {
  const source = record?.dynamic ?? files.dynamic ?? initial;
  const notes: string[] = [];
  const own = memberParameters(files, machine.memory_bytes);
  if (Object.keys(own).length > 0)
    notes.push(
      `Moved from a member's file into the dynamic configuration: ${Object.keys(own).join(', ')}.`,
    );
  const postgresql = overlay(
    { use_pg_rewind: true, parameters: own },
    treeAt(source, 'postgresql'),
  );
  for (const key of PARAMETER_MAPS.filter((one) => one in postgresql)) {
    const fitting = Object.entries(treeAt(postgresql, key)).filter(([name, value]) => {
      const fits = fitsMachine(name.toLowerCase(), String(value), machine.memory_bytes);
      if (!fits)
        notes.push(`Left out, because it does not fit this machine: ${name} in postgresql.${key}.`);
      return fits;
    });
    postgresql[key] = Object.fromEntries(fitting);
  }
  const ident = sourceRules('pg_ident', files, record);
  if (ident.length > 0) postgresql.pg_ident = ident;
  postgresql.pg_hba = sourceRules('pg_hba', files, record);
  const rules: Record<string, unknown> = {};
  for (const [key, lines] of Object.entries(postgresql)) {
    if (!key.startsWith('pg_hba') || !Array.isArray(lines)) continue;
    postgresql[key] = withOwnRules(lines.map(String), machine, (note) =>
      notes.push(`${key}: ${note}.`),
    );
    if (!holdsSecret(key, lines)) continue;
    rules[key] = postgresql[key];
    delete postgresql[key];
  }
  const tenure: Record<string, unknown> = { ...treeAt(source, 'tenure') };
  if (isCopy) delete tenure.dns_names;
  for (const [key, value] of Object.entries(machine.access ?? {})) if (value) tenure[key] = value;
  if (machine.cluster.pgbouncer) tenure.pgbouncer = true;
  return {
    dynamic: { ...source, postgresql, tenure },
    rules,
    notes,
    kept: isCopy ? [] : SLOT_KEYS,
  };
}

/** What only the member's file set, apart from the sizes that `init` derived from the lost machine's memory. */
function memberParameters({ dynamic, parameters }: SourceFiles, memoryBytes: number): Tree {
  const shared = PARAMETER_MAPS.flatMap((key) => Object.keys(treeAt(dynamic, 'postgresql', key)));
  const cache = parseBytes(parameters.effective_cache_size);
  // The size was rounded down to a megabyte.
  const derived = cache
    ? [cache, cache + 1024 ** 2 - 1]
        .map((one) => (one * 4) / 3)
        .flatMap((bytes) => [memorySettings(bytes), memorySettings(bytes, maxConnections(bytes))])
    : [];
  return Object.fromEntries(
    Object.entries(parameters).filter(
      ([name, value]) =>
        !shared.some((one) => one.toLowerCase() === name) &&
        !OF_MEMBER.test(name) &&
        !derived.some((sizes) => sizes[name] === value) &&
        !holdsSecret(name, value) &&
        fitsMachine(name, value, memoryBytes),
    ),
  );
}

function sourceRules(
  key: 'pg_hba' | 'pg_ident',
  files: SourceFiles,
  record: ClusterRecord | undefined,
): readonly unknown[] {
  const dynamic = record?.dynamic ?? files.dynamic;
  const shared = valueAt(dynamic, ['postgresql', key]);
  const inFile = files[key]
    .replace(/\\\r?\n/g, '')
    .split('\n')
    .map((line) => line.trim())
    .filter((line) => line !== '' && !line.startsWith('#'));
  const own = record === undefined ? inFile : record.rules[key];
  // Where the cluster decides who may connect, the rules of one member are an exception.
  const isShared = valueAt(dynamic, ['tenure', 'client_networks']) !== undefined;
  const choices = isShared ? [shared, own, inFile] : [own, shared, inFile];
  return choices.find((one): one is unknown[] => Array.isArray(one) && one.length > 0) ?? [];
}

/** The source's rules may admit Tenure's roles only from the lost machines. */
function withOwnRules(
  lines: readonly string[],
  { cluster }: Destination['machine'],
  note: (text: string) => void,
): string[] {
  const plain = (line: string): string => line.replace(/\s#.*/, '').trim().replace(/\s+/g, ' ');
  const safe = lines.map((line) => {
    if (trustProblems([plain(line)]).length === 0) return line;
    note(`"${plain(line)}" now asks for a password, because it could admit any client of HAProxy`);
    return plain(line).replace(/trust$/, 'md5');
  });
  const usual = hbaRules(cluster, {});
  if (lines.length === 0) return usual;
  if (usual.every((rule) => safe.includes(rule))) return safe;
  const needed = hbaRules({ ...cluster, adopted: { hba: [], ident: [] } }, {});
  if (!needed.every((rule) => safe.includes(rule)))
    note(
      "rules for Tenure's roles come first now. The others must admit the new machines, from which HAProxy's clients arrive",
    );
  return [...needed, ...safe.filter((rule) => !needed.includes(rule))];
}

/** The source's schedule, retention and tuning, for the repository that the options name. */
export function restoredSection(source: Tree, given: Tree): Tree {
  const ofPlace =
    /^(repository|second|stanza|options|option_files|port|verify_dir|repo1-(type|s3|gcs|azure|sftp|storage|cipher)\b.*|.*-path)$/;
  const portable = (tree: Tree): Tree =>
    Object.fromEntries(Object.entries(tree).filter(([key]) => !ofPlace.test(key)));
  const options = portable(treeAt(source, 'options'));
  return overlay(
    { ...portable(source), ...(Object.keys(options).length > 0 && { options }) },
    given,
  );
}
