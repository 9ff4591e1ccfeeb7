/**
 * The configuration of a client such as tenurectl (C-7). It can be a member's file, a file with only `scope`, `etcd3`
 * and `ctl`, or just the address of etcd.
 */

import * as z from 'zod';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { textOf } from '../core/model/text.ts';
import { postgresqlInForce } from './bin-dir.ts';
import { peerCredentials } from './component-options.ts';
import type { Roles } from './defaults.ts';
import { ConfigError, describeFound } from './errors.ts';
import type { Environment } from './input/file-variables.ts';
import { readSource, type Source } from './input/read.ts';
import { parseTolerantly } from './input/tolerance.ts';
import { storeFaults } from './local-validation.ts';
import { addressText, isWildcard, parseAddress } from './schema/address.ts';
import { ctlSchema, etcd3Schema, restapiSchema } from './schema/network.ts';
import { authenticationSchema } from './schema/postgresql.ts';
import { text } from './schema/values.ts';
import { peerTls, readClientTls } from './tls.ts';

export interface ClientOptions {
  /** A file or a folder of files; undefined: the environment alone. */
  readonly path: string | undefined;
  /** `etcd3://host:port/namespace`, or parts of it. Overrides the address of etcd in the file. */
  readonly storeUrl: string | undefined;
  /** Certificates of members are not verified. */
  readonly insecure: boolean;
}

/** The URL schemes that can name etcd. */
const SCHEMES = ['etcd3', 'etcd', 'http', 'https'];
/** Patroni's other stores. */
const OTHERS = ['etcd', 'consul', 'zookeeper', 'exhibitor', 'kubernetes', 'raft'];

const clientSchema = z.looseObject({
  scope: text().optional(),
  namespace: text().default('/service'),
  ctl: ctlSchema,
  restapi: restapiSchema
    .pick({ authentication: true, cafile: true, protect_writes: true })
    .prefault({}),
  etcd3: etcd3Schema,
});

export type ClientConfig = ReturnType<typeof loadClient>;

/** For a file that `init` or `join` wrote, which no option or variable overrides. */
export const loadClientFile = (path: string | undefined): ClientConfig =>
  loadClient({ path, storeUrl: undefined, insecure: false }, {});

/** @throws ConfigError the configuration is invalid, or names no etcd */
export function loadClient(options: ClientOptions, environment: Environment) {
  const { name, tree: written } = sourceOf(options, environment);
  const tree = options.storeUrl === undefined ? written : withStore(written, options.storeUrl);
  if (tree.etcd3 === undefined) throw new ConfigError(name, [withoutStore(tree)]);
  const parsed = parseTolerantly(clientSchema, tree);
  const faults = [...storeFaults(parsed.tree), ...parsed.faults];
  const config = parsed.data;
  if (config === null || faults.length > 0) throw new ConfigError(name, faults);
  const { store } = readClientTls({ ...config, ctl: { insecure: false }, restapi: {} });
  return {
    scope: config.scope ?? null,
    namespace: config.namespace,
    store,
    /** The unvalidated section of a member's file, for finding PostgreSQL's programs. */
    postgresql: () => postgresqlInForce(tree),
    hasSecondRepository: valueAt(tree, ['tenure', 'backup', 'second']) !== undefined,
    hasBackupSection: valueAt(tree, ['tenure', 'backup', 'repository']) !== undefined,
    apiUrl: memberApiUrl(tree.restapi),
    credentials: peerCredentials({ ...config, postgresql: rolesIn(tree) }),
    token: config.ctl.token,
    /**
     * Read on demand, so that a user without access to the private key can still list the cluster.
     * @throws ConfigError
     */
    get tls() {
      const { peers } = readClientTls(config);
      return { ...peers, insecure: peers.insecure || options.insecure };
    },
  };
}

/** Whether `-d` names members' REST APIs instead of etcd. */
export const isApiUrl = (url: string | undefined): url is string => /^tenure\+/.test(url ?? '');

/** For `-d tenure+https://host:port,host:port`, which needs no `etcd3` section. @throws ConfigError */
export function loadApiClient(options: ClientOptions, environment: Environment) {
  const [, scheme, hosts = ''] =
    /^tenure\+(https?):\/\/([^/@\s]+)\/?$/.exec(options.storeUrl ?? '') ?? [];
  const addresses = hosts.split(',').flatMap((one) => (one && parseAddress(one, 8008)) || []);
  if (addresses.length < hosts.split(',').length)
    throw new ConfigError('-d/--dcs-url', [
      'allowed: tenure+https://host:port or tenure+http://host:port, with further hosts after commas',
    ]);
  const { name, tree } = sourceOf(options, environment);
  const { data: config, faults } = parseTolerantly(clientSchema.omit({ etcd3: true }), tree);
  if (config === null || faults.length > 0) throw new ConfigError(name, faults);
  const peers = peerTls(config);
  return {
    urls: addresses.map((address) => `${scheme}://${addressText(address)}/patroni`),
    postgresql: () => postgresqlInForce(tree),
    credentials: peerCredentials({ ...config, postgresql: rolesIn(tree) }),
    token: config.ctl.token,
    tls: { ...peers, insecure: peers.insecure || options.insecure },
  };
}

/** A member's file has the roles from which the default login of the REST API comes. */
function rolesIn(tree: Tree): { readonly authentication: Roles } | undefined {
  const { data } = authenticationSchema.safeParse(valueAt(tree, ['postgresql', 'authentication']));
  return data && { authentication: data };
}

/** The REST API of the member that the file belongs to. Only a fallback, so an invalid address is not an error. */
function memberApiUrl(restapi: unknown): string | undefined {
  if (!isObject(restapi)) return undefined;
  const address = parseAddress(textOf(restapi.connect_address ?? restapi.listen));
  if (address === undefined || isWildcard(address.host)) return undefined;
  return `${restapi.certfile ? 'https' : 'http'}://${addressText(address)}/patroni`;
}

/** If the address of etcd is given, no other configuration is required. */
function sourceOf(
  { path, storeUrl }: ClientOptions,
  environment: Environment,
): Pick<Source, 'name' | 'tree'> {
  try {
    return readSource(path, environment);
  } catch (error) {
    if (path !== undefined || !(error instanceof ConfigError)) throw error;
    if (storeUrl !== undefined) return { name: 'environment', tree: {} };
    if (!error.message.startsWith('configuration:')) throw error;
    const allowed =
      'use -c FILE, or -d etcd3://host:port for the address of etcd, or run this on a machine of the cluster';
    throw new ConfigError('configuration', [`no file found; ${allowed}`], { cause: error });
  }
}

function withoutStore(tree: Tree): string {
  const other = OTHERS.find((key) => tree[key] !== undefined);
  const found = other === undefined ? 'it is not set' : `only ${other} is configured`;
  return `etcd3 is required, but ${found}; set etcd3.hosts or use -d etcd3://host:port`;
}

/** Takes the address from the URL, and keeps the file's certificates and login. */
function withStore(tree: Tree, url: string): Tree {
  const full = url.includes('//') ? url.replace(/^\/\//, 'etcd3://') : `etcd3://${url}`;
  const [, scheme = '', host = '', path = ''] = /^(\w+):\/\/([^/@\s]+)(\/\S*)?$/.exec(full) ?? [];
  // Accepts several hosts, as etcdctl does, so that the command works while one etcd member is down.
  const hosts = host.split(',').flatMap((one) => (one && parseAddress(one, 2379)) || []);
  if (!SCHEMES.includes(scheme) || hosts.length < host.split(',').length) {
    // A login in the URL is not supported, and must not appear in the error.
    const found = describeFound(full.replace(/\/\/.*@/, '//***@'), false);
    const allowed = 'etcd3://host:port/namespace';
    throw new ConfigError('-d/--dcs-url', [`found ${found}, allowed: ${allowed}`]);
  }
  const { hosts: _hosts, srv: _srv, url: before, ...rest } = isObject(tree.etcd3) ? tree.etcd3 : {};
  const protocol = scheme.startsWith('http') ? scheme : /^https?(?=:)/.exec(textOf(before))?.[0];
  const namespace = path.replace(/\/+$/, '');
  return {
    ...tree,
    ...(namespace !== '' && { namespace }),
    etcd3: {
      ...rest,
      host: hosts.map(addressText),
      ...(protocol !== undefined && { protocol }),
    },
  };
}
