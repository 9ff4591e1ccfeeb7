/** `PATRONI_*` and `TENURE_*` variables, which override the file (C-6.1). `TENURE_*` takes precedence. */

import { nested, type Tree } from '../../base/objects.ts';
import { TOO_DEEP } from '../../core/model/input-limits.ts';
import { ConfigError } from '../errors.ts';
import { overlay } from '../merge.ts';
import { ROLE_KEYS } from '../schema/postgresql.ts';
import { type Environment, withFileVariables } from './file-variables.ts';
import { parseYaml } from './yaml.ts';

type Kind = 'text' | 'yaml' | 'list';
type Target = readonly [path: readonly string[], kind: Kind];

const POSTGRESQL = [
  'LISTEN',
  'CONNECT_ADDRESS',
  'PROXY_ADDRESS',
  'CONFIG_DIR',
  'DATA_DIR',
  'PGPASS',
  'BIN_DIR',
];
const BINARIES = [
  'PG_CTL',
  'INITDB',
  'PG_CONTROLDATA',
  'PG_BASEBACKUP',
  'POSTGRES',
  'PG_ISREADY',
  'PG_REWIND',
];
const LOG = [
  'TYPE',
  'LEVEL',
  'TRACEBACK_LEVEL',
  'FORMAT',
  'DATEFORMAT',
  'MAX_QUEUE_SIZE',
  'DIR',
  'MODE',
  'FILE_SIZE',
  'FILE_NUM',
];
const LOG_YAML = ['STATIC_FIELDS', 'LOGGERS', 'DEDUPLICATE_HEARTBEAT_LOGS'];
const TLS = ['CERTFILE', 'KEYFILE', 'KEYFILE_PASSWORD', 'CAFILE', 'CIPHERS', 'VERIFY_CLIENT'];
const RESTAPI = [
  'LISTEN',
  'CONNECT_ADDRESS',
  ...TLS,
  'SERVER_TOKENS',
  'REQUEST_QUEUE_SIZE',
  'THREAD_POOL_SIZE',
];
const RESTAPI_YAML = [
  'HTTP_EXTRA_HEADERS',
  'HTTPS_EXTRA_HEADERS',
  'ALLOWLIST_INCLUDE_MEMBERS',
  'PROTECT_READS',
  'PROTECT_WRITES',
];
const CTL = ['INSECURE', 'CACERT', 'CERTFILE', 'KEYFILE', 'KEYFILE_PASSWORD', 'TOKEN'];
const ETCD3 = [
  'HOST',
  'PORT',
  'URL',
  'PROXY',
  'SRV',
  'SRV_SUFFIX',
  'PROTOCOL',
  'CACERT',
  'CERT',
  'KEY',
  'USERNAME',
  'PASSWORD',
];
/** Unsupported sections. Any variable with such a prefix creates the section, which is then refused. */
const OTHER_STORES = ['ETCD', 'CONSUL', 'ZOOKEEPER', 'EXHIBITOR', 'KUBERNETES', 'RAFT', 'CITUS'];

/** Maps a variable's name, without its prefix, to its key. */
const TARGETS: ReadonlyMap<string, Target> = targets();

function targets(): Map<string, Target> {
  const map = new Map<string, Target>();
  const add = (
    section: readonly string[],
    prefix: string,
    names: readonly string[],
    kind: Kind = 'text',
  ): void => {
    for (const name of names)
      map.set(`${prefix}${name.toUpperCase()}`, [[...section, name.toLowerCase()], kind]);
  };
  add([], '', ['NAME', 'NAMESPACE', 'SCOPE', 'THREAD_POOL_SIZE', 'THREAD_STACK_SIZE']);
  add(['log'], 'LOG_', LOG);
  add(['log'], 'LOG_', LOG_YAML, 'yaml');
  map.set('LOGLEVEL', [['log', 'level'], 'text']);
  map.set('LOGFORMAT', [['log', 'format'], 'text']);
  map.set('LOG_DATEFMT', [['log', 'dateformat'], 'text']);
  add(['restapi'], 'RESTAPI_', RESTAPI);
  add(['restapi'], 'RESTAPI_', RESTAPI_YAML, 'yaml');
  add(['restapi'], 'RESTAPI_', ['ALLOWLIST'], 'list');
  add(['restapi', 'authentication'], 'RESTAPI_', ['USERNAME', 'PASSWORD']);
  add(['ctl'], 'CTL_', CTL);
  add(['ctl', 'authentication'], 'CTL_', ['USERNAME', 'PASSWORD']);
  add(['postgresql'], 'POSTGRESQL_', POSTGRESQL);
  add(['postgresql', 'bin_name'], 'POSTGRESQL_BIN_', BINARIES);
  for (const role of ['superuser', 'replication', 'rewind']) {
    add(['postgresql', 'authentication', role], `${role.toUpperCase()}_`, ROLE_KEYS);
  }
  add(['etcd3'], 'ETCD3_', ETCD3);
  add(['etcd3'], 'ETCD3_', ['HOSTS'], 'list');
  add(['etcd3'], 'ETCD3_', ['USE_PROXIES'], 'yaml');
  add(['tenure'], '', ['POOLERS'], 'list');
  add(['tenure'], '', ['POOLER_PASSWORD', 'POOLER_ROUTE_DELAY']);
  add(['tenure'], '', ['POOLER_DRAIN_TIMEOUT', 'POOLER_PAUSE_TIMEOUT']);
  add(['tags'], 'TAGS_', ['ZONE']);
  map.set('STATE_DIR', [['tenure', 'state_dir'], 'text']);
  map.set('SECRETS_DIR', [['tenure', 'secrets_dir'], 'text']);
  map.set('DROP_UNKNOWN_SLOTS', [['tenure', 'drop_unknown_slots'], 'text']);
  add(['tenure', 'backup'], 'BACKUP_', ['REPOSITORY', 'STANZA']);
  map.set('GUARD', [['tenure', 'guard'], 'text']);
  return map;
}

/** Names without prefix, with the key that each sets; for the documentation. */
export function environmentVariables(): readonly (readonly [string, string])[] {
  return [...TARGETS].map(([name, [path]]) => [name, path.join('.')] as const);
}

/** Read by the loader, the launcher, the image, the Compose file or the tests; not settings. */
const NOT_SETTINGS =
  /^(CONFIGURATION|NODE|VERSION|IMAGE|SECRETS|ENCRYPTION|CHROMIUM|FUZZ|(TEST|LAB|SIM|FUZZ|CHAOS|CONTAINERS|SETUP)_.+)$/;

const OURS = /^(PATRONI|TENURE)_(.+)$/;

export interface EnvironmentRead {
  readonly values: Tree;
  /** Each variable in effect, with the value that it sets. */
  readonly layers: readonly (readonly [variable: string, tree: Tree])[];
  readonly warnings: readonly string[];
}

/**
 * The variables as a tree of sections.
 * @throws ConfigError a variable that holds a list or a map is not YAML, or the file that one names
 *   cannot be used
 */
export function readEnvironment(given: Environment): EnvironmentRead {
  const environment = withFileVariables(given, (name) => TARGETS.has(name));
  const warnings: string[] = [];
  let values: Record<string, unknown> = {};
  const names = new Set<string>();
  for (const [variable, value] of Object.entries(environment)) {
    const name = OURS.exec(variable)?.[2];
    if (name !== undefined && value) names.add(name);
  }
  const layers: [string, Tree][] = [];
  for (const name of [...names].sort()) {
    const read = readOne(name, environment, warnings);
    if (!read) continue;
    values = overlay(values, read);
    layers.push([environment[`TENURE_${name}`] ? `TENURE_${name}` : `PATRONI_${name}`, read]);
  }
  return { values, layers, warnings };
}

function readOne(name: string, environment: Environment, warnings: string[]): Tree | null {
  const [ours, theirs] = [environment[`TENURE_${name}`], environment[`PATRONI_${name}`]];
  const variable = ours ? `TENURE_${name}` : `PATRONI_${name}`;
  const target = TARGETS.get(name) ?? otherStore(name);
  if (!target) {
    // Variables such as TENURE_NODE and PATRONI_VERSION have other purposes, and cause no warning.
    if (!NOT_SETTINGS.test(name)) warnings.push(`${variable} is unknown and has no effect`);
    return null;
  }
  if (ours && theirs)
    warnings.push(`TENURE_${name} and PATRONI_${name} are both set: TENURE_${name} is used`);
  const text = ours ? ours : (theirs ?? '');
  const [path, kind] = target;
  // For JSON logs the format is a list of fields.
  if (path.join('.') === 'log.format' && !text.includes('%('))
    return nested(path, listed(/^\s*[-[]/.test(text) ? text : `[${text}]`, variable));
  if (kind === 'text') return nested(path, text);
  return nested(path, kind === 'list' ? listed(text, variable) : mapped(text, variable));
}

function otherStore(name: string): Target | undefined {
  const section = OTHER_STORES.find((store) => name.startsWith(`${store}_`));
  return section
    ? [[section.toLowerCase(), name.slice(section.length + 1).toLowerCase()], 'text']
    : undefined;
}

/** YAML; a map in one line may go without its braces, as in Patroni (`a: 1, b: 2`). */
function mapped(text: string, variable: string): unknown {
  try {
    return yamlValue(text, variable);
  } catch (error) {
    if (!(error instanceof ConfigError) || text.includes('\n')) throw error;
    return yamlValue(`{${text}}`, variable);
  }
}

/** YAML, or separated by commas: plain, or each in quotes as in Patroni's own documents (`'a:1','b:2'`). */
function listed(text: string, variable: string): unknown {
  try {
    const value = yamlValue(text, variable);
    if (Array.isArray(value)) return value;
  } catch (error) {
    // `'a','b'` and `[::1]:1,[::2]:1` are not valid YAML, and are split below.
    if (!(error instanceof ConfigError) || error.message.includes(TOO_DEEP)) throw error;
  }
  return text
    .split(',')
    .map((part) => part.trim().replace(/^(['"])(.*)\1$/, '$2'))
    .filter((part) => part !== '');
}

function yamlValue(text: string, variable: string): unknown {
  return parseYaml(
    `value: ${/\n|^\s*- /.test(text) ? `\n${text.replace(/^/gm, '  ')}` : text}`,
    variable,
  ).value;
}
