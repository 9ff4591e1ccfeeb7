/** What a joining machine takes from the other machines' files, because the cluster does not hold it. */

import { mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { parseDocument } from 'yaml';
import * as z from 'zod';
import { removeIfThere, writeAtomically } from '../../base/files.ts';
import { readJson } from '../../base/json-file.ts';
import type { Tree } from '../../base/objects.ts';
import { pathOf } from '../../config/shared-keys.ts';
import { adoptedInheritance } from '../adoption/inheritance.ts';
import type { Snapshot } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import type { Inheritance } from '../protocol.ts';
import { type Applicant, Refusal } from '../registry.ts';
import { type Machine, readDocument } from '../settings.ts';
import { isSecret } from './migration-plan.ts';
import {
  clusterValues,
  editedValue,
  gatherSettings,
  HBA,
  isBackupKey,
  keysIn,
  type MachineSettings,
  preferredVariant,
  REPOSITORY,
  SECRET,
  variantsOf,
} from './own-settings.ts';
import { setKey } from './set-key.ts';

const folderOf = ({ etc }: Layout): string => join(etc, 'inherited');
const recordOf = ({ lib }: Layout): string => join(lib, 'inherited.json');

function valuesOf({ view: { config } }: Snapshot): Tree {
  return clusterValues(config.kind === 'valid' ? config.values : {}, []);
}

export async function readInheritance(
  machine: Machine,
  snapshot: Snapshot,
  applicant: Applicant,
): Promise<Inheritance> {
  // The applicant is in the registry already if it repeats an interrupted join.
  const others = snapshot.registry.machines.filter(({ name }) => name !== applicant.name);
  const { machines, problems } = await gatherSettings(machine, {
    ...snapshot,
    registry: { ...snapshot.registry, machines: others },
  });
  const cluster = valuesOf(snapshot);
  const common = inheritanceOf(machines, cluster, machine.cluster.former !== undefined);
  const file: unknown = (await readDocument(machine.layout.tenure))?.toJS();
  const adopted = adoptedInheritance(machine, file, machines, applicant.address);
  const values = { ...common.values, ...adopted.values };
  const warnings = [...common.warnings, ...adopted.warnings];
  if (HBA in cluster) return { values, warnings };
  if (machines.length === 0)
    throw new Refusal(`cannot read the machines' settings: ${problems.join('; ')}`);
  return {
    values,
    warnings: [...warnings, ...problems.map((one) => `one main.yml was not compared: ${one}`)],
  };
}

/**
 * Pure. Once the cluster holds the settings, what is left in a file is a deliberate override, or a secret.
 * @param adopted the files come from a former daemon, and may hold any setting
 */
export function inheritanceOf(
  machines: readonly MachineSettings[],
  cluster: Tree,
  adopted = false,
): Inheritance {
  const inFiles =
    adopted ||
    !(HBA in cluster) ||
    (machines.length > 1 && machines.every(({ values }) => HBA in values));
  const backupOf = ({ values }: MachineSettings): Tree | undefined =>
    REPOSITORY in values
      ? Object.fromEntries(Object.entries(values).filter(([key]) => isBackupKey(key)))
      : undefined;
  const [backup] =
    REPOSITORY in cluster && !machines.every(backupOf) ? [] : variantsOf(machines, backupOf);
  const values: Record<string, unknown> = { ...(backup?.value as Tree | undefined) };
  const copied = backup ? [`tenure.backup (from ${backup.names.join(', ')})`] : [];
  const skipped: string[] = [];
  for (const key of keysIn(machines.map((one) => one.values))) {
    const preferred = preferredVariant(machines, key);
    if (preferred === undefined || key in values) continue;
    const { value, names } = preferred;
    const common = names.length > machines.length / 2 || /^postgresql\.pg_(hba|ident)$/.test(key);
    const inherits = !isBackupKey(key) && common && (inFiles || isSecret(key, value));
    if (inherits) {
      values[key] = value;
      copied.push(`${key} (from ${names.join(', ')})`);
    }
    const differing = machines.filter(
      (one) => editedValue(one, key) !== undefined && !(inherits && names.includes(one.name)),
    );
    if (differing.length > 0)
      skipped.push(`${key} (on ${differing.map(({ name }) => name).join(', ')})`);
  }
  const warnings = [
    copied.length > 0 &&
      `the cluster does not hold ${copied.join(', ')}, so this machine's main.yml gets a copy; run tenurectl migrate-config afterwards`,
    skipped.length > 0 &&
      `this machine does not get the local values of ${skipped.join(', ')}; see tenurectl migrate-config --dry-run`,
  ];
  return { values, warnings: warnings.filter((one) => one !== false) };
}

/**
 * Stores the values until main.yml is written, which may be in a later run.
 * @returns the warnings
 */
export async function keepInheritance(
  layout: Layout,
  inheritance: Inheritance,
): Promise<readonly string[]> {
  await removeIfThere(recordOf(layout));
  const entries = Object.entries(inheritance.values).map(async ([key, value]) => {
    if (!key.startsWith(SECRET)) return [key, value];
    const option = basename(key.slice(SECRET.length));
    const path = join(folderOf(layout), option);
    await mkdir(folderOf(layout), { recursive: true, mode: 0o700 });
    await writeAtomically(path, String(value), 0o600);
    return [`tenure.backup.option_files.${option}`, path];
  });
  await writeAtomically(
    recordOf(layout),
    JSON.stringify(Object.fromEntries(await Promise.all(entries))),
    0o600,
  );
  return inheritance.warnings;
}

/** @param text a new main.yml */
export async function withInheritance(layout: Layout, text: string): Promise<string> {
  const remedy = 'run tenurectl leave, and join again';
  const values = await readJson(recordOf(layout), z.looseObject({}), { remedy });
  if (values === null) return text;
  const document = parseDocument(text, { version: '1.1' });
  // It comes from the options in machine.yml, and the cluster may have changed it since.
  document.deleteIn(['tenure', 'backup']);
  // An adopted cluster's members often all have `nofailover: false`, which would undo `join --read-only`.
  const keepsTags = document.hasIn(['tags', 'nofailover']);
  const wanted = Object.entries(values).filter(([key]) => !(keepsTags && key.startsWith('tags.')));
  for (const [key, value] of wanted)
    if (value === null) document.deleteIn(pathOf(key));
    else setKey(document, pathOf(key), value);
  return document.toString({ lineWidth: 0, directives: false });
}
