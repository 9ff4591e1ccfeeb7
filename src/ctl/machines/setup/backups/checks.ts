/** What must hold before a machine uses a repository. */

import {
  backupProblem,
  directoryProblem,
  programProblem,
} from '../../../../backup/access-check.ts';
import { clock } from '../../../../base/clock.ts';
import type { Tree } from '../../../../base/objects.ts';
import { listenerAdvice } from '../../../../base/system-commands.ts';
import { cachedDynamic, withClusterBackup } from '../../../../config/cluster-backup.ts';
import { loadConfig } from '../../../../config/load.ts';
import { shell } from '../../../../health/remedies.ts';
import { hostPort } from '../../../../machines/layout.ts';
import type { Machine } from '../../../../machines/settings.ts';
import { occupy } from '../../../../machines/system/network.ts';
import type { Terminal } from '../../../../procedures/terminal.ts';
import { majorVersionIn } from '../postgres-version.ts';
import { QUIET, repositoryConfig, type Stanza, unusedStanza } from './repository.ts';

/** @param section undefined: the machine only restores, and takes no backups */
export async function backupProblems(
  { address, ports: { backup: port }, bin_dir: binDir }: Machine,
  section: Tree | undefined,
  restoredVersion: number | null,
): Promise<string[]> {
  const version = binDir ? await majorVersionIn(binDir) : null;
  const problems = [await programProblem(QUIET, restoredVersion ?? version)];
  if (section !== undefined) {
    problems.push(await directoryProblem(QUIET, repositoryConfig(section)));
    const server = await occupy(address, port);
    if (typeof server !== 'string') server.close();
    if (server === 'EADDRINUSE')
      problems.push(`${hostPort(address, port)} is in use; ${listenerAdvice(port)}`);
  }
  return problems.filter((problem) => problem !== null);
}

/**
 * The stanza of a cluster that is not restored.
 * @param system the identifier of an adopted server, which continues its own stanza
 * @throws Error the repository has backups of a cluster of this name
 */
export function stanzaFor(
  scope: string,
  place: string,
  stanzas: readonly Stanza[],
  system?: string,
): string {
  const own = stanzas.find(({ name }) => name === scope)?.catalog;
  if (system !== undefined && own?.systemIdentifier === Number(system)) return scope;
  const held = stanzas.filter(
    (one) => one.scope === scope && (one.backups.length > 0 || one.error !== undefined),
  );
  if (held.length === 0)
    return stanzas.some(({ name }) => name === scope) ? unusedStanza(scope, stanzas) : scope;
  throw new Error(
    `${place} holds backups of a cluster ${scope}, in stanza ${held.map(({ name }) => name).join(', ')}. To bring that cluster back, run ${shell('tenurectl', 'init', '--restore-from', place)}; for a new cluster, choose another --scope or repository`,
  );
}

/** A machine gets the keys to object storage only with its admission, so this cannot be among the checks of `join`. */
export async function warnOfRepository(
  terminal: Terminal,
  { layout, witness }: Machine,
): Promise<void> {
  if (witness) return;
  const { config } = loadConfig(layout.tenure, {});
  const problem = await backupProblem(
    clock,
    withClusterBackup(config, await cachedDynamic(config)),
  );
  if (problem !== null)
    terminal.warn(`\nWarning: as the primary, this machine could not archive: ${problem}.`);
}
