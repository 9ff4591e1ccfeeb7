/** What must hold before a machine is set up. Every check returns its problems, so that all are named at once. */

import { readdir } from 'node:fs/promises';
import type { Server } from 'node:net';
import { whyUnwritable } from '../../../backup/access-check.ts';
import { messageOf } from '../../../base/errors.ts';
import { exists, isMissing } from '../../../base/files.ts';
import { installAdvice } from '../../../base/packages.ts';
import { isAtLeast, PROGRAMS, type ProgramName } from '../../../base/program-versions.ts';
import { listenerAdvice } from '../../../base/system-commands.ts';
import { dataDirOf } from '../../../machines/daemon/config.ts';
import { diskProblem } from '../../../machines/etcd/disk.ts';
import { joinProblem, versionWarnings } from '../../../machines/etcd/versions.ts';
import { clientAddress, hostPort, listenAddress, localAddress } from '../../../machines/layout.ts';
import { copiedRolesProblem } from '../../../machines/pgbouncer/copied-roles.ts';
import type { Machine } from '../../../machines/settings.ts';
import { occupy } from '../../../machines/system/network.ts';
import { findProgram, output } from '../../../machines/system/programs.ts';
import { isAside } from '../leave/files.ts';
import { formerServerProblems, pathsToSetAside } from '../leave/former-data.ts';
import { QUIET } from './backups/repository.ts';
import { dataDirProblems } from './data-directory.ts';
import type { DebianCluster } from './debian.ts';
import type { Host } from './install.ts';

const VERSION_FLAGS: Readonly<Record<ProgramName, string>> = {
  openssl: 'version',
  etcd: '--version',
  haproxy: '-v',
  pgbouncer: '--version',
  pgbackrest: 'version',
};

const minorOf = (text: string): string => /\d+\.\d+/.exec(text)?.[0] ?? 'of an unknown version';

/** @param etcdVersion the oldest among the cluster's members */
export async function programProblems(
  { cluster, witness }: Machine,
  etcdVersion: string | null,
): Promise<string[]> {
  const needed: Record<ProgramName, boolean> = {
    openssl: true,
    etcd: cluster.own_etcd,
    haproxy: !witness,
    pgbouncer: !witness && cluster.pgbouncer,
    pgbackrest: !witness && cluster.backup_repository !== undefined,
  };
  const names = (Object.keys(needed) as ProgramName[]).filter((name) => needed[name]);
  const checks = names.map(async (name) => {
    const { oldest } = PROGRAMS[name];
    const source = name === 'etcd' ? 'etcd-server' : name;
    const path = findProgram(name);
    if (path === null) return `${name} is not installed: ${installAdvice(source, name)}`;
    const version = minorOf(await output(path, VERSION_FLAGS[name]).catch(() => ''));
    if (!isAtLeast(version, oldest))
      return `${path} is ${name} ${version}, but ${oldest} or later is needed`;
    if (name === 'pgbouncer') return await copiedRolesProblem();
    const mismatch = name === 'etcd' && etcdVersion !== null && joinProblem(version, etcdVersion);
    return mismatch ? `${path} is ${mismatch}` : null;
  });
  return (await Promise.all(checks)).filter((problem) => problem !== null);
}

/** These are no problems, because Debian ships such versions. */
export async function warnAboutEtcd({ cluster }: Machine, { terminal }: Host): Promise<void> {
  const path = cluster.own_etcd ? findProgram('etcd') : null;
  if (path === null) return;
  const version = /\d+\.\d+\.\d+/.exec(await output(path, '--version'))?.[0] ?? '';
  for (const warning of versionWarnings(version)) terminal.warn(`Warning: ${warning}.`);
}

async function hasEntries(path: string): Promise<boolean> {
  try {
    return (await readdir(path)).some((name) => name !== 'lost+found' && !isAside(name));
  } catch (error) {
    if (isMissing(error)) return await exists(path);
    throw error;
  }
}

/** Nothing that exists is ever overwritten or reused, apart from the keys of an interrupted attempt. */
export async function fileProblems(
  machine: Machine,
  { owner, systemd, asRoot, hasRoot, terminal }: Host,
  withRepository = true,
  continuesRestore = false,
): Promise<string[]> {
  const { layout, cluster, witness } = machine;
  const adopts = machine.first && cluster.adopted !== undefined;
  const paths = [layout.tenure, layout.etcd, layout.haproxy, layout.pgbouncer, layout.etcdData];
  if (!witness && !adopts && !continuesRestore)
    paths.push(dataDirOf(machine), `${dataDirOf(machine)}.tenure`);
  if (!(await exists(layout.key))) paths.push(layout.tls, layout.passwords);
  const problems = dataDirProblems(machine, owner.name, hasRoot);
  const etcdDisk = cluster.own_etcd ? diskProblem(layout) : null;
  if (etcdDisk !== null) problems.push(etcdDisk);
  if (!witness && !adopts) problems.push(...(await formerServerProblems(machine)));
  if (machine.data_dir !== undefined) terminal.say(`The data directory is ${machine.data_dir}.`);
  const vacated = await pathsToSetAside(machine);
  for (const path of paths) {
    const found = await hasEntries(path).catch(messageOf);
    if (typeof found === 'string') problems.push(`${owner.name} cannot read ${path} (${found})`);
    else if (found && vacated.includes(path))
      terminal.say(`The former data in ${path} will be set aside.`);
    else if (found) problems.push(`${path} already exists; move it away`);
  }
  const repository = witness || !withRepository ? undefined : cluster.backup_repository;
  const unwritable = repository === undefined ? null : await whyUnwritable(QUIET, repository);
  if (unwritable !== null) problems.push(unwritable);
  if (systemd && !witness)
    await asRoot('findDaemonUnit').catch(() =>
      problems.push(
        'the unit tenure@.service is missing; install the .deb or the .rpm, or copy the unit',
      ),
    );
  return problems;
}

export function debianProblems(clusters: readonly DebianCluster[], machine: Machine): string[] {
  const adopt = machine.first ? ', or use init --adopt to take it over' : '';
  return clusters.map(
    ({ version, name }) =>
      `Debian's PostgreSQL cluster ${version}/${name} uses port ${machine.ports.postgres}; add --stop-postgresql to stop it and keep its data${adopt}`,
  );
}

/** Listens on every port that the services will use. The caller closes `servers`. */
export async function occupyPorts(
  machine: Machine,
  withPostgres: boolean,
): Promise<{ servers: Server[]; listening: number[]; problems: string[] }> {
  const { cluster, ports, witness } = machine;
  const address = listenAddress(machine);
  const local = localAddress(address);
  const anywhere = clientAddress(address);
  const wanted: [host: string, port: number][] = [[address, ports.machine]];
  if (cluster.own_etcd) wanted.push([address, ports.etcdClient], [address, ports.etcdPeer]);
  if (!witness) {
    wanted.push([address, ports.rest], [local, ports.stats], [local, ports.agent]);
    wanted.push([anywhere, ports.primary], [anywhere, ports.replicas]);
    if (cluster.pgbouncer) wanted.push([address, ports.pgbouncer]);
    if (cluster.backup_repository !== undefined) wanted.push([address, ports.backup]);
    if (withPostgres)
      for (const host of new Set(machine.published ? [address] : [address, local]))
        wanted.push([host, ports.postgres]);
  }
  const results = await Promise.all(wanted.map(([host, port]) => occupy(host, port)));
  const problems = wanted.flatMap(([host, port], index) => {
    const result = results[index];
    if (typeof result !== 'string') return [];
    if (result === 'EADDRNOTAVAIL') return [`${address} is not an address of this machine`];
    const why = result === 'EADDRINUSE' ? `is in use; ${listenerAdvice(port)}` : result;
    return [`${hostPort(host, port)} ${why}`];
  });
  const held = wanted.filter(
    ([host], index) => host === address && typeof results[index] !== 'string',
  );
  const forMembers = [
    ports.machine,
    ports.etcdClient,
    ports.etcdPeer,
    ports.rest,
    ports.postgres,
    ports.backup,
  ];
  return {
    servers: results.filter((result) => typeof result !== 'string'),
    listening: held.map(([, port]) => port).filter((port) => forMembers.includes(port)),
    problems: [...new Set(problems)],
  };
}
