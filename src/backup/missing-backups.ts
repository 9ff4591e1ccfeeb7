/** `pgbackrest info` goes on listing a backup whose directory was deleted. */
import { type Backup, type Catalog, INFO, readCatalog } from './catalog.ts';
import type { PgBackRest } from './pgbackrest.ts';
import { DAMAGED_FILES } from './repository-check.ts';
import type { Task } from './task.ts';

/** The catalog, in which such a backup and those that build on it are damaged. */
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
