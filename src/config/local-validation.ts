/** Checks of the local file that the schema cannot express, such as dependencies between keys. */

import { type Tree, valueAt } from '../base/objects.ts';
import { syncNameProblem } from '../core/model/names.ts';
import { asksForStandbyCluster } from '../core/model/settings.ts';
import { textOf } from '../core/model/text.ts';
import type { Config } from './config.ts';
import { methodFaults, methodSections } from './custom-methods.ts';
import { faultLine } from './errors.ts';
import { loggerWarnings } from './loggers.ts';
import { isOff } from './schema/inspect.ts';
import { NEEDS_SOURCE } from './schema/standby-cluster.ts';
import { parseBoolean } from './schema/values.ts';
import { tagConflicts } from './tags.ts';

/** An empty value counts as not set, as in the schema. */
function setAt(tree: Tree, path: readonly string[]): unknown {
  const value = valueAt(tree, path);
  return typeof value === 'string' && value.trim() === '' ? undefined : value;
}

/** Values with which the daemon refuses to start, because ignoring them could lose data. */
export function refusals(tree: Tree): string[] {
  const faults: string[] = [];
  const refuse = (path: readonly string[], allowed: string): void => {
    faults.push(faultLine(tree, path, allowed));
  };
  const at = (...path: string[]): unknown => valueAt(tree, path);
  const standby = at('bootstrap', 'dcs', 'standby_cluster');
  if (!isOff(standby) && !asksForStandbyCluster(standby))
    refuse(['bootstrap', 'dcs', 'standby_cluster'], NEEDS_SOURCE);
  const rest = at('restapi', 'listen');
  if (typeof rest === 'string' && rest.includes(','))
    refuse(['restapi', 'listen'], 'host:port with a single host');
  for (const [section, name] of methodSections(tree)) {
    for (const [key, allowed] of methodFaults(at(section, name), section === 'bootstrap'))
      refuse(key === '' ? [section, name] : [section, name, key], allowed);
  }
  for (const api of [['restapi'], ['tenure', 'read_only_api']]) {
    const verify = textOf(at(...api, 'verify_client')).toLowerCase();
    const isSet = (key: string): boolean => setAt(tree, [...api, key]) !== undefined;
    // Without cafile, the public CAs would be trusted, and anyone can get a certificate from those.
    if (['optional', 'required'].includes(verify) && isSet('certfile') && !isSet('cafile'))
      refuse([...api, 'cafile'], `a file, because verify_client is ${verify}`);
    const login = at(...api, 'authentication') ?? at('restapi', 'authentication');
    if (parseBoolean(at(...api, 'protect_reads')) && !login)
      refuse([...api, 'authentication'], 'username and password, because protect_reads is on');
  }
  faults.push(...storeFaults(tree));
  return faults;
}

/** Checks the combination of keys in `etcd3`. */
export function storeFaults(tree: Tree): string[] {
  const faults: string[] = [];
  const etcd = (key: string): unknown => setAt(tree, ['etcd3', key]);
  const url = etcd('url');
  // The schema reports an empty value of these keys itself.
  const named =
    etcd('srv') !== undefined ||
    ['hosts', 'host', 'proxy'].some((key) => valueAt(tree, ['etcd3', key]) !== undefined);
  if (tree.etcd3 !== undefined && !named && url === undefined) {
    faults.push(
      faultLine(tree, ['etcd3', 'hosts'], 'host:port, or several as a list or separated by commas'),
    );
  }
  if (typeof url === 'string' && !/^https?:\/\/[^/@\s]+\/?$/.test(url)) {
    faults.push(faultLine(tree, ['etcd3', 'url'], 'http://host:port or https://host:port'));
  }
  if (etcd('password') !== undefined && etcd('username') === undefined) {
    faults.push(faultLine(tree, ['etcd3', 'username'], 'text, because etcd3.password is set'));
  }
  if (etcd('cert') === undefined && etcd('key') !== undefined) {
    faults.push(faultLine(tree, ['etcd3', 'cert'], 'a file, because etcd3.key is set'));
  }
  return faults;
}

/** Warnings that need the whole configuration. */
export function remarks(config: Config): string[] {
  const warnings = [...tagConflicts(config.tags)];
  warnings.push(...tlsRemarks(config), ...loggerWarnings(config.log));
  const problem = syncNameProblem(config.name);
  if (problem !== null)
    warnings.push(
      `name: ${config.name} can never be a synchronous standby: ${problem}; rename the member`,
    );
  if (config.restapi.authentication?.password.trim() === '')
    warnings.push(
      'restapi.authentication.password is empty, so anybody who knows the user name can change the cluster; set a password',
    );
  if (valueAt(config.bootstrapDynamic, ['postgresql', 'authentication']) !== undefined)
    warnings.push(
      'bootstrap.dcs.postgresql.authentication has no effect and is not copied to /config, which is readable without a password; use postgresql.authentication',
    );
  return warnings;
}

/** Warns of TLS settings that have no effect, or that prevent requests between members. */
function tlsRemarks(config: Config): string[] {
  const { restapi, ctl, etcd3 } = config;
  const without = (section: string, set: object, keys: readonly string[], why: string): string[] =>
    keys
      .filter((key) => (set as Tree)[key] !== undefined)
      .map((key) => `${section}.${key} has no effect: ${why}`);
  const own = ['keyfile', 'keyfile_password'];
  const warnings: string[] = [];
  if (etcd3.srv === undefined)
    warnings.push(...without('etcd3', etcd3, ['srv_suffix'], 'etcd3.srv is not set'));
  if (etcd3.srv === undefined && storeProtocol(config) === 'http')
    warnings.push(...without('etcd3', etcd3, ['cacert', 'cert', 'key'], 'the protocol is http'));
  for (const [role, user] of Object.entries(config.postgresql.authentication)) {
    if ((user as { readonly gssencmode?: unknown } | undefined)?.gssencmode === 'require')
      warnings.push(
        `postgresql.authentication.${role}.gssencmode is require, which applies only to PostgreSQL programs: connections of the daemon do not use GSSAPI`,
      );
  }
  if (config.postgresql.authentication.replication.sslpassword !== undefined)
    warnings.push(
      'postgresql.authentication.replication.sslpassword: PostgreSQL logs this password when primary_conninfo changes; use an unencrypted key that only its owner can read',
    );
  if (ctl.certfile === undefined)
    warnings.push(...without('ctl', ctl, own, 'ctl.certfile is not set'));
  if (restapi.certfile === undefined) {
    const keys = [...own, 'ciphers', 'https_extra_headers'];
    warnings.push(...without('restapi', restapi, keys, 'restapi.certfile is not set'));
    if (restapi.verify_client !== 'none')
      warnings.push('restapi.verify_client has no effect: restapi.certfile is not set');
    return warnings;
  }
  if (restapi.verify_client !== 'none' && ctl.certfile === undefined) {
    const what = restapi.verify_client === 'required' ? 'all requests' : 'failsafe requests';
    warnings.push(
      `restapi.verify_client is ${restapi.verify_client} and ctl.certfile is not set: members with this configuration reject ${what} from each other; set ctl.certfile`,
    );
  }
  if (ctl.insecure)
    warnings.push('ctl.insecure is on: certificates of other members are not verified');
  return warnings;
}

function storeProtocol(config: Config): 'http' | 'https' {
  if (config.etcd3.url !== undefined)
    return config.etcd3.url.startsWith('https:') ? 'https' : 'http';
  return config.etcd3.protocol ?? 'http';
}
