/** What a member whose disk is full or nearly full concludes from the state of the others. Pure. */
import type { ClusterStatus, MemberStatus } from '../protocol/cluster-status.ts';
import { type DiskReserve, isReleased, type Refusal } from '../protocol/disk-reserve.ts';

/** Members with the same data differ by up to this much, mostly in pg_wal. */
const spread = ({ totalBytes }: DiskReserve): number => Math.min(2 * 1024 ** 3, totalBytes / 10);
const disksOf = (member: MemberStatus): readonly DiskReserve[] =>
  member.resources?.reserve?.disks ?? [];

export const isNearlyFull = (disk: DiskReserve): boolean => disk.usableBytes < spread(disk);

/** Negative while space is lacking. Releasing a part of the reserve does not change it. */
export const roomOf = (disks: readonly DiskReserve[]): number =>
  disks.reduce((sum, { usableBytes, lackingBytes }) => sum + usableBytes - lackingBytes, 0);

/** What must be freed on a disk that is nearly full, so that the member need not refuse more than it does. */
export function neededOn(disk: DiskReserve, refuses: Refusal | null): number {
  if (!isReleased(disk)) return spread(disk) - disk.usableBytes;
  return Math.max(0, disk.lackingBytes - (refuses === null ? 0 : disk.bytes / 2));
}

const REFUSALS = [null, 'writes', 'clients'];
export const isStricter = (one: Refusal | null, other: Refusal | null): boolean =>
  REFUSALS.indexOf(one) > REFUSALS.indexOf(other);

export function refusal(
  disks: readonly DiskReserve[],
  cluster: ClusterStatus | null,
): Refusal | null {
  // Writes beyond what the standbys can store would leave none able to replay a DROP TABLE, and could stop most of etcd.
  const standbys =
    cluster !== null && cluster.leader?.name === cluster.source && disks.some(isNearlyFull)
      ? cluster.members
          .filter(({ name }) => name !== cluster.source)
          .filter((member) => member.health.healthy || disksOf(member).length > 0)
      : [];
  const hereOrOnAll = (holds: (disk: DiskReserve) => boolean): boolean =>
    disks.some(holds) || (standbys.length > 0 && standbys.every((one) => disksOf(one).some(holds)));
  // While this disk has room, other files may have filled the standbys, so readers stay.
  if (disks.some(isReleased) && hereOrOnAll(({ heldBytes }) => heldBytes === 0)) return 'clients';
  return hereOrOnAll(isReleased) ? 'writes' : null;
}

/** While another member accepts writes, their WAL would use up the last part of a standby's reserve for nothing. */
export function receivesWrites({ members, leader, source }: ClusterStatus): boolean {
  const primary = members.find(({ name }) => name === leader?.name && name !== source);
  return (
    primary?.health.healthy === true &&
    primary.server?.inRecovery === false &&
    !primary.resources?.reserve?.refuses
  );
}

/**
 * The standby that should replace a primary with a full disk. Null if the cause would fill that standby too, as tables,
 * slots and a failing archive do (rule S11).
 */
export function successor(disks: readonly DiskReserve[], cluster: ClusterStatus): string | null {
  const full = disks.find(({ lackingBytes }) => lackingBytes > 0);
  const { source, members, leader, paused, procedure, upgrade, restore } = cluster;
  if (!full || leader?.name !== source || paused || procedure?.running || upgrade || restore)
    return null;
  const { archive, slots } = members.find(({ name }) => name === source)?.server ?? {};
  if (!archive || !slots || archive.state === 'failing' || (archive.pendingFiles ?? 0) > 1)
    return null;
  if (slots.some(({ retainedBytes }) => (retainedBytes ?? 0) > spread(full))) return null;
  const hasRoom = (member: MemberStatus): boolean => {
    const theirs = disksOf(member);
    // A member that reports no reserve is judged by the disk of its WAL.
    const free =
      theirs.length > 0
        ? theirs.map((one) => one.usableBytes)
        : [member.server?.walDisk?.freeBytes ?? 0];
    return (
      Math.min(...free) >
      2 * spread(full) + (member.replication?.lagBytes ?? Number.POSITIVE_INFINITY)
    );
  };
  const names = members
    .filter((one) => one.promotion?.eligible && one.state === 'streaming' && hasRoom(one))
    .map(({ name }) => name);
  return names.find((name) => name === cluster.failoverCandidate) ?? names[0] ?? null;
}
