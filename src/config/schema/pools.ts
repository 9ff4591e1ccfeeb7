/** `tenure.pools` in the dynamic configuration. */
import * as z from 'zod';
import { integer, oneOf } from './values.ts';

/** PgBouncer's unit allows 65536 open files. */
const MOST = 50_000;
const KEYS = 'mode, size or max_clients';
const NAMES = `a map from names to ${KEYS}`;

/** pgbouncer.ini has no quoting that every version reads. */
export const isPlainName = (name: string): boolean => /^[\w.-]{1,63}$/.test(name);

/** PgBouncer and Tenure have uses of their own for these. */
export const isOwnName = (name: string): boolean =>
  /^(pgbouncer$|tenure_pgbouncer$|tenure_probe)/.test(name);

/** Whether a database or role of this name can have settings. */
export const isPoolName = (name: string): boolean => isPlainName(name) && !isOwnName(name);

const mode = () => oneOf('transaction', 'session', 'statement').optional();
const count = () => integer(1, MOST).optional();

const pool = z.strictObject(
  { mode: mode(), size: count(), max_clients: count() },
  {
    error: (issue) =>
      issue.code === 'unrecognized_keys'
        ? `${KEYS}, but not ${JSON.stringify(issue.keys[0]?.slice(0, 80))}`
        : `a map with ${KEYS}`,
  },
);

const byName = (description: string) =>
  z
    .record(z.string().refine(isPoolName), pool, {
      error: ({ code }) =>
        code === 'invalid_key'
          ? "a name of up to 63 letters, digits and _ . -, other than pgbouncer and Tenure's own"
          : NAMES,
    })
    .optional()
    .meta({ description, allowed: NAMES });

export const poolsSchema = z
  .looseObject(
    {
      mode: mode().meta({
        description: "PgBouncer's pool_mode. Default: transaction.",
      }),
      size: count().meta({
        description:
          'The most server connections of a pool, which is one role in one database on one machine. Pools are smaller if they do not all fit. Default: what the other pools do not use, and 20 in the mode session.',
      }),
      max_clients: count().meta({
        description: 'The most clients of the PgBouncer on each machine. Default: 1000.',
      }),
      direct_connections: integer(0, MOST).optional().meta({
        description:
          "The connections that the pools leave to direct clients, besides Tenure's own. Default: a fifth of max_connections.",
      }),
      databases: byName(
        'Settings of single databases. Their sizes are served first. max_clients needs PgBouncer 1.24.',
      ),
      roles: byName(
        "Settings of single roles, which override a database's. max_clients needs PgBouncer 1.24.",
      ),
    },
    { error: 'a map' },
  )
  .meta({
    description:
      'The pools of tenure.pgbouncer. With any key set, as by tenurectl init, they stay within max_connections, and each database has a read route.',
  });

export type PoolSettings = z.output<typeof poolsSchema>;
export type OwnPoolSettings = z.output<typeof pool>;
