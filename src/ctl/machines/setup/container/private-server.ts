/** Runs PostgreSQL before the daemon does: on a data directory, or on a temporary copy of its catalogs. */

import { cp, mkdir, readdir, writeFile } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { clock } from '../../../../base/clock.ts';
import { messageOf } from '../../../../base/errors.ts';
import { exists, readIfThere, temporaryFolder } from '../../../../base/files.ts';
import { shellQuoted } from '../../../../base/shell.ts';
import { DEFAULT_PORTS } from '../../../../machines/layout.ts';
import { type Sql, socketSql } from '../../../../machines/postgres/sql.ts';
import { output } from '../../../../machines/system/programs.ts';
import { privateArguments, privateSettings } from '../../../../postgres/conf/private-settings.ts';
import { runOrThrow } from '../../../../postgres/exec/run.ts';
import { dataVersion } from '../../../../postgres/sql/connect.ts';

const DAY_SECONDS = 86_400;
const FIRST_USER_OID = 16_384;
/** pg_largeobject and its index hold user data. */
const LARGE_OBJECTS = [2613, 2683];
const COPIED = /^(PG_VERSION$|(global|base|pg_tblspc|pg_xact|pg_multixact|pg_subtrans)(\/|$))/;
const EMPTY_FOLDERS =
  'wal/archive_status wal/summaries commit_ts dynshmem logical/mappings logical/snapshots notify replslot serial snapshots stat stat_tmp twophase';

/** No role's or database's setting may get in the way. */
const SESSION = [
  'search_path=pg_catalog',
  'statement_timeout=0',
  'default_transaction_read_only=off',
];

export interface Server {
  readonly binDir: string;
  readonly dataDir: string;
  readonly superuser: string;
  readonly settings: Readonly<Record<string, string>>;
}

type Directories = Pick<Server, 'binDir' | 'dataDir'>;

async function pgCtl({ binDir, dataDir }: Directories, ...words: string[]): Promise<void> {
  const args = ['-D', dataDir, '-t', String(DAY_SECONDS), ...words];
  await runOrThrow({ file: join(binDir, 'pg_ctl'), args, clock, cwd: '/', own: true });
}

export const stopServer = (server: Directories): Promise<void> => pgCtl(server, 'stop');

export async function startServer(
  server: Omit<Server, 'superuser'> & { readonly ssl?: 'on' },
  log: string,
): Promise<void> {
  // The former certificate and standbys may be gone.
  const own = {
    data_directory: server.dataDir,
    ssl: server.ssl ?? 'off',
    synchronous_standby_names: '',
  };
  const options = Object.entries({ ...server.settings, ...own }).map(
    (pair) => `-c ${shellQuoted(pair.join('='))}`,
  );
  try {
    await pgCtl(server, '-l', log, `--options=${options.join(' ')}`, 'start');
  } catch (error) {
    throw new Error(`PostgreSQL did not start: ${(await readIfThere(log)) ?? messageOf(error)}`, {
      cause: error,
    });
  }
}

export async function withPrivateServer<T>(
  server: Server,
  work: (sql: Sql) => Promise<T>,
): Promise<T> {
  await using folder = await temporaryFolder('tenure-adopt-');
  const hba = join(folder.path, 'pg_hba.conf');
  await writeFile(hba, 'local all all trust\n');
  const settings = {
    ...server.settings,
    ...privateSettings(await dataVersion(server)),
    port: String(DEFAULT_PORTS.postgres),
    hba_file: hba,
    unix_socket_directories: folder.path,
  };
  await startServer({ ...server, settings }, join(folder.path, 'log'));
  const session = { settings: SESSION, timeoutMs: 7 * DAY_SECONDS * 1000 };
  const sql = socketSql(folder.path, DEFAULT_PORTS.postgres, server.superuser, session);
  try {
    return await work(sql);
  } finally {
    await stopServer(server);
  }
}

function isCatalog(path: string): boolean {
  const node = Number(/^(?:base|pg_tblspc\/\d+\/[^/]+)\/\d+\/(\d+)/.exec(path)?.[1] ?? 0);
  return (
    (path === '' || COPIED.test(path)) && node < FIRST_USER_OID && !LARGE_OBJECTS.includes(node)
  );
}

/** A catalog that VACUUM FULL has rewritten has a file name like a user's table, so it is copied when PostgreSQL misses it. */
async function copyingMissed<T>(source: string, copy: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const path = /could not open file "((?:base|pg_tblspc)\/[\w/]+)"/.exec(messageOf(error))?.[1];
    if (!path || (await exists(join(copy, path))) || !(await exists(join(source, path))))
      throw error;
    const folder = dirname(path);
    for (const name of await readdir(join(source, folder)))
      if (name.split('.')[0] === basename(path))
        await cp(join(source, folder, name), join(copy, folder, name));
    return await copyingMissed(source, copy, work);
  }
}

/** Only single-user mode needs no role's name. */
async function bootstrapSuperuser(binDir: string, dataDir: string): Promise<string> {
  const settings = ['--exit_on_error=on', ...privateArguments(await dataVersion({ dataDir }))];
  const { stdout } = await runOrThrow({
    file: join(binDir, 'postgres'),
    args: ['--single', '-D', dataDir, ...settings, 'postgres'],
    input: 'SELECT session_user AS name\n',
    clock,
    cwd: '/',
  });
  const name = /name = "(.*)"\t/.exec(stdout)?.[1];
  if (name === undefined) throw new Error(`the superuser's name was not found in: ${stdout}`);
  return name;
}

/** Answers queries about a cleanly stopped server, and writes nothing to its directory. */
export async function withCatalogCopy<T>(
  binDir: string,
  source: string,
  work: (sql: Sql, copy: Server) => Promise<T>,
): Promise<T> {
  await using folder = await temporaryFolder('tenure-adopt-');
  const dataDir = folder.path;
  const filter = (path: string): boolean => isCatalog(relative(source, path));
  await cp(source, dataDir, { recursive: true, dereference: true, filter });
  for (const name of EMPTY_FOLDERS.split(' '))
    await mkdir(join(dataDir, `pg_${name}`), { recursive: true });
  await writeFile(join(dataDir, 'postgresql.conf'), 'fsync = off\nshared_buffers = 16MB\n');
  await output(join(binDir, 'pg_resetwal'), dataDir);
  const superuser = await copyingMissed(source, dataDir, () => bootstrapSuperuser(binDir, dataDir));
  const copy = { binDir, dataDir, superuser, settings: {} };
  return await withPrivateServer(copy, (sql) =>
    work((...query) => copyingMissed(source, dataDir, () => sql(...query)), copy),
  );
}
