/** What comes with this daemon and is no part of its code: the fence's own programs, the sample configuration. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * In this package, whether this is run from src/ or from what was built of it. Null: it is not there.
 * @param path from the package's own folder
 */
export function ownFile(path: string, from: string = import.meta.dirname): string | null {
  for (let folder = from; ; folder = dirname(folder)) {
    const file = join(folder, path);
    if (existsSync(file)) return file;
    if (folder === dirname(folder)) return null;
  }
}
