/** Collects what a joining machine must have, from /config and from PostgreSQL. */

import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { type Tree, treeAt } from '../../base/objects.ts';
import { readBackupSection, sharedBackup } from '../../config/cluster-backup.ts';
import {
  type Collations,
  type CollationVersions,
  neededVersion,
} from '../../core/model/collations.ts';
import type { ClusterView } from '../../core/model/model.ts';
import { filesIn, programsIn } from '../../postgres/requirements/named-files.ts';
import { readWithCollations } from '../../postgres/requirements/read.ts';
import type { Snapshot } from '../cluster.ts';
import { localAddress } from '../layout.ts';
import { type Machine, readDocument } from '../settings.ts';
import type { Needs } from './needs.ts';
import { localSql, remoteSql, type Sql } from './sql.ts';

/** The longest time without an answer. */
const STALL_MS = 10_000;
const ANSWER_MS = 3000;
const TABLESPACES =
  'SELECT spcname, pg_catalog.pg_tablespace_location(oid), oid FROM pg_catalog.pg_tablespace';

export async function readNeeds(
  machine: Machine,
  { view }: Snapshot,
  limitMs: number = STALL_MS,
): Promise<Needs> {
  const dynamic = view.config.kind === 'valid' ? view.config.values : {};
  // The machine inherits from an adopted member's file too.
  const own: unknown =
    machine.cluster.former && (await readDocument(machine.layout.tenure))?.toJS();
  const section = (name: string): Tree => ({
    ...treeAt(dynamic, 'postgresql', name),
    ...treeAt(own, 'postgresql', name),
  });
  const parameters = { ...machine.cluster.former?.parameters, ...section('parameters') };
  const [sql, backup] = await Promise.all([
    boundedSql(machine, limitMs),
    backupNeeds(machine, dynamic),
  ]);
  const mapped = JSON.stringify(dynamic).includes('tablespace-mapping');
  const tablespaces = mapped ? [] : await readTablespaces(sql).catch(messageOf);
  const { requirements: postgres, collations } = await readWithCollations(sql, parameters);
  if (typeof tablespaces === 'string') postgres.unknown.push(`the tablespaces (${tablespaces})`);
  const settings = {
    ...parameters,
    ...section('recovery_conf'),
    ...section('callbacks'),
    ...treeAt(own, 'tenure', 'read_only_api'),
    ...machine.cluster.former?.own_certificate,
  };
  // join brings the files of that directory.
  const others = (paths: Record<string, string>): Record<string, string> =>
    Object.fromEntries(
      Object.entries(paths).filter(([, path]) => !path.startsWith(`${machine.layout.tls}/`)),
    );
  return {
    postgres,
    collations: neededVersions(collations, view),
    tablespaces: typeof tablespaces === 'string' ? [] : tablespaces,
    programs: others(programsIn(settings, backup ? /^on_/ : /^on_|^(archive|restore)_command$/)),
    files: others(
      filesIn(
        settings,
        own ? /^(ssl_\w+_|ca|cert|key)file$|^sslrootcert$/ : /^ssl_(ca|crl|dh_params)_file$/,
      ),
    ),
    writable: writablePaths(own),
    backup,
  };
}

/** If neither the primary nor the catalogs give a version, this machine's own counts. */
function neededVersions({ used, provided }: Collations, view: ClusterView): CollationVersions {
  const primary = view.members.find(
    ({ role, name }) => role === 'primary' && name === view.leader?.name,
  );
  return Object.fromEntries(
    used.flatMap((use) => {
      const version =
        neededVersion(use, provided, primary?.tenure?.collations ?? {}) ?? provided[use.name];
      return version === undefined ? [] : [[use.name, version]];
    }),
  );
}

/** From the sections that a new machine inherits. Without its watchdog, a member with `required` could never lead. */
function writablePaths(file: unknown): Record<string, string> {
  const { dir } = treeAt(file, 'log');
  const { mode, device = '/dev/watchdog' } = treeAt(file, 'watchdog');
  return {
    ...(typeof dir === 'string' && dir !== '' && { 'log.dir': dir }),
    ...(mode === 'required' && { 'watchdog.device': String(device) }),
  };
}

/** A standby has the same catalogs. Without a server here, the primary is asked, which shows less to the rewind user. */
async function boundedSql(machine: Machine, limitMs: number): Promise<Sql> {
  const limit = clock.now() + limitMs;
  let end = clock.now() + STALL_MS;
  const local = await localSql(machine);
  const sql = await within(clock, ANSWER_MS, 'PostgreSQL', local('SELECT 1')).then(
    () => local,
    () => remoteSql(machine, localAddress(machine.address), machine.ports.primary),
  );
  return async (statement, database) => {
    if (clock.now() >= end) throw new Error('there was no time left');
    const rows = await within(clock, end - clock.now(), 'PostgreSQL', sql(statement, database));
    end = Math.min(limit, clock.now() + STALL_MS);
    return rows;
  };
}

async function readTablespaces(sql: Sql): Promise<Needs['tablespaces']> {
  const found: Needs['tablespaces'] = [];
  for (const [name, path, oid] of await sql(TABLESPACES)) {
    if (!String(path).startsWith('/')) continue;
    const [size] = await sql(
      `SELECT pg_catalog.pg_tablespace_size(${Number(oid)}::pg_catalog.oid)`,
    );
    found.push({ name: String(name), path: String(path), bytes: Number(size?.[0]) });
  }
  return found;
}

/** Until `migrate-config` has run, the section may be in each machine's file. */
async function backupNeeds({ layout, ports }: Machine, dynamic: Tree): Promise<Needs['backup']> {
  const written =
    sharedBackup(dynamic) ?? sharedBackup((await readDocument(layout.tenure))?.toJS());
  const section = written && readBackupSection({ port: ports.backup, ...written });
  if (section === undefined) return undefined;
  const { repository, port, options } = section;
  const type = String(options?.['repo1-type'] ?? 'posix');
  if (!['posix', 'cifs'].includes(type) || options?.['repo1-host']) return { repository, port };
  const stanzas = await within(
    clock,
    ANSWER_MS,
    repository,
    readdir(join(repository, 'backup')),
  ).catch(() => []);
  return { repository, port, files: stanzas.map((name) => join(repository, 'backup', name)) };
}
