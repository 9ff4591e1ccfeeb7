/** The cluster's secrets as a value, and how two copies of it are merged. Pure. */
import * as z from 'zod';
import { sha256 } from '../registry.ts';

/** Valid as a file name. */
export const SECRET_NAME = /^[a-z][a-z\d_-]{0,62}$/;

/** A removed secret keeps an entry without a value, so that a machine that was off does not bring it back. */
export const secretsSchema = z.array(
  z.object({ name: z.string().regex(SECRET_NAME), value: z.string().nullable(), at: z.number() }),
);

/** Sorted by name. `at` is the time of the change in epoch ms, and grows with each change whatever the clocks say. */
export type Secrets = z.infer<typeof secretsSchema>;

/** Null removes a secret. */
export type SecretChanges = ReadonlyMap<string, string | null>;

/** The later entry of each name wins, and `first` in a tie. So an etcd that was lost or restored undoes nothing. */
export function merged(first: Secrets, second: Secrets): Secrets {
  const byName = new Map(first.map((entry) => [entry.name, entry]));
  for (const entry of second)
    if (entry.at > (byName.get(entry.name)?.at ?? -1)) byName.set(entry.name, entry);
  return [...byName.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
}

export function withChanges(secrets: Secrets, changes: SecretChanges, now: number): Secrets {
  const at = Math.max(now, ...secrets.map((entry) => entry.at + 1));
  const entries = [...changes]
    .filter(([name, value]) => value !== secretValue(secrets, name))
    .map(([name, value]) => ({ name, value, at }));
  return merged(secrets, entries);
}

export function secretValue(secrets: Secrets, name: string): string | null {
  return secrets.find((entry) => entry.name === name)?.value ?? null;
}

export function secretNames(secrets: Secrets): string[] {
  return secrets.flatMap(({ name, value }) => (value === null ? [] : [name]));
}

/** Identifies a state of the secrets, and reveals nothing about their values. */
export function versionOf(secrets: Secrets): string {
  return sha256(JSON.stringify(secrets.map(({ name, at }) => [name, at]))).slice(0, 16);
}
