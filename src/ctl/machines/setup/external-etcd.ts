/** The options of `init` for an etcd that Tenure does not set up. */
import { readFile } from 'node:fs/promises';
import { clock } from '../../../base/clock.ts';
import { messageOf } from '../../../base/errors.ts';
import { readable } from '../../../base/users/kept-files.ts';
import { NAMESPACE } from '../../../machines/cluster.ts';
import type { EtcdFiles } from '../../../machines/protocol.ts';
import { readEtcdFiles } from '../../../machines/service/admissions.ts';
import type { Settings } from '../../../machines/settings.ts';
import { keysOf } from '../../../store/codec/keys.ts';
import { decodeView } from '../../../store/codec/view.ts';
import { EtcdAdmin } from '../../../store/etcd/admin.ts';
import type { InitOptions } from '../arguments.ts';
import { despiteSlowEtcd } from './slow-etcd.ts';

export interface ExternalEtcd {
  readonly etcd3: Settings['etcd3'];
  readonly files: EtcdFiles;
}

/** Null without `--etcd`. */
export async function externalEtcdFrom(options: InitOptions): Promise<ExternalEtcd | null> {
  const { etcd, etcdUser: username } = options;
  const named = [options.etcdCacert, options.etcdCert, options.etcdKey, options.etcdPasswordFile];
  const [cacert, cert, key, passwordFile] = named.map((path) => path && readable(path));
  if (etcd === undefined) {
    if ((cacert ?? cert ?? key ?? username ?? passwordFile) === undefined) return null;
    throw new Error('the options --etcd-… need --etcd');
  }
  if ((cert === undefined) !== (key === undefined))
    throw new Error('--etcd-cert and --etcd-key go together');
  if ((username === undefined) !== (passwordFile === undefined))
    throw new Error('--etcd-user and --etcd-password-file go together');
  const protocol = etcd.startsWith('https:') ? 'https' : 'http';
  const hosts = etcd
    .split(',')
    .map((url) => new RegExp(`^${protocol}://([^/@\\s]+:\\d+)/?$`).exec(url)?.[1] ?? '');
  // The value is not quoted, because it may hold a password.
  if (hosts.includes(''))
    throw new Error('--etcd: expected URLs such as https://10.0.0.21:2379, all http or all https');
  const password = passwordFile && (await readFile(passwordFile, 'utf8')).replace(/\r?\n$/, '');
  return {
    etcd3: { hosts, protocol, username, password },
    files: await readEtcdFiles({ cacert, cert, key }),
  };
}

/** @param adopted a running cluster, which may have its keys in this etcd */
export async function inspectExternalEtcd(
  { etcd3: { hosts, protocol, username, password }, files }: ExternalEtcd,
  scope: string,
  adopted?: { readonly namespace: string; readonly system: string },
): Promise<{ readonly problems: string[]; readonly hasCluster: boolean }> {
  const { cacert, cert, key } = files;
  const tls = {
    ...(cacert && { ca: Buffer.from(cacert) }),
    ...(cert && key && { cert: Buffer.from(cert), key: Buffer.from(key) }),
    names: { authority: '--etcd-cacert', own: '--etcd-cert' },
  };
  const urls = hosts.map((host) => `${protocol}://${host}`);
  using etcd = new EtcdAdmin(
    { urls, tls, ...(username && password && { username, password }) },
    clock,
  );
  const keys = keysOf(adopted?.namespace ?? NAMESPACE, scope);
  try {
    const { kvs, revision } = await despiteSlowEtcd(() => etcd.read(keys.prefix, false));
    const { initialize, leader, machineAddresses } = decodeView(keys, revision, kvs);
    const hasCluster =
      leader !== null &&
      initialize.kind === 'initialized' &&
      initialize.systemIdentifier === adopted?.system;
    if (hasCluster && machineAddresses !== undefined)
      return {
        hasCluster,
        problems: [
          'the adoption has begun on another member; use join --adopt, or run tenurectl adopt --rollback there',
        ],
      };
    const remedy = adopted ? 'delete them if they are left over' : 'choose another --scope';
    const isFree = kvs.length === 0 || hasCluster;
    return {
      hasCluster,
      problems: isFree ? [] : [`etcd already has keys below ${keys.prefix}; ${remedy}`],
    };
  } catch (error) {
    return { hasCluster: false, problems: [messageOf(error)] };
  }
}
