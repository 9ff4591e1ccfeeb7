/** Keeps secrets out of the log: by the name of a field, and by the value wherever it occurs. */
import { mayBeSecretName } from '../secret-names.ts';

const HIDDEN = '***';
/** Deeper structures are truncated, which also ends cycles. */
const DEEPEST = 6;

/** Returns the values of `--name=value` and `--name value` options whose name suggests a secret. */
export function secretsAmong(words: readonly string[]): readonly string[] {
  return words.flatMap((word, index) => {
    const [, name, own] = /^--([\w-]+)(?:=(.+))?$/s.exec(word) ?? [];
    const value = own ?? words[index + 1];
    return name !== undefined && value !== undefined && mayBeSecretName(name) ? [value] : [];
  });
}

export class Redactor {
  #pattern: RegExp | null = null;
  readonly #secrets = new Set<string>();

  add(secrets: readonly string[]): void {
    for (const secret of secrets) if (secret !== '') this.#secrets.add(secret);
    const parts = [...this.#secrets]
      .sort((left, right) => right.length - left.length)
      .map(patternOf);
    this.#pattern = parts.length === 0 ? null : new RegExp(parts.join('|'), 'g');
  }

  text(text: string): string {
    return this.#pattern === null ? text : text.replace(this.#pattern, HIDDEN);
  }

  /** Returns a masked copy as plain data, with errors expanded. */
  fields(value: unknown, depth = 0): unknown {
    if (typeof value === 'string') return this.text(value);
    if (typeof value === 'bigint') return value.toString();
    if (typeof value !== 'object' || value === null) return value;
    if (depth >= DEEPEST) return '…';
    if (value instanceof Date) return value;
    if (value instanceof Error) return this.fields(spelledOut(value), depth);
    if (Array.isArray(value)) return value.map((item) => this.fields(item, depth + 1));
    return Object.fromEntries(
      Object.entries(value).map(([name, item]) => [
        name,
        mayBeSecretName(name) && item !== null && item !== undefined
          ? HIDDEN
          : this.fields(item, depth + 1),
      ]),
    );
  }
}

function spelledOut(error: Error): Record<string, unknown> {
  const { name, message, stack, cause } = error;
  return { ...error, name, message, stack, ...(cause === undefined ? {} : { cause }) };
}

/** A short alphabetic secret matches only whole words, so that `postgres` does not mask `postgresql`. */
function patternOf(secret: string): string {
  const escaped = RegExp.escape(secret);
  const wordLike = /^\w+$/.test(secret) && secret.length < 12;
  return wordLike ? `(?<!\\w)${escaped}(?!\\w)` : escaped;
}
