/** The commits that a member had beyond a fork before its rewind or clone. */
import * as z from 'zod';

export const DISCARDED_ID = /^\d+-[0-9A-F]+$/;

export const discardedCommits = () =>
  z.object({
    /** The member's timeline and the LSN of the fork. It names the folder of the kept WAL. */
    id: z.string().regex(DISCARDED_ID),
    /** When the member found them. All times are ISO 8601. */
    at: z.string(),
    /** The server from which it is rewound or cloned. */
    source: z.string(),
    commits: z.int(),
    /** False: some of that WAL could not be read, and may hold more. */
    complete: z.boolean(),
    firstCommitAt: z.string().nullable(),
    lastCommitAt: z.string().nullable(),
    /** How many of them, from the first on, are in the kept WAL. */
    keptCommits: z.int(),
    keptUntil: z.string(),
    /** Why not all of them are kept. */
    problem: z.string().nullable(),
  });

export type DiscardedCommits = Readonly<z.infer<ReturnType<typeof discardedCommits>>>;
