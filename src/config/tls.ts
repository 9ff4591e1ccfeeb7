/** Reads the certificates for the REST API, peers and etcd, at startup and at each reload. */

import {
  CertificateError,
  checkContext,
  type OwnCertificate,
  readAuthority,
  readOwnCertificate,
  validity,
} from '../base/net/certificates.ts';
import type { PeerTls } from '../base/net/http.ts';
import { tlsName } from '../base/net/tls.ts';
import { type StoreOptions, storeAddress } from './component-options.ts';
import type { Config } from './config.ts';
import { ConfigError } from './errors.ts';

/** The TLS settings of the REST server. */
export interface RestTls extends OwnCertificate {
  /** The CAs for client certificates. Always set if clients are verified. */
  readonly ca?: Buffer;
  readonly ciphers?: string;
  readonly verifyClient: 'none' | 'optional' | 'required';
  readonly plainChecks?: boolean;
}

export interface TlsInForce {
  /** Null: the REST API serves plain HTTP. */
  readonly rest: RestTls | null;
  readonly peers: PeerTls;
  readonly store: StoreOptions;
  readonly warnings: readonly string[];
}

type AuthorityOfRest = { readonly restapi: Pick<Config['restapi'], 'cafile'> };

const CTL_OR_REST = { certificate: 'certfile', key: 'keyfile', password: 'keyfile_password' };

/** @throws ConfigError a file is unreadable or invalid */
export function readTls(config: Config, now = new Date()): TlsInForce {
  return namingTheKey(() => read(config, now));
}

/** The TLS settings of a client such as tenurectl. @throws ConfigError as {@link readTls} */
export function readClientTls(
  config: Pick<Config, 'ctl' | 'etcd3'> & AuthorityOfRest,
): Pick<TlsInForce, 'peers' | 'store'> {
  return namingTheKey(() => ({ peers: peerTls(config), store: storeTls(config) }));
}

function namingTheKey<T>(reading: () => T): T {
  try {
    return reading();
  } catch (error) {
    if (!(error instanceof CertificateError)) throw error;
    throw new ConfigError(error.key, [error.what], { cause: error });
  }
}

function read(config: Config, now: Date): TlsInForce {
  const inForce = { rest: restTls(config), peers: peerTls(config), store: storeTls(config) };
  return { ...inForce, warnings: expiring(config, inForce, now) };
}

/** One line for each of this member's certificates that has expired or soon will. Reads no file. */
export function expiring(
  { restapi, ctl, etcd3 }: Config,
  { rest, peers, store }: Omit<TlsInForce, 'warnings'>,
  now = new Date(),
): readonly string[] {
  return [
    ['restapi.certfile', restapi.certfile, rest?.cert],
    ['ctl.certfile', ctl.certfile, peers.cert],
    ['etcd3.cert', etcd3.cert, store.tls.cert],
  ].flatMap(([name, file, pem]) => {
    if (typeof file !== 'string' || !Buffer.isBuffer(pem)) return [];
    return validity(String(name), file, pem, now) ?? [];
  });
}

export function restTls({ restapi }: Config): RestTls | null {
  const { certfile, keyfile, keyfile_password: password, cafile, ciphers } = restapi;
  if (certfile === undefined) return null;
  const own = readOwnCertificate(
    { section: 'restapi', ...CTL_OR_REST },
    { certificate: certfile, key: keyfile, password },
  );
  const ca = cafile === undefined ? {} : { ca: readAuthority('restapi.cafile', cafile) };
  if (ciphers !== undefined) checkContext('restapi.ciphers', { ciphers });
  const tls = { ...own, ...ca, ...(ciphers === undefined ? {} : { ciphers }) };
  checkContext('restapi.certfile', tls);
  const plain = restapi.plain_health_checks && { plainChecks: true };
  return { ...tls, verifyClient: restapi.verify_client, ...plain };
}

export function peerTls({ restapi, ctl }: Pick<Config, 'ctl'> & AuthorityOfRest): PeerTls {
  const { certfile, keyfile, keyfile_password: password, insecure } = ctl;
  const own =
    certfile === undefined
      ? {}
      : readOwnCertificate(
          { section: 'ctl', ...CTL_OR_REST },
          { certificate: certfile, key: keyfile, password },
        );
  const [key, file] =
    ctl.cacert !== undefined || restapi.cafile === undefined
      ? ['ctl.cacert', ctl.cacert]
      : ['restapi.cafile', restapi.cafile];
  const ca = file === undefined ? {} : { ca: readAuthority(key, file) };
  if (certfile !== undefined) checkContext('ctl.certfile', { ...own, ...ca });
  const names = { authority: tlsName(key, file), own: tlsName('ctl.certfile', certfile) };
  return { ...own, ...ca, insecure, names };
}

function storeTls({ etcd3 }: Pick<Config, 'etcd3'>): StoreOptions {
  const { cacert, cert, key } = etcd3;
  const ca = cacert === undefined ? {} : { ca: readAuthority('etcd3.cacert', cacert) };
  const own =
    cert === undefined
      ? {}
      : readOwnCertificate(
          { section: 'etcd3', certificate: 'cert', key: 'key' },
          { certificate: cert, key },
        );
  if (cert !== undefined) checkContext('etcd3.cert', { ...own, ...ca });
  const names = { authority: tlsName('etcd3.cacert', cacert), own: tlsName('etcd3.cert', cert) };
  return { ...storeAddress({ etcd3 }), tls: { ...ca, ...own, names } };
}
