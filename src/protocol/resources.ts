/** What a member can run out of: disk space, transaction IDs and connections. */
import prettyBytes from 'pretty-bytes';
import { z } from 'zod';
import type { Known } from '../core/model/known.ts';
import { reserveStatus } from './disk-reserve.ts';
import { lockQueue } from './lock-queues.ts';
import type { Parsed } from './parsed.ts';
import { failedLogin } from './refusals.ts';

export const known = <T>(value: z.ZodType<T>): z.ZodType<Known<T>> =>
  z.union([
    z.object({ known: z.literal(true), value }),
    z.object({ known: z.literal(false), why: z.string() }),
  ]);

const holder = () =>
  z.object({
    /** `slot` and `unarchived` are parts of `wal`. `kept`: the data of an open upgrade or restore. */
    kind: z.enum([
      'slot',
      'unarchived',
      'wal',
      'temporary',
      'tables',
      'logs',
      'aside',
      'kept',
      'state',
      'etcd',
      'other',
    ]),
    bytes: z.number(),
    /** The name of a slot, and otherwise a directory. */
    name: z.string(),
    /** The largest tables of the largest databases, with their indexes. */
    tables: z
      .array(z.object({ database: z.string(), name: z.string(), bytes: z.number() }))
      .optional(),
  });

const disk = () =>
  z.object({
    mount: z.string(),
    uses: z.array(z.enum(['data', 'wal', 'tablespace', 'etcd'])),
    /** The container's own file system, which is deleted with it. */
    ephemeral: z.boolean().optional(),
    /** Neither this nor `usedBytes` includes the blocks that are reserved for root. */
    freeBytes: z.number(),
    usedBytes: z.number(),
    /** Null: the file system has no fixed number. */
    inodes: z.object({ free: z.number(), total: z.number() }).nullable(),
    /** In bytes per second. Null: not observed for long enough. */
    growth: z.object({
      present: z.number().nullable(),
      /** The lowest rates in the thirds of the last 3 and 30 minutes, which a burst does not raise. */
      over3Minutes: z.number().nullable(),
      over30Minutes: z.number().nullable(),
    }),
    /** Largest first. They are measured only while space is short. */
    holders: z.array(holder()).optional(),
  });

export const disks = () => known(z.array(disk()));

const unwritableDatabase = () =>
  z.object({
    name: z.string(),
    /** The last three say where default_transaction_read_only is on. `default`: ALTER DATABASE or ALTER ROLE has set it. */
    cause: z.enum([
      'no-connections',
      'connection-limit',
      'default',
      'alter-system',
      'configuration',
    ]),
    /** With `default`, the role that it is set for, and whether it is set for this database only. Null: all roles. */
    role: z.string().nullable(),
    forDatabase: z.boolean(),
  });

export const limits = () =>
  z.object({
    superuser: z.string(),
    reservedConnections: z.number(),
    /** The role and database with the most sessions. */
    busiest: z.object({ role: z.string(), database: z.string(), sessions: z.number() }).nullable(),
    /** autovacuum_freeze_max_age and autovacuum_multixact_freeze_max_age. */
    freezeAge: z.object({ xid: z.number(), multixact: z.number() }),
    /** It changes with a reload, and with the privileged roles, the subscriptions and the defaults of databases. Absent: unknown. */
    settingsStamp: z.string().optional(),
    /** The oldest of those that are past one of these ages. */
    oldDatabases: z.array(
      z.object({
        name: z.string(),
        allowsConnections: z.boolean(),
        xid: z.number(),
        multixact: z.number(),
      }),
    ),
    /** The oldest prepared transactions, by GID. */
    prepared: z.array(
      z.object({ name: z.string(), database: z.string(), openSeconds: z.number() }),
    ),
    /** The databases that are closed or read-only for their owners. Null: there is none. Absent: unknown. */
    unwritable: z
      .object({
        /** The first ten. */
        databases: z.array(unwritableDatabase()),
        count: z.int(),
        /** The number of databases that do accept writes, apart from `postgres`. */
        others: z.int(),
      })
      .nullish(),
    /** What keeps VACUUM from freezing rows, oldest first. */
    horizons: z.array(
      z.object({
        kind: z.enum(['transaction', 'prepared', 'slot', 'feedback']),
        /** The application_name, the GID or the slot's name. */
        name: z.string(),
        pid: z.int().nullable(),
        database: z.string().nullable(),
        age: z.number(),
        openSeconds: z.number().nullable(),
        /** With microseconds. Null: it is no transaction. Absent: unknown. */
        transactionStart: z.string().nullish(),
      }),
    ),
  });

export const resources = () =>
  z.object({
    /** Also reported while PostgreSQL is down. */
    disks: disks(),
    reserve: reserveStatus().optional(),
    limits: limits().optional(),
    /** The five that have lasted longest, from 2 s on. Only a primary reports them. */
    lockQueues: known(z.array(lockQueue()).readonly()).optional(),
    /** Present while even a superuser gets no connection. `pids`: a few sessions, preferably idle ones. */
    noConnection: z.object({ pids: z.array(z.int().positive()) }).optional(),
    /** Present while the latest one has failed. */
    failedLogin: failedLogin().optional(),
  });

export type SpaceHolder = Parsed<typeof holder>;
export type Disk = Parsed<typeof disk>;
export type Limits = Parsed<typeof limits>;
export type UnwritableDatabase = Parsed<typeof unwritableDatabase>;
export type Resources = Parsed<typeof resources>;

/** In PostgreSQL's units, which are multiples of 1024 with the names kB, MB and GB. */
export function sizeText(bytes: number): string {
  return prettyBytes(bytes, { binary: true }).replace('KiB', 'kB').replace('iB', 'B');
}

export function holderText({ kind, name, bytes, tables = [] }: SpaceHolder): string {
  const what = {
    slot: `WAL for replication slot ${name}`,
    unarchived: 'unarchived WAL',
    wal: 'WAL',
    temporary: 'temporary files',
    tables: 'tables and indexes',
    logs: `logs in ${name}`,
    aside: `the set-aside directory ${name}`,
    kept: `the data kept in ${name}`,
    state: `Tenure's working files in ${name}`,
    etcd: "etcd's data",
    other: 'deleted files or files outside PostgreSQL',
  }[kind];
  const largest = tables.map((one) => `${one.name} in ${one.database} ${sizeText(one.bytes)}`);
  return `${what} (${sizeText(bytes)}${largest.length > 0 ? `: ${largest.join(', ')}` : ''})`;
}
