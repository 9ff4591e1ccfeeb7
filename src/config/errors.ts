/** A file with more faults than this is probably not a configuration. */
import { valueAt } from '../base/objects.ts';
import { mayBeSecretName } from '../base/secret-names.ts';

const MAX_LINES = 50;

/** The configuration cannot be used. The message lists every fault, one line each, without secrets. */
export class ConfigError extends Error {
  override readonly name = 'ConfigError';
  /** One readable line per fault. */
  readonly lines: readonly string[];

  constructor(source: string, lines: readonly string[], options?: ErrorOptions) {
    const shown = lines.slice(0, MAX_LINES);
    if (lines.length > MAX_LINES) shown.push(`and ${lines.length - MAX_LINES} more`);
    super([`${source}:`, ...shown.map((line) => `  ${line}`)].join('\n'), options);
    this.lines = lines;
  }
}

/** The values of such keys never appear in a message. */
export function isSecretPath(path: readonly PropertyKey[]): boolean {
  return path.some((part) => mayBeSecretName(String(part)));
}

/** A secret, a pooler's URL, or a login that was written as one value in place of its map. */
export function mayHoldSecret(path: readonly PropertyKey[]): boolean {
  return (
    isSecretPath(path) ||
    path.includes('poolers') ||
    /authentication(\.(superuser|replication|rewind))?$/.test(pathText(path))
  );
}

/** Describes a value briefly and without secrets, for a message. */
export function describeFound(value: unknown, secret: boolean): string {
  if (value === undefined) return 'nothing';
  if (Array.isArray(value)) return 'a list';
  if (typeof value === 'object' && value !== null) return 'a map';
  if (secret) return `a ${typeof value} (not shown)`;
  const text = typeof value === 'string' ? JSON.stringify(value) : String(value);
  // The login of a URL or an address, and a password inside a longer text.
  const shown = text
    .replace(/^"(.{0,200}?\/\/|(?=[^@:]*:)).*@/, '"$1***@')
    .replace(/(password\s*[:=]).*/i, '$1***"');
  return shown.length > 80 ? `${shown.slice(0, 77)}...` : shown;
}

/** `postgresql.pg_hba[2]`. */
export function pathText(path: readonly PropertyKey[]): string {
  let text = '';
  for (const part of path) {
    if (typeof part === 'number') text += `[${part}]`;
    else text += text === '' ? String(part) : `.${String(part)}`;
  }
  return text === '' ? '(top level)' : text;
}

/** `path: found X, allowed: Y`, or `path: required but not set, allowed: Y`. */
export function faultLine(root: unknown, path: readonly PropertyKey[], allowed: string): string {
  const value = valueAt(root, path);
  if (value === undefined) return `${pathText(path)}: required but not set, allowed: ${allowed}`;
  const found = describeFound(value, mayHoldSecret(path));
  return `${pathText(path)}: found ${found}, allowed: ${allowed}`;
}
