/** What a daemon or tenure-machine has found wrong with the files that the next start needs. */
import { z } from 'zod';
import type { Parsed } from './parsed.ts';

export const fileFacts = () =>
  z.object({
    /** The account that the services run as. */
    user: z.string(),
    obstacles: z.array(
      z.object({
        /**
         * `owner`: the file belongs to another user. `folder`: an empty directory is missing. `trial`: a program has
         * rejected files that other checks may cover too. `last-good`: the daemon would start with its earlier
         * configuration. `other`: only `advice` says what to do.
         */
        kind: z.enum(['owner', 'folder', 'trial', 'last-good', 'other']).catch('other'),
        /** A path, or the name of a program. */
        subject: z.string(),
        /** A clause, without a full stop. */
        problem: z.string(),
        advice: z.string().optional(),
      }),
    ),
    /** The secrets that every user of the machine can read, or could until `closedAt`. */
    exposed: z.array(z.object({ path: z.string(), closedAt: z.string().optional() })),
  });

export type FileFacts = Parsed<typeof fileFacts>;
export type StartObstacle = FileFacts['obstacles'][number];
export type ExposedSecret = FileFacts['exposed'][number];
