/** Applies mutants to the source text. A snippet is found whatever its file and its formatting. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../..');

export interface Edit {
  /** Needed only when the snippet is outside src, or in several of its files. */
  readonly file?: string;
  readonly find: string;
  readonly replace: string;
}

/** Whitespace is optional everywhere, as is the trailing comma that the formatter adds. */
function patternOf(snippet: string): RegExp {
  const tokens = snippet.replace(/,(?=\s*[)\]}])/g, '').match(/\w+|\S/g) ?? [];
  const parts = tokens.map((token, index) => {
    const comma = index > 0 && ')]}'.includes(token) ? '(?:,\\s*)?' : '';
    return comma + token.replace(/\W/, '\\$&');
  });
  return new RegExp(parts.join('\\s*'), 'g');
}

export function readSources(): Map<string, string> {
  return new Map(globSync('src/**/*.ts', { cwd: ROOT }).map((file) => [file, read(file)]));
}

function read(file: string): string {
  return readFileSync(join(ROOT, file), 'utf8');
}

/**
 * The new text of each file that the edits change.
 * @throws Error a snippet is missing or ambiguous
 */
export function patch(edits: readonly Edit[], sources = readSources()): Map<string, string> {
  const changed = new Map<string, string>();
  for (const { file, find, replace } of edits) {
    const pattern = patternOf(find);
    const matches = (file === undefined ? [...sources.keys()] : [file]).flatMap((path) => {
      const text = changed.get(path) ?? sources.get(path) ?? read(path);
      return (text.match(pattern) ?? []).map(() => ({ path, text }));
    });
    const [match] = matches;
    if (match === undefined || matches.length > 1) {
      const places = matches.map(({ path }) => path).join(', ') || 'no file';
      throw new Error(`expected once, found in ${places}: ${find}`);
    }
    changed.set(
      match.path,
      match.text.replace(pattern, () => replace),
    );
  }
  return changed;
}
