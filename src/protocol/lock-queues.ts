/** Sessions that wait for locks, by the transaction at the root of their queue. Viewers read this, so it holds no query text. */
import { z } from 'zod';
import type { Parsed } from './parsed.ts';

const session = () =>
  z.object({
    kind: z.literal('session'),
    pid: z.int().positive(),
    /** With the pid, this identifies the session. Like `transactionStart`, it is ISO 8601 with microseconds. */
    backendStart: z.string(),
    /** Null: it has no transaction, and holds an advisory lock of the session. */
    transactionStart: z.string().nullable(),
    /** The age of its transaction or, without one, how long it has been idle. */
    ageSeconds: z.number(),
    /** These three are from pg_stat_activity. */
    backendType: z.string(),
    state: z.string().nullable(),
    application: z.string(),
    /** Null: it has none, or the name could not be read. */
    role: z.string().nullable(),
  });

const preparedTransaction = () =>
  z.object({ kind: z.literal('prepared'), gid: z.string(), ageSeconds: z.number() });

export const lockQueue = () =>
  z.object({
    /** What the others wait for, directly or through a chain of waiters. It waits for no lock itself. */
    root: z.discriminatedUnion('kind', [session(), preparedTransaction()]),
    /** A session that waits for several roots counts in each of their queues. */
    waiters: z.int(),
    /** A lower bound. */
    blockedSeconds: z.number(),
    /** The root's database. Null: its name could not be read. */
    database: z.string().nullable(),
    /** The table that most of them wait for, or for whose rows. Null: there is none, or its name could not be read. */
    table: z.string().nullable(),
    /** An ordinary read or write waits for the lock on a whole table. */
    blocksTable: z.boolean(),
    /** A statement, such as ALTER TABLE, that waits for a strong lock on a table, and behind which others wait. */
    head: session()
      .pick({ pid: true, backendStart: true, transactionStart: true })
      .extend({ mode: z.string() })
      .nullable(),
  });

export type LockQueue = Parsed<typeof lockQueue>;
export type LockingSession = Parsed<typeof session>;
