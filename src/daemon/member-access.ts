/** What requests between members need, as the configuration and the certificates in force have it. */
import {
  type Config,
  peerCredentials,
  restAccess,
  restHeaders,
  type TlsInForce,
} from '../config/index.ts';
import type { PeerAccess } from '../peers/peers.ts';

/** What requests to this member and from it to others need; another one after a reload. */
export interface Access {
  readonly rest: ReturnType<typeof restAccess> & { readonly clientCertificates: boolean };
  readonly headers: Readonly<Record<string, string>>;
  readonly peers: PeerAccess;
}

export function accessOf(config: Config, tls: TlsInForce): Access {
  const clientCertificates = tls.rest !== null && tls.rest.verifyClient !== 'none';
  return {
    rest: { ...restAccess(config), clientCertificates },
    headers: restHeaders(config, tls.rest !== null),
    peers: { credentials: peerCredentials(config), tls: tls.peers },
  };
}

/** Files of the certificates that members show each other, and know each other by. */
export function memberFiles({ restapi, ctl }: Config): readonly string[] {
  const { certfile, keyfile, cafile } = restapi;
  const files = [certfile, keyfile, cafile, ctl.certfile, ctl.keyfile, ctl.cacert];
  return files.filter((file) => file !== undefined);
}
