/** Where a machine keeps its files, and which ports it uses. */

import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { invalid } from '../base/errors.ts';
import { hostPort } from '../core/model/address.ts';

export type Layout = ReturnType<typeof layoutOf>;

/** @param root `/`, or the directory of `--root` */
export function layoutOf(root: string) {
  const etc = join(root, 'etc/tenure');
  const tls = join(etc, 'tls');
  const lib = join(root, 'var/lib/tenure');
  return {
    root,
    etc,
    tls,
    lib,
    machine: join(etc, 'machine.yml'),
    tenure: join(etc, 'main.yml'),
    passwords: join(etc, 'passwords.yml'),
    secrets: join(etc, 'secrets'),
    /** Beside that directory, which an operator may have closed to postgres. */
    secretsRecord: join(etc, 'secrets.json'),
    etcd: join(etc, 'etcd.yml'),
    haproxy: join(etc, 'haproxy.cfg'),
    pgbouncer: join(etc, 'pgbouncer.ini'),
    pgbouncerUsers: join(etc, 'pgbouncer-users.txt'),
    /** pgbouncer.ini includes both, once `tenure.pools` is set. */
    pgbouncerPools: join(etc, 'pgbouncer-pools.ini'),
    pgbouncerDefaults: join(etc, 'pgbouncer-defaults.ini'),
    /** Keeps tenure-pgbouncer from starting PgBouncer. */
    pgbouncerOff: join(etc, 'pgbouncer.off'),
    /** Exists while the machine's route to the primary fails, and keeps tenure-pgbouncer waiting. */
    portsClosed: join(etc, 'ports-closed'),
    left: join(etc, 'left.json'),
    baseConf: join(etc, 'postgresql.base.conf'),
    /** Exists on a machine that was removed from its cluster, and keeps the services from starting. */
    removed: join(etc, 'removed'),
    /** Exists while tenure-machine waits for the machine's address, and keeps tenure-pgbouncer waiting too. */
    noAddress: join(etc, 'no-address'),
    /** Asks the next start of tenure-etcd to found a cluster. It is deleted before that cluster serves. */
    foundEtcd: join(etc, 'found-etcd'),
    /** Exists once a disk has been mounted at `etcdData`. */
    etcdDisk: join(etc, 'etcd-disk'),
    caCert: join(tls, 'ca.crt'),
    /** ca.crt and the CAs of the other site. */
    sitesCert: join(tls, 'sites.crt'),
    caKey: join(tls, 'ca.key'),
    cert: join(tls, 'machine.crt'),
    key: join(tls, 'machine.key'),
    request: join(tls, 'machine.csr'),
    /** The certificate and key of PostgreSQL and PgBouncer. */
    serverCert: join(tls, 'server.pem'),
    /** Exists while they have a company's certificate: its root, and the CAs of `clientsCa`. */
    serverCa: join(tls, 'server-ca.crt'),
    haproxyScript: join(etc, 'haproxy.lua'),
    haproxyClients: join(etc, 'haproxy-clients.acl'),
    pgbouncerHba: join(etc, 'pgbouncer-hba.conf'),
    /** The CA and the key that `rotate --finish` changes to. */
    nextTls: join(tls, 'next'),
    rotation: join(etc, 'rotation.json'),
    site: join(etc, 'site.json'),
    /** The migrations that have changed this machine's files. */
    migrations: join(lib, 'migrations.json'),
    /** The keys and passwords that every user could read, until their modes were corrected. */
    exposedSecrets: join(lib, 'exposed-secrets.json'),
    etcdData: join(lib, 'etcd'),
    etcdCheck: join(lib, 'etcd-check'),
    etcdCheckConfig: join(lib, 'etcd-check/etcd.json'),
    /** Written by bin/tenure-etcd. */
    etcdPanic: join(lib, 'etcd-panic'),
    /** Names the data directory of a member that etcd last listed as never started. */
    etcdUnstarted: join(lib, 'etcd-unstarted'),
    etcdPosition: join(lib, 'etcd-position.json'),
    haproxySocket: join(lib, 'haproxy.sock'),
    databases: join(root, 'var/lib/postgresql'),
    sockets: join(root, 'var/run/postgresql'),
    units: join(root, 'etc/systemd/system'),
  };
}

/** The file that applications need in order to verify a certificate that Tenure has issued. */
export const clientsCa = ({ site, sitesCert, caCert }: Layout): string =>
  existsSync(site) ? sitesCert : caCert;

/** Null: the machine trusts no company's CA. */
export const companyCa = ({ serverCa }: Layout): string | null =>
  existsSync(serverCa) ? serverCa : null;

/** The folder for a new machine's data. Red Hat's packages have their own, but a machine that has Debian's keeps to it. */
export function newDataFolder({ root, databases }: Layout): string {
  const redHat = join(root, 'var/lib/pgsql');
  return existsSync(redHat) && !existsSync(databases) ? redHat : databases;
}

/**
 * Says why this host seems to belong to a cluster already, and makes `init` refuse. It is among the data, because postgres
 * can write nowhere else before the setup. deploy/containers/machine.sh writes it too.
 */
export const formerClusterFile = (layout: Layout): string =>
  join(newDataFolder(layout), 'former-cluster');

/** Exists on a member that was adopted from another daemon, also after `--finish`. */
export const adoptionFolder = ({ etc }: Layout): string => join(etc, 'adoption');

/** The file for `tenurectl` on a machine that `init` or `join` set up. A witness has no main.yml. */
export function machineConfigFile({ machine, tenure }: Layout): string | undefined {
  if (!existsSync(machine)) return undefined;
  return existsSync(tenure) ? tenure : machine;
}

/** Null: `path` is not the main.yml of a machine that `init` or `join` set up. */
export function layoutWithDaemonFile(path: string): Layout | null {
  const layout = layoutOf(resolve(path, '../../..'));
  return layout.tenure === resolve(path) && existsSync(layout.machine) ? layout : null;
}

export const DEFAULT_PORTS = {
  primary: 5000,
  replicas: 5001,
  postgres: 5432,
  pgbouncer: 6432,
  stats: 7000,
  agent: 7001,
  rest: 8008,
  machine: 8009,
  backup: 8432,
  etcdClient: 2379,
  etcdPeer: 2380,
} as const;

export type Ports = Readonly<Record<keyof typeof DEFAULT_PORTS, number>>;

export function portsOf(cluster: {
  readonly port_offset: number;
  readonly postgres_port?: number | undefined;
  readonly ports?: Partial<Ports> | undefined;
}): Ports {
  const moved = Object.entries(DEFAULT_PORTS).map(([use, port]) => [
    use,
    port + cluster.port_offset,
  ]);
  const ports = Object.fromEntries(moved) as Ports;
  return { ...ports, ...cluster.ports, postgres: cluster.postgres_port ?? ports.postgres };
}

export { hostPort };

export function httpsUrl(host: string, port: number): string {
  return `https://${hostPort(host, port)}`;
}

/** Empty if `url` is none. */
export function hostOf(url: string): string {
  return URL.parse(url)?.hostname.replace(/^\[|\]$/g, '') ?? '';
}

/** The address for local ports. Machines on loopback addresses share a host, so each keeps to its own. */
export function localAddress(address: string): string {
  return address.startsWith('127.') ? address : '127.0.0.1';
}

/** The address on which HAProxy listens for clients: every address, unless the machine shares a host with others. */
export function clientAddress(address: string): string {
  if (localAddress(address) === address) return address;
  return address.includes(':') ? '::' : '0.0.0.0';
}

/** The address on which the services listen for the other machines. */
export function listenAddress(machine: {
  readonly address: string;
  readonly published?: boolean | undefined;
}): string {
  return machine.published ? '0.0.0.0' : machine.address;
}

export function layoutFrom({ root = '/' }: { readonly root?: string }): Layout {
  // The path goes into the files of five programs, each with its own quoting.
  if (root !== '' && /^[\w./@+-]+$/.test(resolve(root))) return layoutOf(resolve(root));
  throw invalid('--root', root, 'a path of letters, digits and . / @ + - _');
}
