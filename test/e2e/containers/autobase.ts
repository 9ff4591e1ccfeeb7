/**
 * The shape of a cluster that the Ansible project Autobase deploys with its load balancers turned on: one certificate
 * for etcd, the REST API, PostgreSQL and PgBouncer, and an HAProxy and a PgBouncer on each database machine.
 */
import { stringify } from 'yaml';
import { asRoot } from './cluster-checks.ts';
import type { Machine } from './machines.ts';

export const SCOPE = 'postgres-cluster';
export const FILE = '/etc/patroni/patroni.yml';
/** Leads to the primary without PgBouncer. */
export const DIRECT_PORT = 6000;
export const TLS = {
  ca: '/etc/tls/ca.crt',
  cert: '/etc/tls/server.crt',
  key: '/etc/tls/server.key',
  /** A copy of `cert`. */
  renewed: '/etc/tls/renewed.crt',
};
export const POOLER_ROLE = `CREATE ROLE pgbouncer LOGIN;
  CREATE FUNCTION password_of(text) RETURNS TABLE (usename name, passwd text) SECURITY DEFINER
    LANGUAGE sql AS 'SELECT usename, passwd FROM pg_shadow WHERE usename = $1'`;

const SHARED = '/mnt/backups/tls';
const MEMBERS = [1, 2, 3, 4];

export function write(machine: Machine, path: string, text: string): Promise<string> {
  return machine.run(`sudo install -D -o postgres /dev/stdin ${path} <<'END'\n${text}\nEND`);
}

export async function createCertificates(machine: Machine, subnet: string): Promise<void> {
  const names = ['IP:127.0.0.1', ...MEMBERS.map((number) => `IP:${subnet}1${number}`)];
  const create = 'openssl req -x509 -days 3650 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes';
  await machine.run(
    asRoot(`mkdir ${SHARED}; cd ${SHARED}
      ${create} -subj /CN=authority -addext keyUsage=critical,keyCertSign -keyout ../ca.key -out ca.crt
      ${create} -subj /CN=server -CA ca.crt -CAkey ../ca.key -addext basicConstraints=CA:FALSE \\
        -addext subjectAltName=${names} -keyout server.key -out server.crt
      cp server.crt renewed.crt`),
  );
}

const copyCertificates = (machine: Machine, owner: string, folder: string): Promise<string> =>
  machine.run(`sudo install -D -o ${owner} -m 600 -t ${folder} ${SHARED}/*`);

/** @returns etcd's variables for TLS with client certificates */
export async function secureEtcd(machine: Machine): Promise<string> {
  await copyCertificates(machine, 'etcd', '/etc/etcd/tls');
  const variables = (prefix: string): string => `${prefix}_CERT_FILE=/etc/etcd/tls/server.crt
${prefix}_KEY_FILE=/etc/etcd/tls/server.key
${prefix}_TRUSTED_CA_FILE=/etc/etcd/tls/ca.crt
${prefix}_CLIENT_CERT_AUTH=true`;
  return `${variables('ETCD')}\n${variables('ETCD_PEER')}`;
}

export function haproxyConfig({ address }: Machine, subnet: string): string {
  const hasClients = address.endsWith('.19');
  // Each check costs a TLS handshake, so only the balancer that the tests' clients use has Autobase's interval.
  const interval = hasClients ? '3s' : '60s';
  const listener = (port: number, check: string, target = 6432): string => `listen port_${port}
  bind ${address}:${port}
  balance roundrobin
  option httpchk OPTIONS ${check}
  http-check expect status 200
  default-server inter ${interval} fastinter 1s fall 3 rise 2 on-marked-down shutdown-sessions check-ssl verify none
${MEMBERS.map((n) => `  server db${n} ${subnet}1${n}:${target} check port 8008`).join('\n')}`;
  return `global
  maxconn 200
defaults
  mode tcp
  timeout connect 5s
  timeout client 60m
  timeout server 60m
  timeout check 15s
listen stats
  mode http
  bind ${address}:7000
  stats enable
${listener(5000, '/primary')}
${listener(5001, '/replica?lag=100MB')}
${listener(5002, '/sync')}
${listener(5003, '/async?lag=100MB')}
${hasClients ? listener(DIRECT_PORT, '/primary', 5432) : ''}`;
}

/** What every database machine has besides Patroni, also one that is added later. */
export async function equip(machine: Machine): Promise<void> {
  await copyCertificates(machine, 'postgres', '/etc/tls');
  await write(
    machine,
    '/etc/pgbouncer/pgbouncer.ini',
    `[databases]
* = host=/var/run/postgresql port=5432
[pgbouncer]
listen_addr = 0.0.0.0
listen_port = 6432
unix_socket_dir =
so_reuseport = 1
pool_mode = session
auth_type = scram-sha-256
auth_user = pgbouncer
auth_dbname = postgres
auth_query = SELECT * FROM password_of($1)
ignore_startup_parameters = extra_float_digits, statement_timeout
client_tls_sslmode = require
client_tls_cert_file = ${TLS.cert}
client_tls_key_file = ${TLS.key}`,
  );
  await machine.run(
    asRoot(`install -d -o postgres /var/log/patroni
      echo PATRONICTL_CONFIG_FILE=${FILE} >> /etc/environment
      echo export PATRONICTL_CONFIG_FILE=${FILE} > /etc/profile.d/patroni.sh
      systemctl enable --now pgbouncer`),
  );
}

interface Site {
  readonly version: string;
  /** Of etcd. */
  readonly hosts: readonly string[];
  readonly network: string;
  readonly password: string;
  readonly archives: boolean;
}

function patroniConfig({ name, address }: Machine, site: Site): object {
  const { version, hosts, password, archives } = site;
  const parameters = {
    ...(archives && { archive_mode: 'on' }),
    wal_level: 'logical',
    password_encryption: 'scram-sha-256',
    ssl: 'on',
    ssl_cert_file: TLS.cert,
    ssl_key_file: TLS.key,
    ssl_ca_file: TLS.ca,
    logging_collector: 'on',
    log_directory: '/var/log/postgresql',
    log_filename: 'postgresql-%a.log',
  };
  return {
    scope: SCOPE,
    name,
    namespace: '/service',
    log: {
      level: 'INFO',
      dir: '/var/log/patroni',
      file_num: 4,
      loggers: { 'patroni.postmaster': 'WARNING' },
    },
    restapi: {
      listen: '0.0.0.0:8008',
      connect_address: `${address}:8008`,
      ...{ certfile: TLS.cert, keyfile: TLS.key, cafile: TLS.ca },
      authentication: { username: 'ops', password },
    },
    etcd3: { hosts: hosts.join(), protocol: 'https', cacert: TLS.ca, cert: TLS.cert, key: TLS.key },
    bootstrap: {
      dcs: { failsafe_mode: true, postgresql: { use_pg_rewind: true, parameters } },
      initdb: [{ encoding: 'UTF8' }, 'data-checksums'],
    },
    postgresql: {
      listen: '0.0.0.0:5432',
      connect_address: `${address}:5432`,
      use_unix_socket: true,
      use_unix_socket_repl: true,
      data_dir: `/var/lib/postgresql/${version}/main`,
      config_dir: `/etc/postgresql/${version}/main`,
      bin_dir: `/usr/lib/postgresql/${version}/bin`,
      pgpass: '/var/lib/postgresql/.pgpass_patroni',
      authentication: {
        superuser: { username: 'postgres', password, sslmode: 'require' },
        replication: { username: 'replicator', password: 'rep-pass', sslmode: 'require' },
      },
      parameters: { unix_socket_directories: '/var/run/postgresql' },
      create_replica_methods: ['basebackup'],
      basebackup: { 'max-rate': '1000M', checkpoint: 'fast' },
    },
    watchdog: { mode: 'automatic', device: '/dev/watchdog', safety_margin: 5 },
    tags: { nosync: false, noloadbalance: false, nofailover: false, clonefrom: false },
  };
}

export async function installPatroni(machine: Machine, site: Site): Promise<void> {
  const { version, network } = site;
  await machine.run(
    asRoot(`pg_createcluster --start-conf manual ${version} main -- --no-sync
      rm -r /var/lib/postgresql/${version}/main`),
  );
  await write(
    machine,
    `/etc/postgresql/${version}/main/pg_hba.conf`,
    `local all postgres trust
local all pgbouncer trust
local all all scram-sha-256
host all all 127.0.0.1/32 scram-sha-256
hostssl all all 0.0.0.0/0 scram-sha-256
local replication replicator trust
hostssl replication replicator ${network} scram-sha-256`,
  );
  await write(machine, FILE, stringify(patroniConfig(machine, site), { version: '1.1' }));
  // A container must not open its host's watchdog, so a file stands for the device that the unit hands to postgres.
  await machine.run(`sudo tee /etc/systemd/system/patroni.service <<'END' && sudo systemctl daemon-reload
[Service]
User=postgres
Group=postgres
ExecStartPre=-+/usr/bin/install -o postgres /dev/null /run/watchdog
ExecStart=/usr/bin/patroni ${FILE}
ExecReload=/bin/kill -s HUP $MAINPID
KillMode=process
Restart=on-failure
[Install]
WantedBy=multi-user.target
END`);
}

/** Processes with the names and files of confd and vip-manager, which is all that an adoption looks at. They do nothing. */
export async function startStoreReaders(machine: Machine): Promise<void> {
  await write(machine, '/etc/patroni/vip-manager.yml', 'dcs-type: patroni\ntrigger-key: /leader');
  await write(
    machine,
    '/etc/confd/templates/haproxy.tmpl',
    'server {{$name}} {{$host}} check port {{port $member.api_url}}',
  );
  for (const [name, args] of [
    ['confd', ''],
    ['vip-manager', '--config=/etc/patroni/vip-manager.yml'],
  ]) {
    await write(machine, `/usr/local/bin/${name}`, '#!/bin/sh\nsleep infinity');
    await machine.run(`sudo systemd-run -u ${name} /usr/local/bin/${name} ${args}`);
  }
}
