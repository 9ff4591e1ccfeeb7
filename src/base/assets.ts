/** Locates files that ship with Tenure, such as the guard script and the sample configuration. */
import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';

/**
 * Finds a file of this package, from src/ or from the bundle. Returns null if it is missing.
 * @param path relative to the package root
 */
export function packageFile(path: string, from: string = import.meta.dirname): string | null {
  for (let folder = from; ; folder = dirname(folder)) {
    const file = join(folder, path);
    if (existsSync(file)) return file;
    if (folder === dirname(folder)) return null;
  }
}

/** The .deb and the .rpm move the manual here. */
const SYSTEM_MANUAL = '/usr/share/doc/tenure';

/**
 * Where a page of the manual is on this machine. The image has no manual, so the page keeps its plain name there.
 * @param page such as `docs/guide/faq.md`, with or without an anchor
 */
export function installedPage(page: string): string {
  const [file = '', ...anchor] = page.split('#');
  const path = packageFile(file) ?? packageFile(file, SYSTEM_MANUAL) ?? file;
  return [path, ...anchor].join('#');
}
