/** Shows a migration and the differences between the machines' files, without secrets. Pure. */
import { isDeepStrictEqual } from 'node:util';
import { valueAt } from '../../../base/objects.ts';
import { isSecretPath } from '../../../config/errors.ts';
import { changedKeys } from '../../../config/shared-keys.ts';
import {
  covers,
  editedKeys,
  isSecret,
  type Migration,
  type Sources,
  type Unify,
  valueInForce,
} from '../../../machines/daemon/migration-plan.ts';
import {
  clusterValues,
  isBackupKey,
  keysIn,
  type MachineSettings,
  preferredVariant,
  SECRET,
  variantsOf,
} from '../../../machines/daemon/own-settings.ts';

const section = (title: string, lines: readonly string[]): string[] =>
  lines.length === 0 ? [] : [title, ...indented(lines)];
const indented = (lines: readonly string[]): string[] => lines.map((line) => `  ${line}`);
const titleOf = (key: string): string => key.replace(SECRET, 'secret ');

function valueLines(label: string, key: string, value: unknown): string[] {
  const text = (one: unknown): string =>
    typeof one === 'string' && /^\P{Cc}+$/u.test(one) ? one : JSON.stringify(one);
  if (value == null) return [`${label}: (not set)`];
  if (isSecret(key, value) || /header/.test(key) || isSecretPath([key]))
    return [`${label}: (secret)`];
  return Array.isArray(value)
    ? section(`${label}:`, value.map(text))
    : [`${label}: ${text(value)}`];
}

function comparison(
  key: string,
  machines: readonly MachineSettings[],
  valueOn: (machine: MachineSettings) => unknown,
): string[] {
  return variantsOf(machines, (one) => valueOn(one) ?? null).flatMap(({ names, value }) =>
    valueLines(names.sort().join(', '), key, value),
  );
}

/** The keys that stay in some machine's file. */
export function remainingKeys(sources: Sources, migration: Migration): string[] {
  return keysIn(sources.machines.map(({ values }) => values)).filter(
    (key) => keepersOf(key, sources, migration).length > 0,
  );
}

function keepersOf(key: string, { machines }: Sources, { edits }: Migration): MachineSettings[] {
  return machines.filter(({ name, values }) => {
    const edit = edits.get(name);
    return key in values && !(edit && editedKeys(edit).includes(key));
  });
}

export function migrationLines(
  sources: Sources,
  migration: Migration,
  unify: readonly Unify[],
): string[] {
  const { machines } = sources;
  const { values, edits } = migration;
  const before = clusterValues(sources.config, sources.secrets);
  const moved = new Set([
    ...changedKeys(before, values),
    ...[...edits.values()].flatMap(({ shared }) => shared),
  ]);
  const [pooled, pools] = [sources, migration].map(({ config }) =>
    valueAt(config, ['tenure', 'pgbouncer']),
  );
  const unified = keysIn([values, ...machines.map((one) => one.values)]).filter((key) =>
    unify.some((one) => covers(one, key)),
  );
  return [
    ...section('Moves into the cluster:', [
      ...[...moved]
        .sort()
        .flatMap((key) => [
          ...valueLines(titleOf(key), key, values[key]),
          ...(key in before && !isDeepStrictEqual(before[key], values[key])
            ? indented(valueLines("replaces the cluster's value", key, before[key]))
            : []),
        ]),
      ...(pooled === pools ? [] : [`tenure.pgbouncer: ${pools}`]),
    ]),
    ...section(
      "Becomes the machine's default, which edit-config overrides:",
      variantsOf(
        machines,
        ({ name }) =>
          edits
            .get(name)
            ?.defaults.map((key) => key.split('.').at(-1))
            .join(', ') || undefined,
      ).map(({ names, value }) => `${names.sort().join(', ')}: ${value}`),
    ),
    ...section(
      'CHANGES because of --unify, from these values:',
      unified.flatMap((key) => {
        const valueOn = (one: MachineSettings): unknown => valueInForce(one, before, key);
        const changed = machines.filter((one) => !isDeepStrictEqual(valueOn(one), values[key]));
        return section(titleOf(key), comparison(key, changed, valueOn));
      }),
    ),
    ...overrideLines(sources, migration, moved),
    ...section(
      'Stays in main.yml, because the cluster cannot take it over:',
      keysIn(machines.map(({ others }) => others)).flatMap((key) =>
        section(
          key,
          comparison(key, machines, ({ others }) => others[key]),
        ),
      ),
    ),
  ];
}

function overrideLines(
  sources: Sources,
  migration: Migration,
  moved: ReadonlySet<string>,
): string[] {
  const { machines } = sources;
  const { values } = migration;
  const keys = remainingKeys(sources, migration);
  const options = keys
    .filter((key) => isBackupKey(key) || !machines.some((one) => isSecret(key, one.values[key])))
    .map((key) => {
      const model = key in values ? '' : `=${preferredVariant(machines, key)?.names[0]}`;
      return [isBackupKey(key) ? 'tenure.backup' : key, model] as const;
    });
  return [
    ...section(
      'Stays in main.yml as an override, because it differs or holds a secret:',
      keys.flatMap((key) =>
        section(titleOf(key), [
          ...comparison(key, keepersOf(key, sources, migration), (one) => one.values[key]),
          ...(moved.has(key) ? [] : valueLines('the cluster', key, values[key])),
        ]),
      ),
    ),
    ...section(
      "To give all machines the cluster's value, or that of one member:",
      [...new Map(options)].map(
        ([key, model]) => `tenurectl migrate-config --unify ${key}${model}`,
      ),
    ),
  ];
}
