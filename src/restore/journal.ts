/** `restore.json` in the state directory exists while this member changes its data, so that a crash is safe (rule S8). */
import { z } from 'zod';

export const journalSchema = z.object({
  /**
   * - leaving: the data directory is being moved aside.
   * - installing: on the source, the new data are being moved into place.
   * - waiting: the clone waits for the new primary, and for room.
   * - cloning: until the member streams.
   */
  step: z.enum(['leaving', 'installing', 'waiting', 'cloning']),
  /** The real path of the data directory. */
  dataDir: z.string(),
  /** The links of the former data directory. */
  layout: z.record(z.string(), z.string()),
  /** The name of the folder for the former data. */
  aside: z.string(),
  /**
   * The clone job first tries to rewind the folder `aside`. Once that has begun, the former data in it are no longer
   * usable.
   */
  rewind: z.enum(['due', 'begun']).optional(),
  /** On the source: the folder with the new data, their timeline, and the time of the switch. */
  incoming: z.object({ name: z.string(), timeline: z.int(), at: z.string() }).optional(),
  /** The new data have been adapted to this member, and some of their files may already have been moved into place. */
  movingIn: z.literal(true).optional(),
});

export type Journal = z.infer<typeof journalSchema>;
