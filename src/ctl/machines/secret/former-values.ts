/** Keeps the value that a change replaces or removes, because Tenure may have its only copy. Pure. */
import {
  type SecretChanges,
  type Secrets,
  secretValue,
} from '../../../machines/secrets/secrets.ts';

const PREFIX = 'replaced-';

/** A passphrase that `--force` has replaced. Each has its own name, because each may be needed for other backups. */
export const FORMER_PASSPHRASE = /^former-.*-\d{17}$/;

/**
 * The further changes that keep each former value as `replaced-NAME`, until the next change of NAME. A value that
 * `changes` already keep, or that was itself a kept one, is left out.
 */
export function formerValues(secrets: Secrets, changes: SecretChanges): SecretChanges {
  const stored = [...changes.values()];
  const kept = [...changes.keys()].flatMap((name): [string, string][] => {
    const before = secretValue(secrets, name);
    const isKeptValue = name.startsWith(PREFIX) || FORMER_PASSPHRASE.test(name);
    if (before === null || stored.includes(before) || isKeptValue) return [];
    return [[`${PREFIX}${name}`.slice(0, 63), before]];
  });
  return new Map(kept.filter(([name]) => !changes.has(name)));
}
