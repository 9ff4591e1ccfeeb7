/** The bodies of `POST /api/db/upgrade/check`. */
import { z } from 'zod';

export const checkRequestSchema = () =>
  z.object({
    version: z.int('version must be a major version of PostgreSQL').positive(),
    binDir: z.string().startsWith('/', 'binDir must be an absolute path').optional(),
    /** Only look for the programs, and for data that this member has kept. */
    rollback: z.boolean().optional(),
  });

const collation = () =>
  z.object({
    database: z.string(),
    /** Null: the database's default. */
    name: z.string().nullable(),
    recorded: z.string(),
    target: z.string(),
    indexes: z.array(z.string()),
    /** The size of those indexes. */
    bytes: z.number(),
    /** The partition bounds and constraints that compare with it. */
    conditions: z.array(z.string()),
  });

/** What the new version's functions would compute differently in a database. */
const outdated = () =>
  collation()
    .pick({ database: true, indexes: true, bytes: true, conditions: true })
    .extend({
      /** Columns and materialized views. */
      values: z.array(z.string()),
    });

const replication = () =>
  z.object({
    logicalSlots: z.array(z.string()),
    subscriptions: z.array(z.string()),
    /** Those without a reader at present. */
    idlePhysicalSlots: z.array(z.string()),
    /** The application names of its WAL readers, except for those of `logicalSlots`. */
    readers: z.array(z.string()),
  });

export const upgradeCheckSchema = () =>
  z.object({
    problems: z.array(z.string()),
    /** The system identifier of the kept data of that version. */
    kept: z.string().nullable(),
    /** For a rollback. Absent: PostgreSQL does not answer. */
    replication: replication().optional(),
    /** Null: not collected, for a rollback or after a problem. */
    server: z
      .object({
        version: z.int(),
        /** The size of all databases. */
        bytes: z.number(),
        /** What pg_upgrade dumps and restores. */
        schema: z.object({ databases: z.int(), tables: z.int() }),
        /** Why this member could not be cloned while it keeps its old data. */
        obstacleToKeeping: z.string().nullable(),
        /** Why a standby could not be upgraded by hard links. */
        obstacleToLinking: z.string().nullable(),
        ...replication().shape,
        /** `database: extension`, where the new version has another default version. */
        outdatedExtensions: z.array(z.string()),
        /** On the primary, the collations whose version changes. */
        collations: z.array(collation()),
        /** On the primary. */
        outdated: z.array(outdated()),
        /** On a primary whose logical slots and subscriptions can be carried over. */
        carried: z
          .object({
            /** The slots that have changes left, and no consumer. */
            unread: z.array(z.string()),
            /** The `output_plugin_libraries` that they need afterwards, if the old version lacks that setting. */
            allowedPlugins: z.string().nullable(),
          })
          .optional(),
        backups: z.boolean(),
        poolers: z.boolean(),
      })
      .nullable(),
  });

export type CheckRequest = z.infer<ReturnType<typeof checkRequestSchema>>;
export type UpgradeCheck = z.infer<ReturnType<typeof upgradeCheckSchema>>;
export type Replication = z.infer<ReturnType<typeof replication>>;
export type PlannedCollation = z.infer<ReturnType<typeof collation>>;
export type PlannedOutdated = z.infer<ReturnType<typeof outdated>>;
