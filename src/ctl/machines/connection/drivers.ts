/** The drivers for which `tenurectl connection` prints settings, and the routes that they cannot take. Pure. */
import type { Driver } from '../arguments.ts';
import { nodePostgres, postgresJs, tenureClient } from './node.ts';
import { asyncpg, django } from './python.ts';
import { rails } from './rails.ts';
import type { Target } from './target.ts';
import { jdbc, libpq, pgx, plainUrl, sqlalchemy } from './urls.ts';

interface DriverSettings {
  readonly title: string;
  readonly text: (target: Target) => string;
  /** Why the driver cannot take the target's route. Null: it can. */
  readonly obstacle?: (target: Target) => string | null;
  /** A limit that the text cannot state itself. */
  readonly note?: string;
}

function nodePostgresObstacle({ direct, bothSites }: Target): string | null {
  if (!direct) return null;
  const proxy = bothSites ? ', or name the proxy of one site with --host' : '';
  return `node-postgres cannot choose among servers; for the direct route, use tenure-client${proxy}`;
}

function plainUrlObstacle({ direct, hosts, bothSites }: Target): string | null {
  if (!direct || hosts.length === 1) return null;
  const remedy = bothSites ? 'the proxy of one site' : 'one server';
  return `a plain URL cannot choose among servers; name ${remedy} with --host`;
}

function dumpObstacle({ pooled, replicas, direct }: Target): string | null {
  if (pooled)
    return "pg_dump would leave its empty search_path to PgBouncer's other clients; leave out --pgbouncer";
  if (replicas && !direct)
    return "the replicas' port would end a dump when its standby lags; leave out --replicas, or add --direct";
  return null;
}

export const DRIVER_SETTINGS: Readonly<Record<Driver, DriverSettings>> = {
  libpq: { title: 'libpq (psql, psycopg)', text: libpq },
  pg_dump: {
    title: 'pg_dump and pg_restore',
    text: (target) => libpq({ ...target, longStatements: true }),
    obstacle: dumpObstacle,
  },
  sqlalchemy: { title: 'SQLAlchemy', text: sqlalchemy },
  django: { title: 'Django (settings.py)', text: django },
  asyncpg: { title: 'asyncpg', text: asyncpg },
  rails: { title: 'Rails (database.yml)', text: rails },
  jdbc: { title: 'JDBC', text: jdbc },
  pgx: { title: 'pgx (Go)', text: pgx },
  'node-postgres': { title: 'node-postgres', text: nodePostgres, obstacle: nodePostgresObstacle },
  'postgres.js': { title: 'postgres.js', text: postgresJs },
  'tenure-client': { title: 'tenure-client', text: tenureClient },
  url: {
    title: "A plain URL (lib/pq, Prometheus's exporter and others)",
    text: plainUrl,
    obstacle: plainUrlObstacle,
    note: 'This URL names one host, and has no timeout because some drivers refuse it. Set PGCONNECT_TIMEOUT=6 for the program.',
  },
};
