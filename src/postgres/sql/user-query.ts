/** Runs an operator's SQL on a connection of its own, with libpq's defaults and environment variables. */
import { userInfo } from 'node:os';
import { type Client, type QueryArrayResult, types } from 'pg';
import type { Credentials } from '../options.ts';
import { clientConfig } from './connect.ts';
import { abandon, type Destination, Dial, newClient, refusalOf, sqlState } from './session.ts';
import type { QueryOutcome, QueryRequest } from './user-query-types.ts';

const CONNECT_MS = 5000;
export const SSL_MODES = ['disable', 'allow', 'prefer', 'require', 'verify-ca', 'verify-full'];
export const VARIABLES = {
  password: 'PGPASSWORD',
  sslmode: 'PGSSLMODE',
  sslcert: 'PGSSLCERT',
  sslkey: 'PGSSLKEY',
  sslrootcert: 'PGSSLROOTCERT',
  sslcrl: 'PGSSLCRL',
  sslcrldir: 'PGSSLCRLDIR',
  sslnegotiation: 'PGSSLNEGOTIATION',
  channel_binding: 'PGCHANNELBINDING',
} as const;

/** @throws Error the TLS settings in `env` are unusable */
export async function runUserQuery(
  request: QueryRequest,
  env: NodeJS.ProcessEnv,
): Promise<QueryOutcome> {
  const destination = destinationOf(request, env);
  const dial = new Dial((config) => newClient(config, CONNECT_MS, () => undefined));
  try {
    const client = await dial.connect(destination);
    return await execute(client, request).finally(() => abandon(client));
  } catch (error) {
    // The daemon's advice on a missing password is about its YAML file.
    const message = refusalOf(destination, error).replace(
      /\(in YAML, .*\)$/,
      '(use --password, PGPASSWORD or ~/.pgpass)',
    );
    return { kind: 'error', sqlState: sqlState(error), message };
  }
}

function destinationOf(request: QueryRequest, env: NodeJS.ProcessEnv): Destination {
  if (env.PGSSLMODE && !SSL_MODES.includes(env.PGSSLMODE))
    throw new Error(`PGSSLMODE must be one of ${SSL_MODES.join(', ')}`);
  const settings = Object.entries(VARIABLES).map(([key, variable]) => [key, env[variable]]);
  const user: Credentials = {
    ...Object.fromEntries(settings.filter(([, value]) => value)),
    username: request.username || env.PGUSER || userInfo().username,
    ...(request.password !== undefined && { password: request.password }),
  };
  return {
    ...clientConfig(request, user, request.database || env.PGDATABASE || user.username),
    application_name: env.PGAPPNAME || 'tenurectl',
    // The daemon's own settings, such as synchronous_commit=local, must not apply to a user's SQL.
    options: env.PGOPTIONS,
  };
}

async function execute(client: Client, { sql, inRecovery }: QueryRequest): Promise<QueryOutcome> {
  if (inRecovery !== null) {
    const { rows } = await client.query<{ standby: string }>(
      'SELECT pg_catalog.pg_is_in_recovery() AS standby',
    );
    if ((rows[0]?.standby === 't') !== inRecovery) return { kind: 'wrong-role' };
  }
  // pg would discard the data without an error.
  const copying = new Promise<never>((_resolve, reject) => {
    client.connection.once('copyOutResponse', () =>
      reject(new Error('COPY TO STDOUT is not supported; use psql')),
    );
  });
  // Several statements give an array of results.
  const results: QueryArrayResult<(string | null)[]>[] = [
    await Promise.race([copying, client.query({ text: sql, rowMode: 'array' })]),
  ].flat();
  const { fields = [], rows = [] } = results.at(-1) ?? {};
  return {
    kind: 'rows',
    columns: fields.map(({ name }) => name),
    rows: rows.map((row) => row.map((text, index) => typed(text, fields[index]?.dataTypeID))),
  };
}

/** Converts only what JavaScript can represent exactly. */
function typed(text: string | null, type: number | undefined): unknown {
  if (text === null) return null;
  const { BOOL, INT2, INT4, INT8, OID, FLOAT4, FLOAT8 } = types.builtins;
  if (type === BOOL) return text === 't';
  if (type === INT2 || type === INT4 || type === INT8 || type === OID) return BigInt(text);
  const isFloat = type === FLOAT4 || type === FLOAT8;
  return isFloat && Number.isFinite(Number(text)) ? Number(text) : text;
}
