/** The space that a member holds back for a full disk, and what it refuses while the disk is full. */

import { z } from 'zod';
import type { Parsed } from './parsed.ts';

const diskReserve = () =>
  z.object({
    /** `wal` only where pg_wal has a file system of its own. */
    use: z.enum(['data', 'wal']),
    bytes: z.number(),
    heldBytes: z.number(),
    /** What may still be written before the disk counts as full. */
    usableBytes: z.number(),
    /** What must be freed before the whole reserve is held again. */
    lackingBytes: z.number(),
    totalBytes: z.number(),
  });

export const reserveStatus = () =>
  z.object({
    disks: z.array(diskReserve()),
    /** What the member refuses as the primary. */
    refuses: z.enum(['writes', 'clients']).nullable(),
  });

export type DiskReserve = Parsed<typeof diskReserve>;
export type ReserveStatus = Parsed<typeof reserveStatus>;
export type Refusal = NonNullable<ReserveStatus['refuses']>;

export const isReleased = ({ heldBytes, bytes }: DiskReserve): boolean => heldBytes < bytes;
