/** Digests of the certificates and passwords in force. With them, tenure-machine confirms that a reload took effect. */
import { createHash } from 'node:crypto';
import type { Config } from './config.ts';
import type { TlsInForce } from './tls.ts';

/** By configuration key. */
export type LoadedCredentials = Readonly<Record<string, string>>;

export function digestOf(value: string | Buffer = ''): string {
  return createHash('sha256').update(value).digest('hex');
}

export function loadedCredentials(
  { restapi, postgresql, tenure }: Config,
  { rest, store }: TlsInForce,
): LoadedCredentials {
  return {
    'restapi.cafile': digestOf(rest?.ca),
    'restapi.certfile': digestOf(rest?.cert),
    'tenure.secrets_dir': digestOf(tenure.secrets_dir),
    'etcd3.cacert': digestOf(store.tls.ca),
    'etcd3.cert': digestOf(store.tls.cert),
    'restapi.authentication.password': digestOf(restapi.authentication?.password),
    'restapi.second_password': digestOf(restapi.second_password),
    'postgresql.authentication.replication.password': digestOf(
      postgresql.authentication.replication.password,
    ),
  };
}
