/** `tenurectl init`: makes this machine the first of a new cluster. */

import { exists } from '../../../base/files.ts';
import { withCluster } from '../../../machines/cluster.ts';
import { hostPort, portsOf } from '../../../machines/layout.ts';
import { PGBOUNCER_ROLE } from '../../../machines/pgbouncer/config.ts';
import { ensureRole, isStandby, localSql } from '../../../machines/postgres/sql.ts';
import { MAX_MACHINES } from '../../../machines/registry.ts';
import {
  type ClusterSettings,
  findMachine,
  type Machine,
  machineOf,
  NAME,
  readPasswords,
} from '../../../machines/settings.ts';
import { recordSetup } from '../../../machines/system/runit.ts';
import { refuseProblems, runSteps, type Step } from '../../../procedures/step-list.ts';
import type { Terminal } from '../../../procedures/terminal.ts';
import { beginAdoption } from '../adopt/init.ts';
import { prepareMember } from '../adopt/prepare.ts';
import { findFormer } from '../adopt/survey.ts';
import type { InitOptions } from '../arguments.ts';
import { createToken } from '../join-tokens.ts';
import { durationFrom, identityFrom, nameFrom, onlyAddress, wholeFrom } from '../option-values.ts';
import * as ready from '../readiness.ts';
import { filesOfSecretsFile } from '../secret/input.ts';
import { accessFrom } from './access-options.ts';
import { type Adoption, inspectServer, prepareStep, restartStep } from './adopt.ts';
import { registersRestore, reportRestore, withInitialSettings } from './backups/first-start.ts';
import { refuseOtherBackups, withBackupOptions } from './backups/options.ts';
import { readBackupSetup } from './backups/setup.ts';
import {
  debianProblems,
  fileProblems,
  occupyPorts,
  programProblems,
  warnAboutEtcd,
} from './checks.ts';
import { adoptsVolume, moveStep, recordStep } from './container/adopt-volume.ts';
import { containerIdentity, containerProblems, requireAddress } from './container/checks.ts';
import { checkInitdb, forgetInitdb, runsInitdb, withInitdb } from './container/initdb.ts';
import { inspectVolume } from './container/inspect-volume.ts';
import { dataDirFrom, defaultDataDir, isChosen } from './data-directory.ts';
import { debianClusters } from './debian.ts';
import { externalEtcdFrom, inspectExternalEtcd } from './external-etcd.ts';
import { secretsStep } from './first-secrets.ts';
import {
  type Host,
  hostFrom,
  refuseOtherOptions,
  startStep,
  stopDebianSteps,
  writeFilesStep,
} from './install.ts';
import { findPostgres, majorVersionIn, wantedVersion } from './postgres-version.ts';

const MAX_PORT_OFFSET = 57_000;
const MIN_CERTIFICATE_SECONDS = 20;

/** The machine as it will be, and the steps that bring about its machine.yml. */
interface Beginning {
  readonly machine: Machine;
  readonly steps: readonly Step[];
  readonly adoption: Adoption | undefined;
}

export async function init(given: InitOptions, terminal: Terminal): Promise<void> {
  const options = withBackupOptions(given);
  const token = {
    uses: wholeFrom('--token-uses', options.tokenUses, 1, MAX_MACHINES),
    ttlMs: durationFrom('--token-ttl', options.tokenTtl, 1),
  };
  if (options.dsn !== undefined && !options.adopt) throw new Error('--dsn needs --adopt');
  const files = [options.etcdCacert, options.etcdCert, options.etcdKey, options.etcdPasswordFile];
  files.push(...(await filesOfSecretsFile(options.secretsFile)));
  const host = await hostFrom(options, terminal, files);
  const existing = await findMachine(host.layout);
  const former =
    options.adopt && !existing && !options.dsn ? findFormer(host, options.scope) : null;
  const adopting = former
    ? await beginAdoption(host, former, clusterFrom(host, options), options)
    : existing?.cluster.former && (await resume(host, existing, options));
  if (adopting) {
    const uses = await prepareMember(host, adopting.machine, adopting, options);
    if (uses > 0)
      await withCluster(host.layout, (one) => createToken(terminal, one, { ...token, uses }));
    return;
  }
  if (!existing && (options.scope ?? options.restoreFrom) === undefined)
    throw new Error(
      '--scope is required, because systemd runs neither Patroni nor Tenure as postgres here',
    );
  const isStopped = await adoptsVolume(host, options.dsn);
  if (options.reindex && !existing && !(options.adopt && isStopped))
    throw new Error('--reindex needs --adopt, and the volume of a stopped container');
  const { machine, steps, adoption } = existing
    ? await resume(host, existing, options)
    : await begin(host, options);
  const adopts = machine.cluster.adopted !== undefined;
  const writeFiles = withInitialSettings(
    writeFilesStep(host, machine, adoption?.adopted),
    host.layout,
  );
  const all = [
    ...steps,
    ...(adoption && isStopped ? [recordStep(host, adoption)] : []),
    !adopts && runsInitdb(host, options) ? withInitdb(writeFiles, machine) : writeFiles,
    ...(adopts ? [isStopped ? moveStep(host, machine) : prepareStep(host, machine)] : []),
    startStep(host, machine),
    ready.waitStep(host, 'Wait for etcd and PostgreSQL', registersRestore, ready.postgresRuns),
    ...(adopts ? [restartStep(machine)] : []),
    ...(machine.cluster.pgbouncer && !options.restoreFrom ? [poolerStep(machine)] : []),
    ready.waitStep(
      host,
      `Connect through port ${machine.ports.primary}`,
      ready.machinesAgree,
      ready.proxyReachesPrimary,
      ready.poolerReachesPrimary,
    ),
  ];
  if (!(await runSteps(terminal, all, options.dryRun))) return;
  await withCluster(host.layout, async (cluster) => {
    await ready.report(terminal, cluster);
    await reportRestore(terminal, machine);
    terminal.say('');
    await createToken(terminal, cluster, token);
  });
  if (!host.container) return;
  await recordSetup(machine);
  await forgetInitdb();
}

async function inspect(
  host: Host,
  machine: Pick<Machine, 'scope' | 'address'>,
  options: InitOptions,
): Promise<Adoption> {
  return (await adoptsVolume(host, options.dsn))
    ? await inspectVolume(host, machine, options)
    : await inspectServer(host, machine.address, options.dsn);
}

async function resume(host: Host, machine: Machine, options: InitOptions): Promise<Beginning> {
  const { cluster } = machine;
  const wanted = clusterFrom(host, options, undefined);
  const access = accessFrom(options);
  const version = wantedVersion(options.postgresVersion, null) ?? undefined;
  await refuseOtherBackups(machine, options);
  refuseOtherOptions(machine, 'init', {
    '--scope': [options.scope, machine.scope],
    '--name': [options.name, machine.name],
    '--address': [options.address, machine.address],
    '--data-dir': [options.dataDir && isChosen(options.dataDir, machine), true],
    '--zone': [options.zone, machine.zone],
    '--postgres-version': [
      version,
      version && machine.bin_dir && (await majorVersionIn(machine.bin_dir)),
    ],
    '--pgbouncer': [options.pgbouncer, cluster.pgbouncer],
    '--client-networks': [access.client_networks?.join(), machine.access?.client_networks?.join()],
    '--dns-name': [access.dns_names?.join(), machine.access?.dns_names?.join()],
    '--etcd': [wanted.own_etcd, cluster.own_etcd],
    '--port-offset': [wanted.port_offset, cluster.port_offset],
    '--certificate-lifetime': [wanted.certificate_seconds, cluster.certificate_seconds],
    '--adopt': [options.adopt, cluster.adopted !== undefined],
  });
  const unread =
    cluster.adopted !== undefined && !cluster.former && !(await exists(host.layout.tenure));
  const adoption = unread ? await inspect(host, machine, options) : undefined;
  refuseProblems(host.terminal, adoption?.problems ?? []);
  return { machine, steps: [], adoption };
}

function clusterFrom(host: Host, options: InitOptions, adoption?: Adoption): ClusterSettings {
  const { certificateLifetime: lifetime } = options;
  const server = adoption?.server;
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

async function begin(host: Host, options: InitOptions): Promise<Beginning> {
  const backups = await readBackupSetup(host, options);
  const scope =
    options.restoreFrom && NAME.test(backups.scope)
      ? backups.scope
      : nameFrom('--scope', backups.scope);
  const identity = host.container
    ? await containerIdentity(options, requireAddress)
    : identityFrom(options, onlyAddress);
  const external = await externalEtcdFrom(options);
  const adoption = options.adopt ? await inspect(host, { scope, ...identity }, options) : undefined;
  const keepsPassword = runsInitdb(host, options)
    ? (await checkInitdb()) === host.owner.name
    : adoption?.hasPassword === true;
  const cluster = backups.withSource(clusterFrom(host, options, adoption));
  const postgres = adoption
    ? null
    : await findPostgres(wantedVersion(options.postgresVersion, backups.version));
  if (postgres?.notice) host.terminal.say(postgres.notice);
  const ownHost = hostPort(identity.address, portsOf(cluster).etcdClient);
  const machine = machineOf(host.layout, {
    scope,
    ...identity,
    first: true,
    witness: false,
    data_dir:
      dataDirFrom(options.dataDir, host.layout, scope) ??
      (adoption ? undefined : defaultDataDir(host.layout, scope)),
    bin_dir: postgres?.binDir ?? adoption?.server.binDir ?? undefined,
    access: accessFrom(options),
    peers: [],
    etcd3: external?.etcd3 ?? { hosts: [ownHost], protocol: 'https' },
    cluster,
  });
  const debian = adoption ? [] : await debianClusters(host.layout, machine.ports.postgres);
  const serverRuns = adoption
    ? !(await adoptsVolume(host, options.dsn))
    : debian.some(({ online }) => online);
  const ports = await occupyPorts(machine, !serverRuns);
  for (const server of ports.servers) server.close();
  refuseProblems(host.terminal, [
    ...(postgres?.problems ?? []),
    ...(adoption?.problems ?? []),
    ...(await backups.problems(machine, adoption?.server.dataDir)),
    ...(await programProblems(machine, null)),
    ...(options.stopPostgresql ? [] : debianProblems(debian, machine)),
    ...ports.problems,
    ...(host.container ? await containerProblems(machine, options.backupRepository) : []),
    ...(await fileProblems(machine, host, false, backups.owns(machine))),
    ...(external ? (await inspectExternalEtcd(external, scope)).problems : []),
  ]);
  await warnAboutEtcd(machine, host);
  const steps = [
    ...(await backups.approve(machine)),
    ...stopDebianSteps(host, debian),
    secretsStep(host, machine, external, keepsPassword, backups),
  ];
  return { machine, steps, adoption };
}

function poolerStep(machine: Machine): Step {
  return {
    title: `Create the role ${PGBOUNCER_ROLE}, which looks up passwords for PgBouncer`,
    run: async () => {
      const sql = await localSql(machine);
      if (await isStandby(sql)) return;
      const { pgbouncer: password } = await readPasswords(machine.layout);
      const ensure = (): Promise<void> => ensureRole(sql, PGBOUNCER_ROLE, password);
      // tenure-machine may create the role at the same moment.
      await ensure().catch(ensure);
    },
  };
}
