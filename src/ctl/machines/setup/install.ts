/** The steps that `init` and `join` share: directories, files and services. */

import { chmod, mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isContainerMachine } from '../../../base/container.ts';
import { exists, removeIfThere, writeAtomically } from '../../../base/files.ts';
import { shellLine } from '../../../base/shell.ts';
import { sudo, withPrivileges } from '../../../base/system-commands.ts';
import { type Account, become, isRoot } from '../../../base/users/account.ts';
import { keepFiles } from '../../../base/users/kept-files.ts';
import { onlyItself } from '../../../machines/client-networks.ts';
import { type Adopted, tenureConfig } from '../../../machines/daemon/config.ts';
import { withInheritance } from '../../../machines/daemon/inheritance.ts';
import { etcdConfig } from '../../../machines/etcd/config.ts';
import { haproxyClientsText } from '../../../machines/haproxy/clients.ts';
import { haproxyConfig, haproxyScript } from '../../../machines/haproxy/config.ts';
import {
  formerClusterFile,
  type Layout,
  layoutFrom,
  newDataFolder,
} from '../../../machines/layout.ts';
import { firstMethod, pgbouncerHbaText } from '../../../machines/pgbouncer/clients.ts';
import { PGBOUNCER_ROLE } from '../../../machines/pgbouncer/config.ts';
import { newPgBouncerConfig } from '../../../machines/pgbouncer/new-config.ts';
import type { EtcdFiles } from '../../../machines/protocol.ts';
import {
  type Machine,
  readMachine,
  readPasswords,
  type Settings,
} from '../../../machines/settings.ts';
import { processesOf } from '../../../machines/system/processes.ts';
import { findOwner } from '../../../machines/system/programs.ts';
import { createMachineFolders, enableServices } from '../../../machines/system/runit.ts';
import { servicesOf } from '../../../machines/system/services.ts';
import { ensureServerCertificate } from '../../../machines/tls/server-certificate.ts';
import { followServerTrust } from '../../../machines/tls/server-trust.ts';
import type { Step } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import type { SetupOptions } from '../arguments.ts';
import { setFormerDataAside } from '../leave/former-data.ts';
import { readLeaveRecord } from '../leave/record.ts';
import { type AsRoot, startRootWorker } from '../root/worker.ts';
import { type DebianCluster, stopDebianCluster } from './debian.ts';
import { recordBeginning } from './progress.ts';

export interface Host {
  readonly terminal: Terminal;
  readonly layout: Layout;
  readonly owner: Account;
  readonly systemd: boolean;
  /** Tenure's image, in which runit supervises the services and nothing needs root. */
  readonly container: boolean;
  readonly hasRoot: boolean;
  /** Seconds that a wait may last without progress. */
  readonly timeout?: number | undefined;
  /** Does nothing if an ordinary user runs the command, with `--root`. */
  readonly asRoot: AsRoot;
}

/**
 * Makes this process the owner for good, before it reads anything that the owner controls.
 * @param files named on the command line, and perhaps readable only for root
 */
export async function becomeOwner(
  options: SetupOptions,
  terminal: Terminal,
  files: readonly (string | undefined)[],
): Promise<Host> {
  const layout = layoutFrom(options);
  const container = layout.root === '/' && isContainerMachine();
  if (layout.root === '/' && !isRoot() && !container)
    throw new Error(`run this ${withPrivileges()}, or name a directory of your own with --root`);
  const owner = findOwner();
  const hasRoot = isRoot() && !container;
  const asRoot: AsRoot = hasRoot ? startRootWorker(layout) : async () => undefined;
  if (isRoot()) {
    keepFiles(files, owner);
    become(owner);
  }
  const systemd = layout.root === '/' && (await exists('/run/systemd/system'));
  return { terminal, layout, systemd, container, owner, hasRoot, asRoot, timeout: options.timeout };
}

/** For `init` and `join`. */
export async function hostFrom(...args: Parameters<typeof becomeOwner>): Promise<Host> {
  const host = await becomeOwner(...args);
  const record = await readLeaveRecord(host.layout);
  if (record === null ? await exists(host.layout.removed) : !record.finished)
    throw new Error(
      `this machine was removed from its cluster; run ${sudo('tenurectl leave')} first`,
    );
  return host;
}

export function stopDebianSteps(host: Host, clusters: readonly DebianCluster[]): Step[] {
  return clusters.map((cluster) => ({
    title: `Stop Debian's PostgreSQL cluster ${cluster.version}/${cluster.name}, and keep its data`,
    run: () => stopDebianCluster(cluster, host),
  }));
}

export async function createDirectories(
  { layout, asRoot, systemd, container, terminal }: Host,
  machine: Machine,
): Promise<void> {
  const folder = machine.data_dir === undefined ? null : dirname(machine.data_dir);
  if (container) await createMachineFolders();
  await asRoot('createDirectories');
  await asRoot('prepareDataFolder', { folder, systemd });
  await setFormerDataAside(machine, (line) => terminal.say(`      ${line}`));
  process.umask(0o022);
  for (const path of [layout.tls, layout.lib, folder ?? newDataFolder(layout), layout.sockets])
    await mkdir(path, { recursive: true });
  await chmod(layout.lib, 0o700);
  await recordBeginning(layout);
}

/** The `etcd3` section: this machine's own certificate, or copies of the files for an external etcd. */
export async function installEtcdFiles(
  { layout, cluster }: Machine,
  etcd3: Settings['etcd3'],
  files: EtcdFiles,
): Promise<Settings['etcd3']> {
  if (cluster.own_etcd)
    return { ...etcd3, cacert: layout.caCert, cert: layout.cert, key: layout.key };
  const paths: Record<string, string> = {};
  for (const [setting, text] of Object.entries(files)) {
    paths[setting] = join(layout.tls, `etcd-${setting}.pem`);
    await writeAtomically(paths[setting], text, 0o600);
  }
  return { ...etcd3, ...paths };
}

type Render = (machine: Machine) => string | Promise<string>;

function filesOf(
  { layout, cluster, witness, first }: Machine,
  adopted?: Adopted,
): [string, Render][] {
  const files: [wanted: boolean, path: string, Render][] = [
    [cluster.own_etcd, layout.etcd, etcdConfig],
    [
      !witness,
      layout.tenure,
      async (one) =>
        withInheritance(layout, tenureConfig(one, await readPasswords(layout), adopted)),
    ],
    [!witness, layout.haproxy, haproxyConfig],
    [!witness, layout.haproxyScript, haproxyScript],
    [!witness, layout.haproxyClients, (one) => haproxyClientsText(onlyItself(one))],
    [!witness, layout.pgbouncerHba, (one) => pgbouncerHbaText(onlyItself(one), firstMethod(one))],
    [
      !witness && !first && cluster.adopted !== undefined,
      layout.baseConf,
      () =>
        "# Included by postgresql.conf. The adopted server's settings are in tenurectl show-config.\n",
    ],
    [!witness && cluster.pgbouncer, layout.pgbouncer, newPgBouncerConfig],
    [
      !witness && cluster.pgbouncer,
      layout.pgbouncerUsers,
      async () => `"${PGBOUNCER_ROLE}" "${(await readPasswords(layout)).pgbouncer}"\n`,
    ],
  ];
  return files.flatMap(([wanted, path, render]) => (wanted ? [[path, render]] : []));
}

/** A file that exists is left alone, because the operator may have edited it. */
export function writeFilesStep(host: Host, planned: Machine, adopted?: Adopted): Step {
  const files = filesOf(planned, adopted);
  return {
    title: `Write the configuration to ${host.layout.etc}`,
    details: files.map(([path]) => path),
    run: async () => {
      const machine = await readMachine(host.layout);
      if (!machine.witness && !(await exists(host.layout.serverCert)))
        await ensureServerCertificate(machine);
      for (const [path, render] of files)
        if (!(await exists(path))) await writeAtomically(path, await render(machine), 0o600);
      if (!machine.witness) await followServerTrust(host.layout);
      await removeIfThere(formerClusterFile(host.layout));
    },
  };
}

/** Enables and starts them. Does nothing if the operator supervises them. */
export async function startServices(host: Host, machine: Machine): Promise<void> {
  const { witness, cluster } = machine;
  if (host.container) await enableServices(machine);
  else if (host.systemd) await host.asRoot('startServices', { witness, cluster });
}

export function startStep(host: Host, machine: Machine): Step {
  const { layout, owner, systemd, container, terminal } = host;
  const services = servicesOf(machine);
  const units = services
    .map(({ unit }) => unit)
    .filter((unit) => machine.cluster.pgbouncer || unit !== 'tenure-pgbouncer');
  if (systemd || container)
    return {
      title: `Start ${units.join(', ')}`,
      details: systemd ? services.map(({ file }) => join(layout.units, file[0])) : [],
      run: () => startServices(host, machine),
    };
  const commands = services.map(({ command }) => shellLine(command));
  return {
    title: 'Start the services',
    details: commands,
    run: async () => {
      if (processesOf(layout, machine.witness ? 'etcd' : 'haproxy').length > 0) return;
      terminal.say(`
systemd is not in use. Run these commands as ${owner.name}, under a supervisor that restarts them:

${commands.map((command) => `  ${command}`).join('\n')}

Then repeat this tenurectl command to finish.`);
      return 'pause';
    },
  };
}
