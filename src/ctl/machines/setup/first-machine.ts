/** Makes the first machine's settings from the options of `init`, and checks the host for them. Changes nothing. */

import { exists } from '../../../base/files.ts';
import { maxConnections } from '../../../machines/daemon/config.ts';
import { hostPort, portsOf } from '../../../machines/layout.ts';
import { type ClusterSettings, type Machine, machineOf, NAME } from '../../../machines/settings.ts';
import type { Inventory } from '../../../postgres/probe/inventory.ts';
import { refuseProblems, type Step } from '../../../procedures/step-list.ts';
import type { InitOptions } from '../arguments.ts';
import { durationFrom, identityFrom, nameFrom, onlyAddress, wholeFrom } from '../option-values.ts';
import { accessFrom } from './access-options.ts';
import type { AdoptedServer } from './adopt.ts';
import { type BackupSetup, readBackupSetup } from './backups/setup.ts';
import {
  debianProblems,
  fileProblems,
  occupyPorts,
  programProblems,
  warnAboutEtcd,
} from './checks.ts';
import { containerIdentity, containerProblems, requireAddress } from './container/checks.ts';
import { dataDirFrom, defaultDataDir } from './data-directory.ts';
import { debianClusters } from './debian.ts';
import { type ExternalEtcd, externalEtcdFrom, inspectExternalEtcd } from './external-etcd.ts';
import { secretsStep } from './first-secrets.ts';
import { planCertificate } from './former-certificate.ts';
import { formerClusterProblems } from './former-cluster.ts';
import { type Host, stopDebianSteps } from './install.ts';
import { findPostgres, wantedVersion } from './postgres-version.ts';

const MAX_PORT_OFFSET = 57_000;
const MIN_CERTIFICATE_SECONDS = 20;

/** The machine as it will be, and the steps that bring about its machine.yml. A repeated run has none. */
export interface Beginning {
  readonly machine: Machine;
  readonly steps: readonly Step[];
}

/** What the options say, whatever the origin of the data is. */
interface Request {
  readonly host: Host;
  readonly options: InitOptions;
  readonly scope: string;
  readonly identity: ReturnType<typeof identityFrom>;
  readonly backups: BackupSetup;
  readonly external: ExternalEtcd | null;
}

export function clusterFrom(host: Host, options: InitOptions, server?: Inventory): ClusterSettings {
  const { certificateLifetime: lifetime } = options;
  // An adopted server may have roles of the usual names, whose passwords must not change.
  const prefix = server ? 'tenure_' : '';
  return {
    port_offset: wholeFrom('--port-offset', options.portOffset, 0, MAX_PORT_OFFSET),
    postgres_port: server?.port,
    certificate_seconds:
      durationFrom('--certificate-lifetime', lifetime, MIN_CERTIFICATE_SECONDS) / 1000,
    own_etcd: options.etcd === undefined,
    pgbouncer: options.pgbouncer === true,
    stop_postgresql: host.container ? undefined : (options.stopPostgresql ?? options.adopt),
    roles: {
      superuser: host.owner.name,
      replication: `${prefix}replicator`,
      rewind: `${prefix}rewinder`,
    },
    adopted: server && { hba: [...server.hba], ident: [...server.ident] },
  };
}

/**
 * For data that initdb or a restore will create.
 * @param keepsPassword whether the superuser gets a password that the operator has chosen
 */
export async function beginWithoutData(
  host: Host,
  options: InitOptions,
  keepsPassword: () => Promise<boolean> = async () => false,
): Promise<Beginning> {
  const request = await requestFrom(host, options);
  const { scope, backups, external } = request;
  const hasPassword = await keepsPassword();
  const cluster = backups.withSource({
    ...clusterFrom(host, options),
    sized_connections: maxConnections(request.identity.memory_bytes),
  });
  const postgres = await findPostgres(wantedVersion(options.postgresVersion, backups.version));
  if (postgres.notice) host.terminal.say(postgres.notice);
  const machine = machineFrom(
    request,
    cluster,
    postgres.binDir,
    defaultDataDir(host.layout, scope),
  );
  const debian = await debianClusters(host.layout, machine.ports.postgres);
  await checkHost(request, machine, {
    problems: [...postgres.problems, ...(await backups.problems(machine, undefined))],
    inTheWay: options.stopPostgresql ? [] : debianProblems(debian, machine),
    serverRuns: debian.some(({ online }) => online),
  });
  const steps = [
    ...(await backups.approve(machine)),
    ...stopDebianSteps(host, debian),
    secretsStep(host, machine, external, hasPassword, backups),
  ];
  return { machine, steps };
}

interface Source {
  readonly runs: boolean;
  /** The default of `--client-networks`. Without it, the server's own rules decide. */
  usualClients?(address: string): readonly string[];
  inspect(machine: Pick<Machine, 'scope' | 'address'>): Promise<AdoptedServer>;
}

/** For the data of a single server. A repeated run inspects them only until main.yml has their settings. */
export async function beginWithData(
  host: Host,
  options: InitOptions,
  existing: Machine | null,
  source: Source,
): Promise<Beginning & { readonly found: AdoptedServer | undefined }> {
  if (existing) {
    const found = (await exists(host.layout.tenure)) ? undefined : await source.inspect(existing);
    const certificate =
      found && (await planCertificate(host, found.server, options.replaceCertificate));
    refuseProblems(host.terminal, [...(found?.problems ?? []), ...(certificate?.problems ?? [])]);
    return { machine: existing, steps: certificate?.steps ?? [], found };
  }
  const request = await requestFrom(host, options);
  const { scope, identity, backups, external } = request;
  const found = await source.inspect({ scope, ...identity });
  const { server, hasPassword } = found;
  const clientNetworks = options.clientNetworks ?? source.usualClients?.(identity.address).join();
  const machine = machineFrom(
    { ...request, options: { ...options, ...(clientNetworks && { clientNetworks }) } },
    clusterFrom(host, options, server),
    server.binDir ?? undefined,
  );
  const certificate = await planCertificate(host, server, options.replaceCertificate);
  await checkHost(request, machine, {
    problems: [
      ...found.problems,
      ...certificate.problems,
      ...(await backups.problems(machine, server.dataDir)),
    ],
    inTheWay: [],
    serverRuns: source.runs,
  });
  return {
    machine,
    steps: [secretsStep(host, machine, external, hasPassword, backups), ...certificate.steps],
    found,
  };
}

async function requestFrom(host: Host, options: InitOptions): Promise<Request> {
  const backups = await readBackupSetup(host, options);
  const scope =
    options.restoreFrom && NAME.test(backups.scope)
      ? backups.scope
      : nameFrom('--scope', backups.scope);
  const identity = host.container
    ? await containerIdentity(options, requireAddress)
    : identityFrom(options, onlyAddress);
  return { host, options, scope, identity, backups, external: await externalEtcdFrom(options) };
}

function machineFrom(
  { host: { layout }, options, scope, identity, external }: Request,
  cluster: ClusterSettings,
  binDir: string | undefined,
  usualDataDir?: string,
): Machine {
  const ownHost = hostPort(identity.address, portsOf(cluster).etcdClient);
  return machineOf(layout, {
    scope,
    ...identity,
    first: true,
    witness: false,
    data_dir: dataDirFrom(options.dataDir, layout, scope) ?? usualDataDir,
    bin_dir: binDir,
    access: accessFrom(options),
    peers: [],
    etcd3: external?.etcd3 ?? { hosts: [ownHost], protocol: 'https' },
    cluster,
  });
}

/** What the origin has found out about the data. */
interface Findings {
  readonly problems: readonly string[];
  /** Other servers that would have to stop. */
  readonly inTheWay: readonly string[];
  /** A known server holds PostgreSQL's port. */
  readonly serverRuns: boolean;
}

/** @throws Error after naming all problems, those of the origin included */
async function checkHost(
  { host, options, scope, backups, external }: Request,
  machine: Machine,
  { problems, inTheWay, serverRuns }: Findings,
): Promise<void> {
  const ports = await occupyPorts(machine, !serverRuns);
  for (const server of ports.servers) server.close();
  refuseProblems(host.terminal, [
    ...problems,
    ...(await programProblems(machine, null)),
    ...inTheWay,
    ...ports.problems,
    ...(host.container ? await containerProblems(machine, options) : []),
    ...(await formerClusterProblems(machine, options)),
    ...(await fileProblems(machine, host, false, backups.owns(machine))),
    ...(external ? (await inspectExternalEtcd(external, scope)).problems : []),
  ]);
  await warnAboutEtcd(machine, host);
}
