/** Finds the backups whose directory was deleted, which `pgbackrest info` goes on listing. */
import { type Backup, type Catalog, INFO, readCatalog } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { DAMAGED_FILES } from './repository-check.ts';
import type { Task } from './task.ts';

/** Returns the catalog with each such backup marked as damaged, together with the backups that depend on it. */
export async function withMissingBackups(
  task: Task,
  tool: PgBackRest,
  catalog: Catalog,
): Promise<Catalog> {
  if (catalog.backups.length === 0) return catalog;
  const folders = (await tool.run(task, ['repo-ls', `backup/${tool.stanza}`], {}, INFO)).split(
    '\n',
  );
  const missingFor = ({ label, references = [] }: Backup): string | undefined =>
    [...references, label].find((one) => !folders.includes(one));
  if (!catalog.backups.some(missingFor)) return catalog;
  // Retention may have removed it since the catalog was read.
  const listed = (await readCatalog(task, tool))?.backups.map(({ label }) => label) ?? [];
  const backups = catalog.backups
    .filter(({ label }) => listed.includes(label))
    .map((backup) => {
      const missing = missingFor(backup);
      return missing ? { ...backup, damage: `${DAMAGED_FILES}: the directory ${missing}` } : backup;
    });
  return { ...catalog, backups };
}
