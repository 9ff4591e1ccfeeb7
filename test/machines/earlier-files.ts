/** main.yml as release d07aee3a wrote it for 256 MB of memory, with places for an operator's edits. */
import { join } from 'node:path';
import { commented, type Machine, type Passwords } from '../../src/machines/settings.ts';

export interface Edits {
  /** Lines of YAML, each put at the start of its section. */
  readonly hba?: readonly string[];
  readonly parameters?: readonly string[];
  readonly tenure?: readonly string[];
}

const BOOTSTRAP = {
  dcs: {
    ttl: 30,
    loop_wait: 10,
    retry_timeout: 10,
    synchronous_mode: 'quorum',
    tenure: { takeover_after: '1s', standby_timeout: '2s', hang_timeout: '10s' },
    postgresql: {
      use_pg_rewind: true,
      use_slots: true,
      parameters: {
        max_wal_senders: 20,
        max_replication_slots: 20,
        password_encryption: 'scram-sha-256',
        max_connections: 100,
        wal_log_hints: 'on',
      },
    },
  },
  initdb: [
    { encoding: 'UTF8' },
    { locale: 'C.UTF-8' },
    { 'auth-host': 'scram-sha-256' },
    'data-checksums',
  ],
};

export function earlierMainFile(machine: Machine, passwords: Passwords, edits: Edits): string {
  const { address, cluster, layout, ports, scope, name, etcd3 } = machine;
  const login = (role: keyof typeof cluster.roles) => ({
    username: cluster.roles[role],
    password: passwords[role],
    sslmode: 'verify-full',
    sslrootcert: layout.caCert,
  });
  const at = (port: number) => ({
    listen: `${address}:${port}`,
    connect_address: `${address}:${port}`,
  });
  const tree = {
    scope,
    namespace: '/service',
    name,
    restapi: {
      ...at(ports.rest),
      certfile: layout.cert,
      keyfile: layout.key,
      cafile: layout.caCert,
      authentication: { username: 'admin', password: passwords.api },
      protect_reads: true,
    },
    etcd3,
    bootstrap: machine.first ? BOOTSTRAP : undefined,
    postgresql: {
      ...at(ports.postgres),
      data_dir: join(layout.databases, scope),
      bin_dir: machine.bin_dir,
      pgpass: join(layout.lib, 'pgpass'),
      use_unix_socket: true,
      authentication: {
        superuser: login('superuser'),
        replication: login('replication'),
        rewind: login('rewind'),
      },
      pg_hba: [
        'local all all peer',
        'local replication replicator scram-sha-256',
        'hostssl replication replicator all scram-sha-256',
        'hostssl all all all scram-sha-256',
      ],
      parameters: {
        unix_socket_directories: layout.sockets,
        ssl: 'on',
        ssl_cert_file: layout.cert,
        ssl_key_file: layout.key,
        shared_buffers: '64MB',
        effective_cache_size: '192MB',
        maintenance_work_mem: '16MB',
        work_mem: '4MB',
      },
      basebackup: [{ checkpoint: 'fast' }],
    },
    tenure: { guard: 'required' },
  };
  const put =
    (indent: string, lines: readonly string[] = []) =>
    (heading: string) =>
      heading + lines.map((line) => `${indent}${line}\n`).join('');
  return commented(tree, {
    '': "Tenure's daemon. After a change, run: systemctl reload tenure@main",
    postgresql: 'pg_hba replaces pg_hba.conf, and parameters apply to this machine only.',
  })
    .replace(/^ {2}pg_hba:\n/m, put('    ', edits.hba))
    .replace(/^ {2}parameters:\n/m, put('    ', edits.parameters))
    .replace(/^tenure:\n/m, put('  ', edits.tenure));
}
