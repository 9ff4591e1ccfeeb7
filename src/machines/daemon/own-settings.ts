/** What a machine's main.yml sets that the cluster could hold instead. */

import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';
import * as z from 'zod';
import type { Tree } from '../../base/objects.ts';
import { sharedBackup } from '../../config/cluster-backup.ts';
import { type Loaded, loadConfig } from '../../config/load.ts';
import { FILE_OPTION, STORED_OPTION } from '../../config/schema/backup.ts';
import {
  leavesOf,
  ownKeysOf,
  parameterOf,
  sharedPostgresqlKeys,
} from '../../config/shared-keys.ts';
import { isControlled } from '../../postgres/conf/commandline.ts';
import type { Snapshot } from '../cluster.ts';
import { DEFAULT_PORTS, type Layout } from '../layout.ts';
import { askMachine, machineRequest, noBody } from '../protocol.ts';
import { readLocalSecrets } from '../secrets/files.ts';
import { type Secrets, versionOf } from '../secrets/secrets.ts';
import { type Machine, readMachine } from '../settings.ts';
import { memorySettings } from './config.ts';

export const HBA = 'postgresql.pg_hba';
export const REPOSITORY = 'tenure.backup.repository';
/** Begins the key that stands for the content of a pgBackRest option's file. */
export const SECRET = 'tenure.backup.secret.';

/** A machine's name, addresses, paths and logins, and what tenure-machine keeps current. */
const MACHINE_KEYS = [
  /^(scope|namespace|name|etcd3|bootstrap|ctl)\b/,
  /^restapi\.(listen|connect_address|certfile|keyfile|cafile|\w*authentication)\b/,
  /^postgresql\.(listen|connect_address|\w+_dir|custom_conf|pgpass|authentication)\b/,
  /^postgresql\.parameters\.(ssl|ssl_cert_file|ssl_key_file|unix_socket_directories)$/,
  // In /config it would delay every standby.
  /^postgresql\.recovery_conf\.recovery_min_apply_delay$/,
  /^tenure\.(poolers|pooler_password|\w+_dir|default_parameters|read_only_api)\b/,
];
const GENERATED: Tree = {
  'restapi.protect_reads': true,
  'postgresql.use_unix_socket': true,
  'postgresql.basebackup': [{ checkpoint: 'fast' }],
  'tenure.guard': 'required',
};

const ownSettingsSchema = z.object({
  /** By dotted key. They include secrets. */
  values: z.record(z.string(), z.unknown()),
  /** The keys in `values` that `init` or `join` derived from the machine's memory. */
  derived: z.array(z.string()),
  /** The operator's keys that `/config` cannot take over. */
  others: z.record(z.string(), z.unknown()),
  /** What the daemon reports as `ownKeys` once it has loaded the file. */
  fileKeys: z.array(z.string()),
  pgbouncer: z.boolean(),
  secretsVersion: z.string(),
});

export const OWN_SETTINGS = machineRequest('/own-settings', noBody, ownSettingsSchema, 5000);

export type OwnSettings = z.infer<typeof ownSettingsSchema>;
export type MachineSettings = OwnSettings & { readonly name: string };

export const isBackupKey = (key: string): boolean => key.startsWith('tenure.backup.');

/** `/config` and the secrets, under the keys of {@link OwnSettings}. */
export function clusterValues(config: Tree, secrets: Secrets): Tree {
  const stored = secrets.filter(({ name, value }) => value !== null && STORED_OPTION.test(name));
  return {
    ...sharedPostgresqlKeys(config),
    ...leavesOf('tenure.backup', sharedBackup(config)),
    ...Object.fromEntries(stored.map(({ name, value }) => [SECRET + name, value])),
  };
}

/** @throws Error main.yml is invalid, or an option's file cannot be read */
export async function readOwnSettings(layout: Layout): Promise<OwnSettings> {
  const machine = await readMachine(layout);
  const loaded = loadConfig(layout.tenure, {});
  const edited = (tree: Tree): [string, unknown][] =>
    Object.entries(tree).filter(
      ([key, value]) =>
        !MACHINE_KEYS.some((one) => one.test(key)) && !isDeepStrictEqual(GENERATED[key], value),
    );
  // The daemon ignores these in the file, so moving them would put them in force.
  const movable = edited(sharedPostgresqlKeys(loaded.tree)).filter(
    ([key]) => !isControlled(parameterOf(key) ?? ''),
  );
  const values: Tree = { ...Object.fromEntries(movable), ...(await backupValues(loaded)) };
  const { adopted, sized_connections: connections } = machine.cluster;
  const memory = adopted ? {} : memorySettings(machine.memory_bytes, connections);
  const others = Object.entries(loaded.tree)
    .flatMap(([name, section]) => edited(leavesOf(name, section)))
    .filter(
      ([key]) =>
        !isBackupKey(key) &&
        !movable.some(([one]) => `${key}.`.toLowerCase().startsWith(`${one}.`)),
    );
  return {
    values,
    derived: Object.entries(leavesOf('postgresql.parameters', memory)).flatMap(([key, value]) =>
      values[key] === value ? key : [],
    ),
    others: Object.fromEntries(others),
    fileKeys: ownKeysOf(loaded.config),
    pgbouncer: machine.cluster.pgbouncer,
    secretsVersion: versionOf(await readLocalSecrets(layout)),
  };
}

async function backupValues({ config }: Loaded): Promise<Tree> {
  const { backup } = config.tenure;
  // In /config, the default of the port depends on the REST port.
  const port = config.restapi.listen.port === DEFAULT_PORTS.rest ? undefined : backup?.port;
  return await withFileContents(leavesOf('tenure.backup', { port, ...config.typedBackup }));
}

/** Replaces each option of pgBackRest that names a file, and that a secret can set, with that secret. */
export async function withFileContents(values: Tree): Promise<Tree> {
  const entries = Object.entries(values).map(async ([key, value]) => {
    const [, map, option = ''] = /^tenure\.backup\.(options|option_files)\.(.+)$/.exec(key) ?? [];
    const namesFile =
      map === 'option_files' || (FILE_OPTION.test(option) && String(value).startsWith('/'));
    if (!STORED_OPTION.test(option) || !namesFile) return [key, value];
    const text = await readFile(String(value), 'utf8');
    return [SECRET + option, FILE_OPTION.test(option) ? text : text.trim()];
  });
  return Object.fromEntries(await Promise.all(entries));
}

/** Asks every database machine. The leader comes first. */
export async function gatherSettings(
  machine: Machine,
  { registry, view }: Snapshot,
): Promise<{ readonly machines: MachineSettings[]; readonly problems: string[] }> {
  const leads = (name: string): number => Number(name === view.leader?.name);
  const asked = registry.machines
    .filter(({ witness }) => !witness)
    .toSorted((a, b) => leads(b.name) - leads(a.name))
    .map(async ({ name, address }) => {
      const answer = await askMachine(machine, address, OWN_SETTINGS, {});
      if (answer.known) return { name, ...answer.value };
      return answer.isRefusal
        ? `${name}: ${answer.why}`
        : `${name} does not answer (${answer.why}); start it and its tenure-machine, or run tenurectl member remove ${name}`;
    });
  const answers = await Promise.all(asked);
  return {
    machines: answers.filter((one) => typeof one !== 'string'),
    problems: answers.filter((one) => typeof one === 'string'),
  };
}

/** The machines with each value, the most common first. Machines without a value are left out. */
export function variantsOf(
  machines: readonly MachineSettings[],
  valueOn: (machine: MachineSettings) => unknown,
): { readonly value: unknown; readonly names: string[] }[] {
  const variants: ReturnType<typeof variantsOf> = [];
  for (const machine of machines) {
    const value = valueOn(machine);
    const known = variants.find((one) => isDeepStrictEqual(one.value, value));
    if (known) known.names.push(machine.name);
    else if (value !== undefined) variants.push({ value, names: [machine.name] });
  }
  return variants.sort((a, b) => b.names.length - a.names.length);
}

export function keysIn(trees: readonly Tree[]): string[] {
  return [...new Set(trees.flatMap(Object.keys))].sort();
}

/** The value on most machines. Among sets of pg_hba rules, the one with the most `reject` rules is preferred. */
export function preferredVariant(
  machines: readonly MachineSettings[],
  key: string,
): ReturnType<typeof variantsOf>[number] | undefined {
  const rejects = (rules: unknown): number =>
    key === HBA && Array.isArray(rules)
      ? rules.filter((rule) => /^[^#]*\sreject\b/.test(rule)).length
      : 0;
  return variantsOf(machines, (one) => editedValue(one, key)).sort(
    (a, b) => rejects(b.value) - rejects(a.value),
  )[0];
}

export function editedValue({ values, derived }: OwnSettings, key: string): unknown {
  return derived.includes(key) ? undefined : values[key];
}
