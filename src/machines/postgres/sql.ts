/** The few statements that setting up and removing a machine run. */

import { resolve } from 'node:path';
import { escapeIdentifier as identifier, escapeLiteral as literal } from 'pg';
import { clock, within } from '../../base/clock.ts';
import { FALLBACK_DATABASE, lacksDatabase } from '../../postgres/sql/session.ts';
import { runUserQuery, VARIABLES } from '../../postgres/sql/user-query.ts';
import type { QueryOutcome } from '../../postgres/sql/user-query-types.ts';
import { type Machine, readDocument, readPasswords, serverTrust, textAt } from '../settings.ts';

export { identifier, literal };

const TIMEOUT_MS = 30_000;

type Rows = readonly (readonly unknown[])[];
export type Sql = (statement: string, database?: string) => Promise<Rows>;

/** Most of these keep the passwords of new roles out of the server's log and statistics. */
const SESSION = [
  'log_statement=none',
  'log_min_duration_statement=-1',
  'log_min_error_statement=panic',
  'pg_stat_statements.track_utility=off',
  'password_encryption=scram-sha-256',
  'jit=off',
];

interface SessionOptions {
  readonly settings: readonly string[];
  readonly timeoutMs: number;
}

function optionsOf(session?: SessionOptions): string {
  return [...SESSION, ...(session?.settings ?? [])].map((one) => `-c ${one}`).join(' ');
}

function sqlAt(
  host: string,
  port: number,
  username: string,
  env: NodeJS.ProcessEnv,
  timeoutMs = TIMEOUT_MS,
): Sql {
  const run = (sql: string, database: string): Promise<QueryOutcome> => {
    const request = { host, port, username, password: undefined, database, sql, inRecovery: null };
    return within(clock, timeoutMs, `PostgreSQL at ${host}`, runUserQuery(request, env));
  };
  return async (sql, database) => {
    let outcome = await run(sql, database ?? 'postgres');
    if (database === undefined && outcome.kind === 'error' && lacksDatabase(outcome.sqlState))
      outcome = await run(sql, FALLBACK_DATABASE);
    if (outcome.kind === 'error') throw new Error(`PostgreSQL at ${host}: ${outcome.message}`);
    return outcome.kind === 'rows' ? outcome.rows : [];
  };
}

/** As the superuser, with peer authentication. */
export function socketSql(
  directory: string,
  port: number,
  superuser: string,
  session?: SessionOptions,
): Sql {
  return sqlAt(directory, port, superuser, { PGOPTIONS: optionsOf(session) }, session?.timeoutMs);
}

/** With the password and TLS settings of a daemon's file. */
export function superuserSql(
  host: string,
  port: number,
  login: Readonly<Record<string, unknown>>,
  session?: SessionOptions,
): Sql {
  const variables = Object.entries(VARIABLES).map(([key, name]) => [name, textAt(login, key)]);
  const env = {
    ...Object.fromEntries(variables),
    PGOPTIONS: optionsOf(session),
  };
  // The certificate does not name the loopback address.
  if (env.PGSSLMODE === 'verify-full') env.PGSSLMODE = 'verify-ca';
  return sqlAt(host, port, String(login.username), env, session?.timeoutMs);
}

export async function localSql(
  { layout, ports, cluster }: Machine,
  session?: SessionOptions,
): Promise<Sql> {
  const config = await readDocument(layout.tenure);
  const setting = (...path: string[]): unknown => config?.getIn(['postgresql', ...path]);
  const sockets = setting('parameters', 'unix_socket_directories');
  const [directory = ''] = String(sockets ?? layout.sockets).split(',');
  const password = setting('authentication', 'superuser', 'password');
  const folder = resolve(String(setting('data_dir')), directory.trim());
  return superuserSql(
    folder,
    ports.postgres,
    { username: cluster.roles.superuser, password },
    session,
  );
}

export function tlsVariables(machine: Machine, port: number): NodeJS.ProcessEnv {
  const { sslmode, sslrootcert } = serverTrust(machine, port);
  return { PGSSLMODE: sslmode, PGSSLROOTCERT: sslrootcert };
}

/** As the rewind user, which every cluster has a password for. */
export async function remoteSql(machine: Machine, host: string, port: number): Promise<Sql> {
  return sqlAt(host, port, machine.cluster.roles.rewind, {
    PGPASSWORD: (await readPasswords(machine.layout)).rewind,
    ...tlsVariables(machine, port),
  });
}

export async function isStandby(sql: Sql): Promise<boolean> {
  return (await sql('SELECT pg_is_in_recovery()'))[0]?.[0] === true;
}

export async function ensureRole(
  sql: Sql,
  name: string,
  password: string,
  attributes = '',
): Promise<void> {
  const found = await sql(`SELECT 1 FROM pg_roles WHERE rolname = ${literal(name)}`);
  const verb = found.length > 0 ? 'ALTER' : 'CREATE';
  await sql(`${verb} ROLE ${identifier(name)} LOGIN ${attributes} PASSWORD ${literal(password)}`);
}
