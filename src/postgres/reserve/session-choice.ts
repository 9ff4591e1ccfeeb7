/** Which sessions to end so that a full disk has room again. Pure. */

export interface SpaceUser {
  readonly pid: number;
  /** Of its temporary files and tables. */
  readonly bytes: number;
  /** Its transaction may have created files that a rollback deletes, as an index build or a table rewrite does. */
  readonly builds: boolean;
}

/** Smaller users than this share of the largest one have not filled the disk. */
const LEAST_SHARE = 0.25;

/** The largest users of temporary space. None if ending all of them would not free `neededBytes`. */
export function largestUsers<T extends SpaceUser>(users: readonly T[], neededBytes: number): T[] {
  const sorted = users.filter(({ bytes }) => bytes > 0).sort((a, b) => b.bytes - a.bytes);
  const least = LEAST_SHARE * (sorted[0]?.bytes ?? 0);
  let freed = 0;
  const chosen = sorted.filter(({ bytes }) => {
    if (freed >= neededBytes && bytes < least) return false;
    freed += bytes;
    return true;
  });
  return freed >= neededBytes ? chosen : [];
}
