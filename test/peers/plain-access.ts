/** Access to members that need no credentials, with the system's certificate authorities. */
import { tlsName } from '../../src/base/net/tls.ts';
import type { PeerAccess } from '../../src/peers/peers.ts';

export function plainAccess(): PeerAccess {
  const names = {
    authority: tlsName('ctl.cacert', undefined),
    own: tlsName('ctl.certfile', undefined),
  };
  return { credentials: null, tls: { insecure: false, names } };
}
