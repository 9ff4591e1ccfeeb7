/** Takes keys out of a machine's main.yml for `migrate-config`. */

import { readFile } from 'node:fs/promises';
import { type Document, isMap, isNode, parseDocument, visit } from 'yaml';
import { optionFiles } from '../../backup/pgbackrest.ts';
import { clock } from '../../base/clock.ts';
import { writeAtomically } from '../../base/files.ts';
import type { Tree } from '../../base/objects.ts';
import { withClusterBackup } from '../../config/cluster-backup.ts';
import { effectiveSettings } from '../../config/effective.ts';
import { loadConfig } from '../../config/load.ts';
import { changedKeys, leavesOf, parameterOf, pathOf } from '../../config/shared-keys.ts';
import type { Layout } from '../layout.ts';
import { POSTGRESQL_COMMENT } from './config.ts';
import { editedKeys, type FileEdit } from './migration-plan.ts';
import { SECRET, withFileContents } from './own-settings.ts';
import { setKey } from './set-key.ts';

const FORMER_COMMENT = 'pg_hba replaces pg_hba.conf, and parameters apply to this machine only.';

/**
 * @returns the copy of the former file, or null if there was nothing to do
 * @throws Error the edit would change more of this member's settings than `dropped`
 */
export async function editOwnFile(
  layout: Layout,
  edit: FileEdit,
  dynamic: Tree,
): Promise<string | null> {
  if (editedKeys(edit).length === 0) return null;
  const before = await readFile(layout.tenure, 'utf8');
  const after = editedText(before, edit);
  if (after === editedText(before, { shared: [], defaults: [], dropped: [] }))
    throw new Error(
      `cannot find ${editedKeys(edit).join(', ')} in ${layout.tenure}; remove YAML aliases and former names of keys there`,
    );
  const wanted =
    edit.dropped.length === 0 ? before : editedText(before, { ...edit, shared: [], defaults: [] });
  const changed = changedKeys(await inForce(wanted, dynamic), await inForce(after, dynamic));
  if (changed.length > 0)
    throw new Error(`${layout.tenure} was left alone, because ${changed.join(', ')} would change`);
  const copy = `${layout.tenure}.before-${clock.wall().toISOString().replace(/[-:.]/g, '')}`;
  await writeAtomically(copy, before, 0o600);
  if ((await readFile(layout.tenure, 'utf8')) !== before)
    throw new Error(`${layout.tenure} was changed at the same time`);
  await writeAtomically(layout.tenure, after, 0o600);
  return copy;
}

async function inForce(text: string, dynamic: Tree): Promise<Tree> {
  const config = withClusterBackup(
    loadConfig(undefined, { TENURE_CONFIGURATION: text }).config,
    dynamic,
  );
  const { warnings: _warnings, ...effective } = effectiveSettings(config, dynamic, {
    allMembersRunTenure: true,
  });
  const backup = config.tenure.backup && {
    ...config.tenure.backup,
    option_files: await optionFiles(config),
  };
  return {
    ...leavesOf('effective', effective),
    ...(await withFileContents(leavesOf('tenure.backup', backup))),
  };
}

/** The comments of the removed keys move to the end of the file. */
function editedText(text: string, edit: FileEdit): string {
  const document: Document = parseDocument(text.replace(FORMER_COMMENT, POSTGRESQL_COMMENT), {
    version: '1.1',
  });
  for (const key of edit.defaults)
    setKey(
      document,
      ['tenure', 'default_parameters', parameterOf(key)],
      document.getIn(pathOf(key)),
    );
  const notes = editedKeys(edit).flatMap((key) => {
    const paths = key.startsWith(SECRET)
      ? ['options', 'option_files'].map((map) => [
          'tenure',
          'backup',
          map,
          key.slice(SECRET.length),
        ])
      : [pathOf(key)];
    const comments = paths.flatMap((path) => remove(document.contents, path));
    return comments.length === 0
      ? []
      : [` On ${key}, which tenurectl migrate-config moved:`, ...comments];
  });
  if (notes.length > 0) document.comment = [document.comment ?? [], notes].flat().join('\n');
  return document.toString({ lineWidth: 0, directives: false });
}

/** Also removes each map that becomes empty. @returns the comments of what was removed */
function remove(map: unknown, [name = '', ...rest]: readonly string[]): string[] {
  if (!isMap(map)) return [];
  const pair = map.items.find(({ key }) => String(key).toLowerCase() === name.toLowerCase());
  if (pair === undefined) return [];
  const comments = rest.length > 0 ? remove(pair.value, rest) : [];
  if (rest.length > 0 && !(isMap(pair.value) && pair.value.items.length === 0)) return comments;
  map.items.splice(map.items.indexOf(pair), 1);
  for (const part of [pair.key, pair.value].filter(isNode))
    visit(part, {
      Node: (_key, { commentBefore, comment }) => {
        comments.push(...[commentBefore, comment].flatMap((one) => one ?? []));
      },
    });
  return comments;
}
