/** Reads and changes the key `tenure/secrets`. Only database machines can, because it takes a CA's private key. */
import { readFile } from 'node:fs/promises';
import { readIfThere } from '../../base/files.ts';
import { type Cluster, keysOfMachine, type Snapshot } from '../cluster.ts';
import type { Layout } from '../layout.ts';
import { nextLayout } from '../tls/authority-files.ts';
import { readLocalSecrets } from './files.ts';
import { keyIdOf, seal, sealingKeyId, unseal } from './sealing.ts';
import { merged, type Secrets, versionOf } from './secrets.ts';

const ATTEMPTS = 10;

export interface OpenedSecrets {
  /** What etcd and this machine have, merged. */
  readonly secrets: Secrets;
  /** What etcd alone has. Empty if its value is missing or damaged. */
  readonly stored: Secrets;
  /** The key for the next write: that of the stored value, so that no writer undoes a rotation. */
  readonly caKey: string;
}

/** There are two while the CA is being replaced. */
async function authorityKeys(layout: Layout): Promise<string[]> {
  // In this order, a key that moves from one file to the other is not missed.
  const next = await readIfThere(nextLayout(layout).caKey);
  return [next, await readIfThere(layout.caKey)].filter((key) => key !== null);
}

export function isSealedWith({ secrets }: Pick<Snapshot, 'secrets'>, caKey: string): boolean {
  return sealingKeyId(secrets?.value ?? '') === keyIdOf(caKey);
}

/** @throws Error this machine lacks the key */
export async function openSecrets(
  layout: Layout,
  snapshot: Pick<Snapshot, 'secrets'>,
): Promise<OpenedSecrets> {
  const text = snapshot.secrets?.value ?? '';
  const caKey =
    sealingKeyId(text) === undefined
      ? await readFile(layout.caKey, 'utf8')
      : (await authorityKeys(layout)).find((one) => isSealedWith(snapshot, one));
  if (caKey === undefined)
    throw new Error(
      `the secrets are encrypted for a CA whose key this machine lacks. If no machine has it, delete ${snapshot.secrets?.key} in etcd, and the machines store their copies again`,
    );
  const stored = unseal(text, caKey) ?? [];
  return { stored, caKey, secrets: merged(stored, await readLocalSecrets(layout)) };
}

/** `change` runs again if another writer was faster. @returns what is stored now */
export async function updateSecrets(
  cluster: Cluster,
  change: (secrets: Secrets, snapshot: Snapshot) => Secrets | Promise<Secrets>,
  newCaKey?: string,
): Promise<Secrets> {
  const { layout } = cluster.machine;
  const key = keysOfMachine(cluster.machine).secrets;
  for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
    const snapshot = await cluster.read();
    const { secrets, stored, caKey } = await openSecrets(layout, snapshot);
    const next = await change(secrets, snapshot);
    const keepsKey = newCaKey === undefined || isSealedWith(snapshot, newCaKey);
    if (keepsKey && versionOf(next) === versionOf(stored)) return next;
    const values = { [key]: seal(next, newCaKey ?? caKey) };
    if (await cluster.etcd.replace(key, snapshot.secrets?.modRevision ?? 0, values)) return next;
  }
  throw new Error(`the key ${key} keeps changing; try again`);
}

/** From now on, only a machine with this CA's key can read the secrets, also those that are set later. */
export async function resealSecrets(cluster: Cluster, caKey: string): Promise<void> {
  await updateSecrets(cluster, (secrets) => secrets, caKey);
}
