/** `init --adopt`: makes a running server the primary of the new cluster, with one restart. */
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { parse } from 'yaml';
import { clock } from '../../../base/clock.ts';
import { invalid } from '../../../base/errors.ts';
import { exists, writeAtomically } from '../../../base/files.ts';
import { loadClientFile } from '../../../config/client.ts';
import { configOf } from '../../../config/generate.ts';
import { isWildcard } from '../../../config/schema/address.ts';
import type { Adopted } from '../../../machines/daemon/config.ts';
import { DEFAULT_PORTS, type Layout } from '../../../machines/layout.ts';
import { createRoles } from '../../../machines/postgres/role-passwords.ts';
import { isStandby, localSql, socketSql } from '../../../machines/postgres/sql.ts';
import { type Machine, readDocument } from '../../../machines/settings.ts';
import { HttpMemberApi } from '../../../peers/member-api.ts';
import { type Inventory, takeInventory } from '../../../postgres/probe/inventory.ts';
import { enabledServiceProblems } from '../../../postgres/process/services.ts';
import { formatConninfo, parseConninfo } from '../../../postgres/sql/conninfo.ts';
import type { Step } from '../../../procedures/step-list.ts';
import { debianClusters, releaseDebianCluster } from './debian.ts';
import { resetCertificateSettings } from './former-certificate.ts';
import type { Host } from './install.ts';
import { findPostgres } from './postgres-version.ts';

const RESTART_MS = 3_600_000;
/** Settings that main.yml sets itself, or that name a path of the adopted server's machine. */
export const NOT_SHARED =
  /^(ssl|ssl_cert_file|ssl_key_file|unix_socket_directories|stats_temp_directory|synchronous_standby_names)$/;

/** A single server, running or on a volume, as it was found. */
export interface AdoptedServer {
  readonly server: Inventory;
  readonly adopted: Adopted;
  readonly hasPassword: boolean;
  readonly problems: readonly string[];
}

export async function inspectServer(
  { owner, layout }: Host,
  address: string,
  dsn = '',
): Promise<AdoptedServer> {
  const words = parseConninfo(dsn);
  const host = words.get('host') ?? layout.sockets;
  const port = words.get('port') ?? String(DEFAULT_PORTS.postgres);
  const others = [...words.keys()].filter((key) => key !== 'host' && key !== 'port');
  if (!host.startsWith('/') || others.length > 0 || (dsn !== '' && words.size === 0))
    throw invalid('--dsn', others.join(' ') || host, "'host=DIRECTORY port=PORT'");
  const sql = socketSql(host, Number(port), owner.name);
  const target = formatConninfo(Object.entries({ host, port, user: owner.name }));
  const server = await takeInventory(clock, target);
  const standby = await isStandby(sql);
  const password = await sql(
    'SELECT 1 FROM pg_authid WHERE rolname = current_user AND rolpassword IS NOT NULL',
  );
  const managed = await exists(join(server.dataDir, 'patroni.dynamic.json'));
  return {
    server: { ...server, binDir: server.binDir ?? (await binDirOf(server)) },
    adopted: adoptedFrom(server, address, host),
    hasPassword: password.length > 0,
    problems: [
      ...(standby ? ['the server is a standby; adopt its primary'] : []),
      ...(managed
        ? [
            `Patroni or Tenure already manages ${server.dataDir}; to adopt its cluster, leave out --dsn, and let systemd run the daemon as ${owner.name}`,
          ]
        : []),
      ...enabledServiceProblems(server.dataDir, layout.units),
      ...trustProblems(server.hba),
    ],
  };
}

/** HAProxy's clients reach PostgreSQL from a machine's address, and would pass a rule that trusts that address. */
export function trustProblems(hba: readonly string[]): string[] {
  const trusting = /^host\w* \S+ \S+ (?!127\.|::1[/ ]|localhost )\S+ (\S+ )?trust$/;
  return hba
    .filter((rule) => trusting.test(rule))
    .map((rule) => `the pg_hba.conf rule "${rule}" could admit any client of HAProxy; change it`);
}

async function binDirOf({ version }: Inventory): Promise<string | null> {
  return (await findPostgres(Number.parseInt(version, 10))).binDir ?? null;
}

export function adoptedFrom(server: Inventory, address: string, socket: string): Adopted {
  const { bootstrap, postgresql } = parse(configOf(server), { version: '1.1' }) as {
    bootstrap: { dcs: { postgresql: { parameters: object } } };
    postgresql: { parameters: object };
  };
  const settings = { ...postgresql.parameters, ...bootstrap.dcs.postgresql.parameters };
  const hosts = server.listenAddresses.split(',').filter((host) => host !== '');
  return {
    listen: (hosts.some(isWildcard) ? hosts : [...new Set([address, ...hosts])]).join(','),
    dataDir: server.dataDir,
    configDir: server.configDir === server.dataDir ? undefined : server.configDir,
    sockets: server.settings.unix_socket_directories ?? socket,
    parameters: Object.fromEntries(
      Object.entries(settings).filter(([name]) => !NOT_SHARED.test(name)),
    ),
  };
}

/** Keeps the server's rules before the daemon rewrites them. A repeated run leaves the first copy alone. */
export async function keepRules(layout: Layout): Promise<void> {
  const config = await readDocument(layout.tenure);
  const setting = (key: string): unknown => config?.getIn(['postgresql', key]);
  for (const name of ['pg_hba.conf', 'pg_ident.conf']) {
    const path = join(String(setting('config_dir') ?? setting('data_dir')), name);
    const copy = `${path}.before-tenure`;
    if ((await exists(path)) && !(await exists(copy)))
      await writeAtomically(copy, await readFile(path, 'utf8'), 0o600);
  }
}

export function prepareStep(host: Host, machine: Machine): Step {
  const { roles } = machine.cluster;
  return {
    title: `Create the roles ${roles.replication} and ${roles.rewind} in the running server`,
    run: async () => {
      if (await exists(markerOf(machine))) return;
      await keepRules(host.layout);
      const sql = await localSql(machine);
      if (!(await isStandby(sql))) await createRoles(machine, sql);
      await resetCertificateSettings(sql);
      for (const cluster of await debianClusters(host.layout, machine.ports.postgres))
        await releaseDebianCluster(cluster, host);
    },
  };
}

/** Exists once the server has been restarted, so that running `init` again does not restart it again. */
function markerOf({ layout }: Machine): string {
  return join(layout.lib, 'adopted');
}

export function restartStep(machine: Machine): Step {
  return {
    title: 'Restart PostgreSQL once, to apply the settings for replication',
    run: async () => {
      if (await exists(markerOf(machine))) return;
      const config = loadClientFile(machine.layout.tenure);
      const member = { name: machine.name, apiUrl: config.apiUrl ?? null };
      const answer = await new HttpMemberApi(config).send(
        member,
        'POST',
        'restart',
        RESTART_MS,
        {},
      );
      if (answer.status !== 200) throw new Error(`PostgreSQL was not restarted: ${answer.text}`);
      await writeFile(markerOf(machine), '');
    },
  };
}
