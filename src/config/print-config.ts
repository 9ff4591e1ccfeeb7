/** Prints the configuration as YAML, with the source of each value in a comment. */
import { Redactor } from '../base/log/redact.ts';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { secretsOf } from './component-options.ts';
import { initialDynamicConfiguration } from './effective.ts';
import { isSecretPath, mayHoldSecret } from './errors.ts';
import type { Environment } from './input/file-variables.ts';
import { readSource } from './input/read.ts';
import { loadConfig } from './load.ts';
import { overlay } from './merge.ts';
import { addressText } from './schema/address.ts';
import { jsonSchema, type SchemaNode } from './schema/inspect.ts';
import { localSchema } from './schema/schema.ts';

const HIDDEN = '***';

/**
 * One line for each value, with secrets masked.
 * @param warnings the values that they mention are marked
 * @throws ConfigError the configuration is invalid
 */
export function printConfig(
  path: string | undefined,
  environment: Environment,
  warnings: readonly string[] = [],
): string {
  const { config } = loadConfig(path, environment);
  const source = readSource(path, environment);
  const derived: Tree = {
    restapi: { connect_address: addressText(config.restapi.connect_address) },
    postgresql: {
      connect_address: addressText(config.postgresql.connect_address),
      config_dir: config.postgresql.config_dir,
      pgpass: config.postgresql.pgpass,
    },
    tenure: { state_dir: config.tenure.state_dir },
    ...(config.bootstrap && { bootstrap: { dcs: initialDynamicConfiguration(config) } }),
  };
  const filled = defaultsOf(jsonSchema(localSchema), { ...config }, source.tree);
  const standard = overlay(filled, derived);
  const { layers } = source;
  const tree = overlay(standard, source.tree);
  const warned = new Set(warnings.map((warning) => /^[^\s:[]*/.exec(warning)?.[0]));
  const origin = (at: readonly string[]): string => {
    const from =
      layers.findLast(([, layer]) => valueAt(layer, at) !== undefined)?.[0] ?? source.name;
    const set = valueAt(source.tree, at) === undefined ? 'default' : from;
    return warned.has(at.join('.')) ? `${set}; may not apply, see the warning` : set;
  };
  // A command or a connection string may repeat a password.
  const redactor = new Redactor();
  redactor.add(secretsOf(config));
  return `${linesOf(tree, [], origin, redactor).join('\n')}\n`;
}

function linesOf(
  tree: Tree,
  at: readonly string[],
  origin: (at: readonly string[]) => string,
  redactor: Redactor,
): string[] {
  const indent = '  '.repeat(at.length);
  return Object.entries(tree).flatMap(([key, value]) => {
    const path = [...at, key];
    const name = /^[A-Za-z_][\w.-]*$/.test(key) ? key : JSON.stringify(key);
    if (isObject(value) && Object.keys(value).length > 0)
      return [`${indent}${name}:`, ...linesOf(value, path, origin, redactor)];
    const shown = mayHoldSecret(path)
      ? JSON.stringify(HIDDEN)
      : redactor.text(valueText(path, value));
    return [`${indent}${name}: ${shown} # ${origin(path)}`];
  });
}

const FILE_MODE = /^log\.mode$|\.(unix_socket_permissions|log_file_mode)$/;

function valueText(path: readonly string[], value: unknown): string {
  if (typeof value === 'number' && FILE_MODE.test(path.join('.'))) return `0${value.toString(8)}`;
  // Lists may hold maps, such as options with a password.
  return JSON.stringify(value, (key, inner: unknown) => (isSecretPath([key]) ? HIDDEN : inner));
}

/** The defaults that the schema has filled in, in the units of the file. */
function defaultsOf(node: SchemaNode, filled: Tree, written: Tree): Tree {
  return Object.fromEntries(
    Object.entries(node.properties ?? {}).flatMap(([key, below]): [string, unknown][] => {
      const [value, given] = [filled[key], written[key]];
      if (value === undefined || key === 'dcs') return [];
      if (below.properties !== undefined && isObject(value)) {
        const inside = defaultsOf(below, value, isObject(given) ? given : {});
        return Object.keys(inside).length > 0 ? [[key, inside]] : [];
      }
      if (given !== undefined) return [];
      const seconds = below.allowed?.startsWith('seconds') === true;
      // -1 is not a duration: it means that the value is derived from another.
      return [[key, seconds && value !== -1 ? Number(value) / 1000 : value]];
    }),
  );
}
