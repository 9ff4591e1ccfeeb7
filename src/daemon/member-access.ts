/** Derives the authentication and TLS settings for REST requests from the configuration. */
import {
  type Config,
  peerCredentials,
  restAccess,
  restHeaders,
  type TlsInForce,
} from '../config/index.ts';
import type { PeerAccess } from '../peers/peers.ts';
import { storedRestLogin } from '../protocol/identity.ts';

/** The settings for incoming and outgoing REST requests. A reload replaces the whole object. */
export interface Access {
  readonly rest: ReturnType<typeof restAccess> & { readonly clientCertificates: boolean };
  readonly headers: Readonly<Record<string, string>>;
  readonly peers: PeerAccess;
}

export function lacksPassword(config: Config): boolean {
  const { hasDefaultLogin, credentials } = restAccess(config);
  return hasDefaultLogin && credentials === null;
}

/** @param storedPassword the one in etcd, if that is known */
export function accessOf(config: Config, tls: TlsInForce, storedPassword?: string): Access {
  const stored = lacksPassword(config) && { credentials: storedRestLogin(storedPassword) };
  const clientCertificates = tls.rest !== null && tls.rest.verifyClient !== 'none';
  return {
    rest: { ...restAccess(config), ...stored, clientCertificates },
    headers: restHeaders(config, tls.rest !== null),
    peers: { credentials: peerCredentials(config), ...stored, tls: tls.peers },
  };
}

/** The login for reading from other members. The password is sent only where it is needed. */
export function readerCredentials({ rest, peers }: Access): PeerAccess['credentials'] {
  return rest.protectReads || rest.protectNames ? peers.credentials : null;
}

/** The certificate, key and CA files that members use to authenticate each other. */
export function memberFiles({ restapi, ctl }: Config): readonly string[] {
  const { certfile, keyfile, cafile } = restapi;
  const files = [certfile, keyfile, cafile, ctl.certfile, ctl.keyfile, ctl.cacert];
  return files.filter((file) => file !== undefined);
}
