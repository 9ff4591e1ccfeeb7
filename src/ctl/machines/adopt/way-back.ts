/** What the machines say about a rollback, and what it does about an archive that Tenure has turned on. */
import type { Tree } from '../../../base/objects.ts';
import type { Known } from '../../../core/model/known.ts';
import { setsUpArchive, WAY_BACK, type WayBack } from '../../../machines/adoption/way-back.ts';
import type { Snapshot } from '../../../machines/cluster.ts';
import { askMachine } from '../../../machines/protocol.ts';
import type { Machine } from '../../../machines/settings.ts';

export const IDLE_ARCHIVE = '/bin/true';

export interface Report extends Omit<WayBack, 'archives'> {
  readonly name: string;
  /** While this is unknown, a false `hasFormerArchive` proves nothing either. */
  readonly archives: Known<boolean>;
}

/** A machine that does not answer has no problems: the way back must not depend on it. */
export async function askWayBack(machine: Machine, { registry }: Snapshot): Promise<Report[]> {
  const asked = registry.machines
    .filter(({ witness }) => !witness)
    .map(async ({ name, address }) => {
      const answer = await askMachine(machine, address, WAY_BACK, {});
      if (!answer.known) return { name, problems: [], archives: answer, hasFormerArchive: false };
      const { archives: value } = answer.value;
      const archives: Known<boolean> =
        value === null
          ? { known: false, why: 'PostgreSQL does not answer' }
          : { known: true, value };
      return { ...answer.value, name, archives };
    });
  return await Promise.all(asked);
}

/** As far as the answers show, only Tenure has turned the archive on. */
function seemsTenuresArchive(stored: Tree, reports: readonly Report[]): boolean {
  return (
    reports.some(({ archives }) => archives.known && archives.value) &&
    !reports.some(({ hasFormerArchive }) => hasFormerArchive) &&
    !setsUpArchive(stored)
  );
}

/** The machines whose missing answer alone keeps `needsIdleArchive` from being true. */
export function unknownArchives(stored: Tree, reports: readonly Report[]): string[] {
  if (!seemsTenuresArchive(stored, reports)) return [];
  return reports.filter(({ archives }) => !archives.known).map(({ name }) => name);
}

/**
 * `archive_mode` stays on until a restart, and without a command a primary keeps all WAL. A command that discards the
 * WAL must never take the place of one that the operator has anywhere, so every machine must have answered.
 * @param stored the former dynamic configuration
 */
export function needsIdleArchive(stored: Tree, reports: readonly Report[]): boolean {
  return seemsTenuresArchive(stored, reports) && unknownArchives(stored, reports).length === 0;
}
