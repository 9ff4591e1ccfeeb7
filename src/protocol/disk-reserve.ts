/** The space that a member holds back for a full disk, and what it refuses while the disk is full. */

export interface DiskReserve {
  /** `wal` only where pg_wal has a file system of its own. */
  readonly use: 'data' | 'wal';
  readonly bytes: number;
  readonly heldBytes: number;
  /** What may still be written before the disk counts as full. */
  readonly usableBytes: number;
  /** What must be freed before the whole reserve is held again. */
  readonly lackingBytes: number;
  readonly totalBytes: number;
}

/** What the member refuses as the primary. */
export type Refusal = 'writes' | 'clients';

export interface ReserveStatus {
  readonly disks: readonly DiskReserve[];
  readonly refuses: Refusal | null;
}

export const isReleased = ({ heldBytes, bytes }: DiskReserve): boolean => heldBytes < bytes;
