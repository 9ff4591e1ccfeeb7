/** main.yml, the daemon's configuration. */

import { join } from 'node:path';
import type { Tree } from '../../base/objects.ts';
import { serviceCommand } from '../../base/system-commands.ts';
import { holdsSecret } from '../../config/shared-keys.ts';
import { initialAccess } from '../client-networks.ts';
import { namespaceOf } from '../cluster.ts';
import { hostPort, listenAddress, localAddress } from '../layout.ts';
import { PGBOUNCER_ROLE, poolerUrls } from '../pgbouncer/config.ts';
import { type ClusterSettings, commented, type Machine, type Passwords } from '../settings.ts';
import { diskBytes, diskSettings } from './disk-settings.ts';

const MB = 1024 * 1024;
const CONNECTIONS = { least: 100, most: 500, step: 50, bytesPerStep: 2048 * MB };
const NEW_PARAMETERS = {
  // Otherwise pg_cron logs in to localhost without a password, which no safe pg_hba rule admits.
  'cron.use_background_workers': 'on',
  // Parallel queries alone may take eight.
  max_worker_processes: 16,
  // Otherwise the first logical consumer would need a restart of every member.
  wal_level: 'logical',
};

export const FAST_FAILOVER = { takeover_after: '1s', standby_timeout: '2s', hang_timeout: '10s' };

/** How a new cluster routes the reads. */
export const READ_SETTINGS = {
  spread_reads: true,
  reads_on_primary: true,
};

const READ_ONLY_TAGS = { nofailover: true, nosync: true, noloadbalance: true };

/** The dynamic settings of a new cluster that decide on failovers. */
export const INITIAL_SETTINGS = {
  ttl: 30,
  loop_wait: 10,
  retry_timeout: 10,
  synchronous_mode: 'quorum',
  failsafe_mode: true,
  tenure: FAST_FAILOVER,
};

export const POSTGRESQL_COMMENT =
  'Change pg_hba and parameters with tenurectl edit-config. A key set here overrides that on this machine.';

/** What an adopted server keeps. */
export interface Adopted {
  readonly listen: string;
  readonly dataDir: string;
  readonly configDir: string | undefined;
  readonly sockets: string;
  /** Every standby gets them: from the dynamic configuration or, if they hold a secret, when it joins. */
  readonly parameters: Tree;
}

export function dataDirOf({
  layout,
  scope,
  data_dir,
}: Pick<Machine, 'layout' | 'scope' | 'data_dir'>): string {
  return data_dir ?? join(layout.databases, scope);
}

/** A quarter of the memory for shared buffers, as the PostgreSQL manual suggests, and as much for two sorts in each connection. */
export function memorySettings(
  bytes: number,
  connections: number = CONNECTIONS.least,
): Record<string, string> {
  const share = (part: number, least: number, most = Number.POSITIVE_INFINITY): string =>
    `${Math.min(most, Math.max(least, Math.floor(bytes / part / MB)))}MB`;
  return {
    shared_buffers: share(4, 16),
    effective_cache_size: share(4 / 3, 48),
    maintenance_work_mem: share(16, 16, 2048),
    work_mem: share(4 * 2 * connections, 4, 256),
  };
}

/** 25 for each gigabyte. The rounding makes up for the memory that the kernel keeps. */
export function maxConnections(bytes: number): number {
  const { least, most, step, bytesPerStep } = CONNECTIONS;
  return Math.min(most, Math.max(least, step * Math.round(bytes / bytesPerStep)));
}

export function hbaRules(
  { roles, adopted, former }: Pick<ClusterSettings, 'roles' | 'adopted' | 'former'>,
  passwords: Pick<Passwords, 'superuser'>,
): string[] {
  const own = [
    `local replication ${roles.replication} scram-sha-256`,
    `hostssl replication ${roles.replication} all scram-sha-256`,
  ];
  if (adopted === undefined)
    return ['local all all peer', ...own, 'hostssl all all all scram-sha-256'];
  // A password that the superuser already had may be weak or an MD5 hash, so the server's own rules decide on it.
  const remote = passwords.superuser === undefined ? [] : [roles.superuser];
  return [
    // A former daemon's superuser keeps the login that it has.
    ...(former ? [] : [`local all ${roles.superuser} peer`]),
    ...own,
    `hostssl postgres ${[roles.rewind, ...remote]} all scram-sha-256`,
    // For the synchronization of failover slots.
    `hostssl postgres ${roles.replication} all scram-sha-256`,
    `hostssl all ${PGBOUNCER_ROLE} all scram-sha-256`,
    ...adopted.hba,
  ];
}

type Place = 'file' | 'cluster';

/** Values with a secret stay in the first machine's file, and the others go into `/config`. */
function valuesFor(place: Place, values: object): object {
  return Object.fromEntries(
    Object.entries(values).filter(([key, value]) => holdsSecret(key, value) === (place === 'file')),
  );
}

function rulesOf({ cluster }: Machine, passwords: Passwords, place: Place): object {
  const ident = cluster.adopted?.ident ?? [];
  return valuesFor(place, {
    pg_hba: hbaRules(cluster, passwords),
    ...(ident.length > 0 && { pg_ident: ident }),
  });
}

function bootstrapSection(machine: Machine, passwords: Passwords, adopted?: Adopted): object {
  const parameters = valuesFor(
    'cluster',
    adopted?.parameters ?? {
      max_connections: maxConnections(machine.memory_bytes),
      ...NEW_PARAMETERS,
      ...diskSettings(diskBytes(dataDirOf(machine))),
    },
  );
  return {
    dcs: {
      ...INITIAL_SETTINGS,
      tenure: {
        ...INITIAL_SETTINGS.tenure,
        ...READ_SETTINGS,
        pgbouncer: machine.cluster.pgbouncer,
        pools: { mode: 'transaction' },
        ...initialAccess(machine),
      },
      postgresql: {
        use_pg_rewind: true,
        use_slots: true,
        ...rulesOf(machine, passwords, 'cluster'),
        parameters: {
          max_wal_senders: 20,
          max_replication_slots: 20,
          password_encryption: 'scram-sha-256',
          // The sessions that came through a dead machine's proxy would keep their locks for two hours.
          tcp_keepalives_idle: 30,
          tcp_keepalives_interval: 10,
          tcp_keepalives_count: 3,
          log_lock_waits: 'on',
          ...parameters,
          wal_log_hints: 'on',
        },
      },
    },
    initdb: [
      { encoding: 'UTF8' },
      // Every machine has this locale.
      { locale: 'C.UTF-8' },
      { 'auth-host': 'scram-sha-256' },
      'data-checksums',
    ],
  };
}

export function loginOf(
  { cluster, layout }: Machine,
  passwords: Passwords,
  role: keyof ClusterSettings['roles'],
): Tree {
  return {
    username: cluster.roles[role],
    password: passwords[role],
    ...(cluster.former?.own_certificate ?? { sslmode: 'verify-full', sslrootcert: layout.caCert }),
  };
}

function postgresqlSection(machine: Machine, passwords: Passwords, adopted?: Adopted): Tree {
  const { address, cluster, layout, ports } = machine;
  const login = (role: keyof typeof cluster.roles): Tree => loginOf(machine, passwords, role);
  const hosts = [...new Set([address, localAddress(address)])];
  const listen = machine.published ? listenAddress(machine) : (adopted?.listen ?? hosts.join(','));
  return {
    listen: `${listen.replace(/[^,]*:[^,]*/g, '[$&]')}:${ports.postgres}`,
    connect_address: hostPort(address, ports.postgres),
    data_dir: adopted?.dataDir ?? dataDirOf(machine),
    config_dir: adopted?.configDir,
    // The adopted server's own file names paths of its machine.
    custom_conf: cluster.adopted && !machine.first ? layout.baseConf : undefined,
    bin_dir: machine.bin_dir,
    pgpass: join(layout.lib, 'pgpass'),
    use_unix_socket: true,
    authentication: {
      superuser: login('superuser'),
      replication: login('replication'),
      rewind: login('rewind'),
    },
    ...(machine.first && rulesOf(machine, passwords, 'file')),
    parameters: {
      ...valuesFor('file', adopted?.parameters ?? {}),
      unix_socket_directories: adopted?.sockets ?? layout.sockets,
      ssl: 'on',
      ssl_cert_file: layout.serverCert,
      ssl_key_file: layout.serverCert,
    },
    ...(machine.delay && { recovery_conf: { recovery_min_apply_delay: machine.delay } }),
    basebackup: [{ checkpoint: 'fast' }],
  };
}

export function tenureConfig(machine: Machine, passwords: Passwords, adopted?: Adopted): string {
  return configText(machine, tenureTree(machine, passwords, adopted));
}

export function tenureTree(machine: Machine, passwords: Passwords, adopted?: Adopted) {
  const { address, cluster, layout, ports } = machine;
  const { backup_repository: repository } = cluster;
  const tags = {
    ...(machine.zone && { zone: machine.zone }),
    ...(machine.read_only && READ_ONLY_TAGS),
  };
  return {
    scope: machine.scope,
    namespace: namespaceOf(machine),
    name: machine.name,
    restapi: {
      listen: hostPort(listenAddress(machine), ports.rest),
      connect_address: hostPort(address, ports.rest),
      certfile: layout.cert,
      keyfile: layout.key,
      cafile: layout.caCert,
      authentication: { username: 'admin', password: passwords.api },
      protect_reads: true,
    },
    etcd3: machine.etcd3,
    bootstrap: machine.first ? bootstrapSection(machine, passwords, adopted) : undefined,
    postgresql: postgresqlSection(machine, passwords, adopted),
    tags: Object.keys(tags).length === 0 ? undefined : tags,
    tenure: {
      guard: 'required',
      secrets_dir: layout.secrets,
      default_parameters: cluster.adopted
        ? cluster.former?.parameters
        : memorySettings(machine.memory_bytes, cluster.sized_connections),
      backup: repository === undefined ? undefined : { repository, port: ports.backup },
      ...(cluster.pgbouncer && {
        poolers: poolerUrls(machine, [address]),
        pooler_password: passwords.pgbouncer,
      }),
    },
  };
}

export function configText({ cluster }: Machine, tree: Tree): string {
  return commented(tree, {
    '': `Tenure's daemon. After a change, run: ${serviceCommand('reload', 'tenure@main')}\nThe manual's configuration reference lists all keys.`,
    restapi: 'Health checks are open. Every other request needs this login or an API token.',
    etcd3: cluster.own_etcd ? 'tenure-machine keeps hosts current.' : 'The external etcd.',
    bootstrap:
      'Used once, to create the cluster. Change these settings with tenurectl edit-config.',
    postgresql: POSTGRESQL_COMMENT,
    ...(cluster.pgbouncer && { tenure: 'tenure-machine keeps poolers current.' }),
  });
}
