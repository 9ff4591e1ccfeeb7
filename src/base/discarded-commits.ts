/** The commits that a member had beyond a fork before its rewind or clone. */
import * as z from 'zod';

export const DISCARDED_ID = /^\d+-[0-9A-F]+$/;

const tableChanges = () =>
  z.object({
    /** Null: the name is unknown, as for a table that was created after the fork. */
    database: z.string().nullable(),
    table: z.string().nullable(),
    /** The oids of the tablespace and the database, and the filenode, as pg_waldump shows them. */
    file: z.string(),
    /** Numbers of rows. */
    inserts: z.int(),
    updates: z.int(),
    deletes: z.int(),
    /** A commit has dropped, truncated or rewritten the table. */
    replaced: z.boolean(),
  });

const discardedChanges = () =>
  z.object({
    /** The 20 with the most changes. */
    tables: z.array(tableChanges()).readonly(),
    otherTables: z.int(),
    /** False: these are lower bounds, because a transaction may have begun to write before the kept WAL. */
    complete: z.boolean(),
  });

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
    /** What the kept commits have changed. Absent until the member runs again and has read their WAL. */
    changes: discardedChanges().optional(),
  });

export type TableChanges = Readonly<z.infer<ReturnType<typeof tableChanges>>>;
export type DiscardedChanges = Readonly<z.infer<ReturnType<typeof discardedChanges>>>;
export type DiscardedCommits = Readonly<z.infer<ReturnType<typeof discardedCommits>>>;

/** The commits that a member has counted beyond a fork, even if there were none. */
export interface CommitCount extends Pick<DiscardedCommits, 'id' | 'commits' | 'complete'> {
  readonly timeline: number;
  readonly forkLsn: number;
}
