/** Loads and validates the configuration from the file and the environment, and reports all faults at once. */

import { homedir } from 'node:os';
import { isAbsolute, join, relative, resolve } from 'node:path';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { INITDB_OWN } from '../postgres/exec/tool-options.ts';
import { readBackupSection } from './cluster-backup.ts';
import type { Config } from './config.ts';
import { methodSections } from './custom-methods.ts';
import { ConfigError, faultLine } from './errors.ts';
import type { Environment } from './input/file-variables.ts';
import { readSource, type Source } from './input/read.ts';
import { parseTolerantly } from './input/tolerance.ts';
import { refusals, remarks } from './local-validation.ts';
import { type Address, isWildcard, type ListenAddress } from './schema/address.ts';
import { inspect, jsonSchema, type SchemaNode } from './schema/inspect.ts';
import { type LocalConfig, localSchema } from './schema/schema.ts';
import { allowedOptions } from './tool-options.ts';

export interface Loaded {
  readonly config: Config;
  /** The merged files and variables, before validation. */
  readonly tree: Tree;
  /** One line each, for the log. */
  readonly warnings: readonly string[];
}

/** Built once, for `inspect`. */
export const localJsonSchema = jsonSchema(localSchema);

/**
 * @param path a file or a folder of *.yml; undefined or missing: the environment alone
 * @throws ConfigError with every fault
 */
export function loadConfig(path: string | undefined, environment: Environment): Loaded {
  return loadTree(readSource(path, environment), environment);
}

/** @throws ConfigError with every fault */
export function loadTree(source: Source, environment: Environment): Loaded {
  const found = inspect(withMethods(localJsonSchema, source.tree), source.tree);
  const parsed = parseTolerantly(localSchema, source.tree);
  const faults = [...found.faults, ...refusals(parsed.tree), ...parsed.faults];
  if (parsed.data === null) {
    // A missing key may have been misspelled, or written in a form that YAML reads differently.
    const misspelled = found.warnings.filter((warning) => warning.includes('did you mean'));
    const misread = source.warnings.filter((warning) => warning.includes('no value'));
    const empty = Object.keys(source.tree).length === 0 ? ['the configuration is empty'] : [];
    throw new ConfigError(source.name, [...empty, ...faults, ...misspelled, ...misread]);
  }
  const complete = completed(parsed.data, parsed.tree, environment, faults);
  if (complete === null || faults.length > 0) throw new ConfigError(source.name, faults);
  const config: Config = {
    ...complete,
    source: source.name,
    tolerated: parsed.warnings
      .map(([fault]) => fault)
      .filter((fault) => !fault.startsWith('bootstrap.')),
    emptyPostgresqlKeys: source.emptyPostgresqlKeys ?? [],
  };
  const warnings = [
    ...source.warnings,
    ...found.warnings,
    ...parsed.warnings.map((warning) => warning.join('; ')),
    ...remarks(config),
  ];
  return { config: withAllowedOptions(config, warnings), tree: source.tree, warnings };
}

/** Adds the sections of custom methods to the schema, because the operator chooses their names. */
function withMethods(node: SchemaNode, tree: Tree): SchemaNode {
  const sections: Record<string, SchemaNode> = { ...node.properties };
  for (const [section, name] of methodSections(tree)) {
    const below = sections[section] ?? {};
    sections[section] = { ...below, properties: { ...below.properties, [name]: {} } };
  }
  return { ...node, properties: sections };
}

/** Fills in the defaults that depend on other keys. Returns null on failure, and adds the reason to `faults`. */
function completed(
  local: LocalConfig,
  tree: Tree,
  environment: Environment,
  faults: string[],
): Config | null {
  const restapi = local.restapi.connect_address ?? reachable(local.restapi.listen);
  const postgresql = local.postgresql.connect_address ?? reachable(local.postgresql.listen);
  const allowed = 'host:port, because listen does not name one reachable host';
  if (!restapi) faults.push(faultLine(tree, ['restapi', 'connect_address'], allowed));
  if (!postgresql) faults.push(faultLine(tree, ['postgresql', 'connect_address'], allowed));
  if (!restapi || !postgresql) return null;
  const dataDirectory = resolve(local.postgresql.data_dir);
  const stateDirectory = resolve(local.tenure.state_dir ?? `${dataDirectory}.tenure`);
  if (isInside(stateDirectory, dataDirectory)) {
    faults.push(
      faultLine(
        tree,
        ['tenure', 'state_dir'],
        'a directory outside postgresql.data_dir, because a clone or pg_rewind would delete it there',
      ),
    );
  }
  const bootstrap = isObject(tree.bootstrap) ? tree.bootstrap : {};
  const backup = valueAt(tree, ['tenure', 'backup']);
  const { backup: _partial, ...tenure } = local.tenure;
  return {
    ...local,
    restapi: { ...local.restapi, connect_address: restapi },
    postgresql: {
      ...local.postgresql,
      connect_address: postgresql,
      data_dir: dataDirectory,
      config_dir: resolve(local.postgresql.config_dir ?? dataDirectory),
      pgpass: resolve(local.postgresql.pgpass ?? join(environment.HOME ?? homedir(), 'pgpass')),
    },
    tenure: {
      ...tenure,
      state_dir: stateDirectory,
      ...(isObject(backup) && { backup: readBackupSection(backup) }),
    },
    ...(isObject(backup) && { typedBackup: backup }),
    typedTags: isObject(tree.tags) ? tree.tags : {},
    bootstrapDynamic: isObject(bootstrap.dcs) ? bootstrap.dcs : {},
  };
}

function reachable(listen: ListenAddress): Address | null {
  const host = listen.hosts.find((name) => !isWildcard(name));
  return host === undefined ? null : { host, port: listen.port };
}

function isInside(folder: string, parent: string): boolean {
  const way = relative(parent, folder);
  return way === '' || (way !== '..' && !way.startsWith('../') && !isAbsolute(way));
}

function withAllowedOptions(config: Config, warnings: string[]): Config {
  const { bootstrap } = config;
  if (bootstrap === undefined) return config;
  const initdb = allowedOptions('bootstrap.initdb', bootstrap.initdb, INITDB_OWN, warnings);
  return { ...config, bootstrap: { ...bootstrap, initdb } };
}
