/** Finds secrets that a change would put into `/config`, which viewers and witnesses can read. */
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { mayBeSecretName } from '../base/secret-names.ts';
import { FILE_OPTION } from './schema/backup.ts';

/** Returns one line for each secret, without its value. Keys that are misplaced or misspelled count too. */
export function secretFaults(before: Tree, after: Tree): string[] {
  const below = (value: unknown, path: readonly string[]): string[] => {
    if (isObject(value))
      return Object.entries(value).flatMap(([key, inner]) => below(inner, [...path, key]));
    if (value === null || JSON.stringify(value) === JSON.stringify(valueAt(before, path)))
      return [];
    const name = secretAt(path, typeof value === 'string' ? value : JSON.stringify(value));
    if (name === null) return [];
    return [
      `${path.join('.')} holds a secret, and /config is not private: use tenurectl secret set ${name}, or name a file in tenure.backup.option_files`,
    ];
  };
  return ['tenure', 'backup'].flatMap((key) => below(after[key], [key]));
}

/** The name of the secret that a value below `backup` holds, or null. */
export function secretAt(path: readonly string[], text: string): string | null {
  if (!path.includes('backup')) return null;
  const name = (path.at(-1) ?? '').toLowerCase().replaceAll('_', '-');
  const repo = path.includes('second') ? 'repo2' : 'repo1';
  if (/^\w+:\/\/.*:.*@/.test(text)) return `${repo}-s3-key ${repo}-s3-key-secret`;
  const mayBePath = path.at(-2) === 'option_files' || FILE_OPTION.test(name);
  if (mayBePath && text.startsWith('/')) return null;
  if (mayBeSecretName(name)) return name;
  if (text.includes('PRIVATE KEY-----')) return name;
  // Options that were written as a list or as one text.
  return /repo[12]-[a-z\d-]+-(key|secret|token|pass)(?=["=:])/.exec(text)?.[0] ?? null;
}
