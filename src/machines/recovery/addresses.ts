/** Writes new addresses into a machine's files, and keeps everything else in them. */
import { basename, join } from 'node:path';
import {
  makePrivateFolder,
  readIfThere,
  writeAtomically,
  writeIfChanged,
} from '../../base/files.ts';
import type { Machine } from '../settings.ts';
import { compareClocks } from '../system/cluster-clock.ts';
import { obtainCertificate } from '../tls/renewal.ts';
import { ensureServerCertificate } from '../tls/server-certificate.ts';
import { killService } from './local-server.ts';

export type Changes = readonly { readonly former: string; readonly address: string }[];

/** A whole address, unless it begins a network. */
const ADDRESS =
  /(?:(?<![\w.])\d+(?:\.\d+){3}(?!\.?\w)|(?<![\w:])[\da-f]*(?::[\da-f]*){2,}(?![\w:.]))(?!\/(?!32\b|128\b)\d)/g;

/** Replaces all addresses in one pass, because two machines may have exchanged theirs. */
export function replaceAddresses(text: string, changes: Changes): string {
  return text.replace(
    ADDRESS,
    (found) => changes.find(({ former }) => former === found)?.address ?? found,
  );
}

/**
 * Rewrites the certificates and files. A repetition with the same `time` works from copies of the original files.
 * @param machine with its new address and peers
 */
export async function changeAddresses(machine: Machine, all: Changes, time: number): Promise<void> {
  const { layout } = machine;
  const changes = all.filter(({ former, address }) => former !== address);
  if (changes.length === 0) return;
  const moves = changes.some(({ address }) => address === machine.address);
  if (moves) await compareClocks(layout);
  if (moves) await writeAtomically(layout.cert, await obtainCertificate(machine, layout), 0o600);
  if (moves && !machine.witness) await ensureServerCertificate(machine);
  const originals = join(layout.lib, `addresses-${time}`);
  await makePrivateFolder(originals);
  const rewrite = async (path: string): Promise<void> => {
    const copy = join(originals, basename(path));
    const text = (await readIfThere(copy)) ?? (await readIfThere(path));
    if (text === null) return;
    await writeIfChanged(copy, text, 0o600);
    await writeIfChanged(path, replaceAddresses(text, changes), 0o600);
  };
  const { tenure, etcd, haproxy, pgbouncer, pgbouncerPools } = layout;
  for (const path of [tenure, etcd, haproxy, pgbouncer, pgbouncerPools]) await rewrite(path);
  if (moves) await Promise.all([killService(layout, 'haproxy'), killService(layout, 'pgbouncer')]);
  await rewrite(layout.machine);
}
