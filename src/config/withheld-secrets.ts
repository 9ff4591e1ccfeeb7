/** Keeps secrets out of the configuration history, where they would outlast their removal from `/config`. Pure. */
import { isObject, type Tree } from '../base/objects.ts';
import { isSecretName } from '../base/secret-names.ts';
import { secretAt } from './secret-faults.ts';
import { SECRET } from './shared-keys.ts';

export const WITHHELD = '(secret withheld)';

/** Further forms in commands: `AZURE_KEY=…`, `--token …`, `curl -u name:…`, a header, and a PEM key. */
const SECRET_ARGUMENT =
  /[_-]key\s*=|-(?:pass|passphrase|secret|token|key)\s|\s(?:-u|--user)[\s=]?[^\s:]+:|sshpass\s|authorization:|-----BEGIN /i;

export function withoutSecrets(config: Tree): Tree {
  return withheld(config, []) as Tree;
}

/** A text is cut where its first secret begins, because the end of a secret depends on the text's syntax. */
export function withheld(value: unknown, path: readonly string[]): unknown {
  if (Array.isArray(value)) return value.map((item) => withheld(item, path));
  if (isObject(value))
    return Object.fromEntries(
      Object.entries(value).map(([key, inner]) => [key, withheld(inner, [...path, key])]),
    );
  if (value === null || value === '' || typeof value === 'boolean') return value;
  const text = String(value);
  const isSecret = path.includes('backup')
    ? secretAt(path, text) !== null
    : path.join('.').startsWith('postgresql.authentication') || isSecretName(path.at(-1) ?? '');
  if (isSecret) return WITHHELD;
  const starts = [SECRET, SECRET_ARGUMENT].map((form) => text.search(form)).filter((at) => at >= 0);
  return starts.length === 0 ? value : text.slice(0, Math.min(...starts)) + WITHHELD;
}

export function hasWithheld(value: unknown): boolean {
  return JSON.stringify(value ?? null).includes(WITHHELD);
}
