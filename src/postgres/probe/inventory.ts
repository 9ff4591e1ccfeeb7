/** Reads a running server's settings, from which a matching configuration is generated. */

import { existsSync, readFileSync, statSync } from 'node:fs';
import { readlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { ClientConfig } from 'pg';
import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { readIfThere } from '../../base/files.ts';
import { accountOf, isRoot, serviceAccount, withPermissionsOf } from '../../base/users/account.ts';
import { controllerOf } from '../../base/users/path-control.ts';
import { PostgresError } from '../postgres.ts';
import { parseConninfo } from '../sql/conninfo.ts';
import {
  abandon,
  ask,
  connectClient,
  DEFAULT_LOGIN_MS,
  newClient,
  type Row,
} from '../sql/session.ts';

export interface Inventory {
  readonly version: string;
  readonly dataDir: string;
  readonly configDir: string;
  /** Null if the server does not appear to run on this machine. */
  readonly binDir: string | null;
  readonly listenAddresses: string;
  readonly port: number;
  readonly clusterName: string;
  /** The user that ran the queries. */
  readonly user: string;
  /** The connection used a Unix socket, where the superuser may need no password. */
  readonly overSocket?: boolean;
  /** The settings that come from a file or the command line. */
  readonly settings: Readonly<Record<string, string>>;
  readonly hba: readonly string[];
  readonly ident: readonly string[];
}

/** Timeout for the login and all queries together, ms. */
const TIMEOUT_MS = DEFAULT_LOGIN_MS;

const SERVER_SQL = `SELECT current_setting('server_version') AS version, current_setting('data_directory') AS data,
  current_setting('config_file') AS config, current_setting('hba_file') AS hba,
  current_setting('ident_file') AS ident, current_setting('listen_addresses') AS listen,
  current_setting('port') AS port, current_setting('cluster_name') AS cluster,
  (inet_server_addr() IS NULL)::text AS socket`;

const USER_SQL = `SELECT current_user AS who, current_setting('is_superuser') AS super`;

/**
 * A clone lacks included files such as conf.d, so a default value counts if it overrides another line. Only the files
 * have custom settings, values that this session overrides, and an archive_command that is shown as disabled.
 */
const SETTINGS = `WITH files AS (SELECT lower(name) AS name, setting, applied FROM pg_file_settings),
  running AS (SELECT name, setting, boot_val FROM pg_settings
    WHERE source IN ('configuration file', 'command line') AND setting <> '(disabled)')
  SELECT name, current_setting(name) AS value FROM running
    WHERE boot_val IS DISTINCT FROM setting OR lower(name) IN (SELECT name FROM files WHERE NOT applied)
  UNION ALL
  SELECT name, setting FROM files WHERE applied AND name NOT IN (SELECT lower(name) FROM running)
  ORDER BY name`;

/**
 * @param dsn a libpq connection string or URI; if undefined, PGHOST and the related variables apply
 * @throws PostgresError the server cannot be queried, or the user is not a superuser
 */
export async function takeInventory(clock: Clock, dsn: string | undefined): Promise<Inventory> {
  const client = newClient(targetOf(dsn), TIMEOUT_MS, () => undefined);
  try {
    const questions = async (): Promise<Inventory> => {
      await connectClient(client);
      const [asker] = await ask(client, clock, USER_SQL, TIMEOUT_MS);
      if (asker?.super !== 'on')
        throw new PostgresError(
          `${asker?.who} is not a superuser; only a superuser can read all settings`,
        );
      const [who] = await ask(client, clock, SERVER_SQL, TIMEOUT_MS);
      const rows = await ask(client, clock, SETTINGS, TIMEOUT_MS);
      return await described({ ...asker, ...who }, rows);
    };
    return await within(clock, TIMEOUT_MS, 'querying PostgreSQL', questions());
  } catch (error) {
    if (error instanceof PostgresError) throw error;
    const elsewhere =
      dsn === undefined ? " (specify the server with --dsn 'host=… port=… user=…')" : '';
    const why = `${messageOf(error)}${elsewhere}`;
    throw new PostgresError(`cannot query PostgreSQL: ${why}`, { cause: error });
  } finally {
    abandon(client);
  }
}

/** @throws PostgresError the connection string is invalid */
function targetOf(dsn: string | undefined): ClientConfig {
  if (dsn === undefined) {
    const { PGHOST, PGUSER, PGDATABASE } = process.env;
    return {
      host: PGHOST ?? '/var/run/postgresql',
      user: PGUSER ?? 'postgres',
      database: PGDATABASE ?? 'postgres',
    };
  }
  if (/^postgres(?:ql)?:\/\//.test(dsn)) return { connectionString: dsn };
  const words = parseConninfo(dsn);
  const port = words.get('port');
  return {
    host: words.get('host') ?? '/var/run/postgresql',
    user: words.get('user') ?? 'postgres',
    database: words.get('dbname') ?? 'postgres',
    ...(port !== undefined && { port: Number(port) }),
    ...(words.has('password') && { password: words.get('password') as string }),
  };
}

async function described(who: Row, rows: readonly Row[]): Promise<Inventory> {
  const dataDir = who.data ?? '';
  // From PostgreSQL 14 on, a backslash continues a line.
  const continues = Number.parseInt(who.version ?? '', 10) >= 14;
  return {
    version: who.version ?? '',
    dataDir,
    configDir: dirname(who.config ?? dataDir),
    binDir: await binDirOf(dataDir),
    listenAddresses: (who.listen ?? '').replaceAll(' ', ''),
    port: Number(who.port),
    clusterName: who.cluster ?? '',
    user: who.who ?? 'postgres',
    overSocket: who.socket === 'true',
    settings: Object.fromEntries(rows.map(({ name, value }) => [name ?? '', value ?? ''])),
    hba: rulesIn(serverFile(who.hba, dataDir), continues),
    ident: rulesIn(serverFile(who.ident, dataDir), continues),
  };
}

/** Returns the directory of the running postmaster's executable. */
async function binDirOf(dataDir: string): Promise<string | null> {
  const pid = Number(
    (await readIfThere(join(dataDir, 'postmaster.pid')).catch(() => null))?.split('\n')[0],
  );
  if (!Number.isInteger(pid) || pid < 2) return null;
  return await readlink(`/proc/${pid}/exe`).then(dirname, () => null);
}

/** '' if it cannot be read. The server chooses the path, so root reads it with the permissions of the server's user. */
function serverFile(path: string | null | undefined, dataDir: string): string {
  const read = (): string => readFileSync(path ?? '', 'utf8');
  try {
    if (!isRoot()) return read();
    const control = join(dataDir, 'global/pg_control');
    const user = existsSync(control)
      ? (controllerOf([control]) ?? accountOf(statSync(control).uid))
      : null;
    return withPermissionsOf(user?.uid ? user : serviceAccount(), read);
  } catch {
    return '';
  }
}

/** One line per rule, without comments and with quoted text intact. */
export function rulesIn(text: string, continues: boolean): readonly string[] {
  return (continues ? text.replace(/\\\r?\n/g, '') : text)
    .split('\n')
    .map((line) =>
      line.replace(/("[^"]*")|#.*|\s+/g, (_all, quoted?: string) => quoted ?? ' ').trim(),
    )
    .filter((line) => line !== '');
}
