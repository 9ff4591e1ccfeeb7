/** A data directory that is too damaged for PostgreSQL to start. Damage that a running server has is in damage.ts. */
import type { Memory } from './memory.ts';
import type { PostgresFacts } from './server.ts';

const UNUSABLE = 'the data directory is unusable: ';

export function describeUnusable(cause: string): string {
  return `${UNUSABLE}${cause}`;
}

/**
 * What keeps PostgreSQL from starting on this member's data; null if no such damage is known.
 *
 * Either the files show the damage, or the last start has failed because of it. A server that was running when its
 * files were damaged may still run. The result does not prove that the data are this cluster's, because pg_control may
 * be the damaged file.
 */
export function whyUnusable({
  postgres,
  memory,
}: {
  readonly postgres: PostgresFacts | null;
  readonly memory: Pick<Memory, 'failures'> | null;
}): string | null {
  if (postgres === null || postgres.interrupted !== null) return null;
  if (postgres.damagedFiles !== undefined) return postgres.damagedFiles;
  if (postgres.sql.known || postgres.dataDirectory.kind !== 'cluster') return null;
  const start = memory?.failures.findLast(({ kind }) => kind === 'start' || kind === 'restart');
  return start?.why.split(UNUSABLE)[1] ?? null;
}
