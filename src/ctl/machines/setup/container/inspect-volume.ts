/** What `init --adopt` checks on the volume of a stopped postgres container. Nothing on it is changed. */
import { readFile, readlink, stat } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { clock } from '../../../../base/clock.ts';
import { VOLUME } from '../../../../base/container.ts';
import { entriesOf, exists } from '../../../../base/files.ts';
import { mayAccess } from '../../../../base/users/account.ts';
import { DEFAULT_PORTS, localAddress } from '../../../../machines/layout.ts';
import { literal, type Sql } from '../../../../machines/postgres/sql.ts';
import { isMountPoint } from '../../../../machines/system/folders.ts';
import { output } from '../../../../machines/system/programs.ts';
import type { Inventory } from '../../../../postgres/probe/inventory.ts';
import { requirementProblems } from '../../../../postgres/requirements/check.ts';
import { readRequirements } from '../../../../postgres/requirements/read.ts';
import type { InitOptions } from '../../arguments.ts';
import { type AdoptedServer, adoptedFrom, trustProblems } from '../adopt.ts';
import type { Host } from '../install.ts';
import { findPostgres } from '../postgres-version.ts';
import { readFormerSettings } from './former-settings.ts';
import { withCatalogCopy } from './private-server.ts';
import { changedCollations, dependentConditions, describeChanges } from './sort-order.ts';
import {
  findDataDirs,
  isManaged,
  ownerError,
  refuseFormerMount,
  requireShutDown,
} from './volume.ts';

async function findSource({ owner }: Host, target: string, dryRun = false): Promise<string> {
  refuseFormerMount();
  const found = await findDataDirs();
  const source = found.length === 1 ? found[0] : found.find((one) => one === process.env.PGDATA);
  if (found.length === 0)
    throw new Error(`--adopt found no database; mount the former container's volume at ${VOLUME}`);
  if (source === undefined)
    throw new Error(`the volume holds several databases; set PGDATA to one of ${found.join(', ')}`);
  if (await isManaged(source)) throw new Error(`Patroni or Tenure already manages ${source}`);
  for (let path = source; path !== VOLUME; path = dirname(path))
    if (isMountPoint(path))
      throw new Error(`a volume is mounted at ${path}; mount it at ${VOLUME} instead`);
  // With --user root, a dry run precedes the change of owner.
  if (!dryRun && (await stat(source)).uid !== owner.uid) throw await ownerError(source);
  if (await exists(target))
    throw new Error(`the data would move to ${target}, which exists; choose another --scope`);
  await requireShutDown(source);
  await requireLinkedDirectories(source);
  return source;
}

async function requireLinkedDirectories(dataDir: string): Promise<void> {
  const tablespaces = (await entriesOf(join(dataDir, 'pg_tblspc'))).map(
    (oid) => `pg_tblspc/${oid}`,
  );
  for (const name of ['pg_wal', ...tablespaces]) {
    const target = await readlink(join(dataDir, name)).catch(() => null);
    if (target === null) continue;
    if (!target.startsWith('/') || (target.startsWith(`${dataDir}/`) && !isMountPoint(target)))
      throw new Error(
        `${name} is a link to ${target}, which would break when the data move; link it to a volume of its own`,
      );
    if (!mayAccess(target))
      throw new Error(
        `${name} is a link to ${target}, which is missing or not writable; mount it in this container too`,
      );
  }
}

async function sortOrderProblems(
  { terminal }: Host,
  sql: Sql,
  version: number,
  reindex = false,
): Promise<string[]> {
  const changed = await changedCollations(sql, version);
  if (changed.size === 0) return [];
  for (const condition of dependentConditions(changed))
    terminal.warn(
      `Warning: check ${condition}; the sort order may change, and --reindex repairs only indexes.`,
    );
  if (!reindex)
    return [
      `${describeChanges(changed)}, so indexes could return wrong results; add --reindex to rebuild them before clients connect`,
    ];
  terminal.say(`The indexes will be rebuilt, because ${describeChanges(changed)}.`);
  return [];
}

async function inspectRoles(
  { owner, terminal }: Host,
  sql: Sql,
): Promise<Pick<AdoptedServer, 'hasPassword' | 'problems'> & { readonly method: string }> {
  const [[isUsable, hasPassword] = [true, false]] = await sql(
    `SELECT rolsuper AND rolcanlogin, rolpassword IS NOT NULL FROM pg_authid WHERE rolname = ${literal(owner.name)}`,
  );
  const md5 = (await sql("SELECT rolname FROM pg_authid WHERE rolpassword LIKE 'md5%'")).flat();
  if (md5.length > 0)
    terminal.warn(
      `Warning: PgBouncer does not accept the MD5 passwords of ${md5.join(', ')}; set them again with SCRAM.`,
    );
  return {
    hasPassword: hasPassword === true,
    method: md5.length > 0 ? 'md5' : 'scram-sha-256',
    problems: isUsable
      ? []
      : [
          `Tenure needs the role ${owner.name} as a superuser that can log in; alter or rename that role`,
        ],
  };
}

export async function inspectVolume(
  host: Host,
  { scope, address }: { readonly scope: string; readonly address: string },
  options: InitOptions,
): Promise<AdoptedServer> {
  const target = join(VOLUME, scope);
  const dataDir = await findSource(host, target, options.dryRun);
  const version = Number.parseInt(await readFile(join(dataDir, 'PG_VERSION'), 'utf8'), 10);
  const { binDir } = await findPostgres(version);
  if (binDir === undefined)
    throw new Error(
      `${dataDir} holds data of PostgreSQL ${version}, which this image lacks; build it with --build-arg POSTGRES=${version}`,
    );
  const { configFile, overridden, settings, hba, ident } = await readFormerSettings(
    dataDir,
    version,
  );
  for (const name of overridden)
    host.terminal.warn(
      `Warning: an argument no longer overrides ALTER SYSTEM for ${name}; run ALTER SYSTEM RESET ${name}.`,
    );
  return await withCatalogCopy(binDir, dataDir, async (sql, copy) => {
    const needs = await readRequirements(sql, settings);
    const problems = await requirementProblems(needs, { binDir, version, clock });
    if (problems.length === 0)
      problems.push(...needs.unknown.map((what) => `cannot check ${what}`));
    if (problems.length === 0) {
      // Fails for a missing included file, or a value that this build rejects.
      const files = [`--config-file=${configFile}`, `--data-directory=${copy.dataDir}`];
      await output(join(binDir, 'postgres'), '-C', 'port', '-D', copy.dataDir, ...files);
      problems.push(...(await sortOrderProblems(host, sql, version, options.reindex)));
    }
    const roles = await inspectRoles(host, sql);
    const server: Inventory = {
      version: String(version),
      dataDir,
      configDir: dataDir,
      binDir,
      listenAddresses: localAddress(address),
      port: DEFAULT_PORTS.postgres + Number(options.portOffset),
      clusterName: scope,
      user: copy.superuser,
      settings,
      // With the host's network, every user of the host reaches 127.0.0.1. The socket stays inside the container.
      hba: hba.map((rule) => rule.replace(/^(host.*) trust$/, `$1 ${roles.method}`)),
      ident,
    };
    const { sockets } = host.layout;
    return {
      server,
      adopted: { ...adoptedFrom(server, address, sockets), dataDir: target, sockets },
      hasPassword: roles.hasPassword,
      problems: [...problems, ...roles.problems, ...trustProblems(hba)],
    };
  });
}
