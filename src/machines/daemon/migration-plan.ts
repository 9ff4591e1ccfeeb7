/**
 * What `migrate-config` moves from the machines' files into the cluster. Pure.
 *
 * The cluster gets a value only while every machine overrides it, and a file loses a key only once the cluster has the
 * same value. So no member's settings change, and the plan can be made anew after any step.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Tree, valueAt } from '../../base/objects.ts';
import { holdsSecret, withKey } from '../../config/shared-keys.ts';
import type { Secrets } from '../secrets/secrets.ts';
import {
  clusterValues,
  editedValue,
  HBA,
  isBackupKey,
  keysIn,
  type MachineSettings,
  preferredVariant,
  REPOSITORY,
  SECRET,
} from './own-settings.ts';

/** `--unify`: all machines take the value of `member`, or else the cluster's, for this key and those below it. */
export interface Unify {
  readonly key: string;
  readonly member?: string | undefined;
}

export interface Sources {
  readonly config: Tree;
  readonly secrets: Secrets;
  readonly machines: readonly MachineSettings[];
}

export interface FileEdit {
  /** The cluster has the same value. */
  readonly shared: readonly string[];
  /** These become `tenure.default_parameters`. */
  readonly defaults: readonly string[];
  /** The machine takes the cluster's value instead, on the operator's request. */
  readonly dropped: readonly string[];
}

export interface Migration {
  readonly config: Tree;
  readonly newSecrets: ReadonlyMap<string, string>;
  /** The cluster's values afterwards. */
  readonly values: Tree;
  readonly edits: ReadonlyMap<string, FileEdit>;
  readonly problems: readonly string[];
}

export const covers = ({ key }: Unify, other: string): boolean => `${other}.`.startsWith(`${key}.`);
export const editedKeys = ({ shared, defaults, dropped }: FileEdit): string[] => [
  ...shared,
  ...defaults,
  ...dropped,
];

export function planMigration(sources: Sources, unify: readonly Unify[]): Migration {
  const { machines, secrets } = sources;
  const before = clusterValues(sources.config, secrets);
  const newSecrets = new Map<string, string>();
  const problems: string[] = [];
  let { config } = sources;
  for (const key of keysIn([before, ...machines.map(({ values }) => values)])) {
    const model = machines.find(
      ({ name }) => name === unify.find((one) => covers(one, key))?.member,
    );
    const value = model ? valueInForce(model, before, key) : commonValue(machines, before, key);
    if (isDeepStrictEqual(value, before[key])) continue;
    if (isSecret(key, value) && !key.startsWith(SECRET)) {
      if (model)
        problems.push(
          `${key} seems to hold a secret, which viewers could read in the dynamic configuration`,
        );
    } else if (!key.startsWith(SECRET)) config = withKey(config, key, value);
    // A stored passphrase may be the only copy.
    else if (before[key] === undefined) newSecrets.set(key.slice(SECRET.length), String(value));
    else if (model)
      problems.push(
        `the cluster has another secret ${key.slice(SECRET.length)}; change it with tenurectl secret set`,
      );
  }
  const [pooling, other] = new Set(machines.map(({ pgbouncer }) => pgbouncer));
  if (other === undefined && valueAt(config, ['tenure', 'pgbouncer']) == null)
    config = withKey(config, 'tenure.pgbouncer', pooling);
  const values = clusterValues(config, [
    ...secrets,
    ...[...newSecrets].map(([name, value]) => ({ name, value, at: 0 })),
  ]);
  return {
    config,
    newSecrets,
    values,
    edits: new Map(machines.map((machine) => [machine.name, editOf(machine, values, unify)])),
    problems: [...problems, ...unify.flatMap((one) => unifyProblems(one, machines, values))],
  };
}

/** `option_files` holds only paths. */
export function isSecret(key: string, value: unknown): boolean {
  return key.startsWith(SECRET) || (!isBackupKey(key) && holdsSecret(key, value));
}

/** Such a machine ignores the cluster's whole backup section. */
function hasOtherRepository({ values }: MachineSettings, cluster: Tree): boolean {
  return values[REPOSITORY] !== undefined && values[REPOSITORY] !== cluster[REPOSITORY];
}

export function valueInForce(machine: MachineSettings, cluster: Tree, key: string): unknown {
  const ignored =
    isBackupKey(key) && !key.startsWith(SECRET) && hasOtherRepository(machine, cluster);
  return machine.values[key] ?? (ignored ? undefined : cluster[key]);
}

/** The value that the cluster can take without effect on any machine. */
function commonValue(machines: readonly MachineSettings[], cluster: Tree, key: string): unknown {
  const own = machines.map((one) => editedValue(one, key));
  if (own.some((value) => value === undefined || isDeepStrictEqual(value, cluster[key])))
    return cluster[key];
  const repository = cluster[REPOSITORY] ?? machines[0]?.values[REPOSITORY];
  const oneRepository =
    repository !== undefined &&
    machines.every((one) => valueInForce(one, cluster, REPOSITORY) === repository);
  if (isBackupKey(key) && !oneRepository) return cluster[key];
  const preferred = preferredVariant(machines, key);
  // A machine that joins later needs rules and a complete backup section, even if the others disagree.
  const needed = key === HBA || isBackupKey(key);
  return preferred && (needed || preferred.names.length > machines.length / 2)
    ? preferred.value
    : cluster[key];
}

function editOf(machine: MachineSettings, cluster: Tree, unify: readonly Unify[]): FileEdit {
  const edit: Record<keyof FileEdit, string[]> = { shared: [], defaults: [], dropped: [] };
  for (const [key, value] of Object.entries(machine.values)) {
    const same =
      isDeepStrictEqual(value, cluster[key]) &&
      !(isBackupKey(key) && hasOtherRepository(machine, cluster));
    if (machine.derived.includes(key) && (same || cluster[key] === undefined))
      edit.defaults.push(key);
    else if (same) edit.shared.push(key);
    else if (unify.some((one) => covers(one, key))) edit.dropped.push(key);
  }
  return edit;
}

function unifyProblems(
  unify: Unify,
  machines: readonly MachineSettings[],
  cluster: Tree,
): string[] {
  const { key, member } = unify;
  if (member !== undefined && !machines.some(({ name }) => name === member))
    return [`--unify: there is no database machine ${member}`];
  if (!/^(postgresql\.\w.*|tenure\.backup)$/.test(key))
    return [`--unify takes a key under postgresql, or tenure.backup, but not ${key}`];
  if (Object.keys(cluster).some((one) => covers(unify, one) && !one.startsWith(SECRET))) return [];
  if (member === undefined)
    return [`the cluster has no value for ${key}; use --unify ${key}=MEMBER`];
  // Without a value, the rules on disk would stay, and the backups would end.
  return /^postgresql\.pg_(hba|ident)$|^tenure/.test(key)
    ? [`${member} has no ${key}; name a member that has it`]
    : [];
}
