/** What the machines say about a rollback, and what it does about an archive that Tenure has turned on. */
import type { Tree } from '../../../config/merge.ts';
import { setsUpArchive, type WayBack, wayBackSchema } from '../../../machines/adoption/way-back.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import { requestPeer } from '../../../machines/protocol.ts';
import type { Machine } from '../../../machines/settings.ts';

const ANSWER_MS = 15_000;

export const IDLE_ARCHIVE = '/bin/true';

/** Leaves out the machines that are off, or run an earlier release. The way back must not depend on them. */
export async function askWayBack(
  machine: Machine,
  { registry }: Snapshot,
): Promise<(WayBack & { readonly name: string })[]> {
  const asked = registry.machines
    .filter(({ witness }) => !witness)
    .map(({ name, address }) =>
      requestPeer(machine, address, '/way-back', {}, ANSWER_MS).then(
        (answer) => [{ name, ...wayBackSchema.parse(answer) }],
        () => [],
      ),
    );
  return (await Promise.all(asked)).flat();
}

/**
 * `archive_mode` stays on until a restart, and without a command a primary keeps all WAL. A command that discards the
 * WAL must never take the place of one that the operator has anywhere.
 * @param stored the former dynamic configuration
 */
export function needsIdleArchive(stored: Tree, reports: readonly WayBack[]): boolean {
  return (
    reports.some(({ archives }) => archives === true) &&
    !reports.some(({ hasFormerArchive }) => hasFormerArchive) &&
    !setsUpArchive(stored)
  );
}
