/** Finds the configuration: a file, a folder of files, or the environment alone (C-6.1). */

import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { messageOf } from '../../base/errors.ts';
import { isObject, type Tree } from '../../base/objects.ts';
import { keptListing, readable } from '../../base/users/kept-files.ts';
import { MAX_BYTES, TOO_LARGE } from '../../core/model/input-limits.ts';
import { ConfigError } from '../errors.ts';
import { overlay, patched, withoutNulls } from '../merge.ts';
import { type EnvironmentRead, readEnvironment } from './environment.ts';
import type { Environment } from './file-variables.ts';
import { renamed, withSrvNames, withUrlLogin } from './former-names.ts';
import { readLimited } from './limited-file.ts';
import { parseYaml } from './yaml.ts';

export interface Source {
  /** For messages: the file, the folder or the variable. */
  readonly name: string;
  readonly tree: Tree;
  /** The files and variables that make up the tree, in ascending precedence. */
  readonly layers: readonly (readonly [name: string, tree: Tree])[];
  readonly warnings: readonly string[];
  /** Keys of `postgresql` that are named and left empty. */
  readonly emptyPostgresqlKeys?: readonly string[];
}

/** @throws ConfigError there is no configuration, or it is not YAML */
export function readSource(path: string | undefined, environment: Environment): Source {
  if (path !== undefined && exists(path)) {
    return sourceOf(path, readPath(path), readEnvironment(environment));
  }
  const gone =
    path === undefined ? [] : [`${path} does not exist: the environment is used instead`];
  const variable = environment.TENURE_CONFIGURATION
    ? 'TENURE_CONFIGURATION'
    : 'PATRONI_CONFIGURATION';
  const inline = environment[variable];
  if (inline) {
    return sourceOf(variable, [[variable, inline]], { values: {}, layers: [], warnings: gone });
  }
  const read = readEnvironment(environment);
  if (Object.keys(read.values).length === 0) {
    throw new ConfigError(path ?? 'configuration', [
      path === undefined
        ? 'no configuration file is given; create one with --generate-sample-config'
        : 'no such file or directory',
    ]);
  }
  return {
    name: path ?? 'environment',
    tree: withSrvNames(withUrlLogin(read.values)),
    layers: read.layers,
    warnings: [...gone, ...read.warnings],
  };
}

type Text = readonly [name: string, content: string];

function sourceOf(name: string, texts: readonly Text[], variables: EnvironmentRead): Source {
  const warnings: string[] = [];
  const files: [string, Tree][] = [];
  let merged: Tree = {};
  for (const [file, content] of texts) {
    const tree = parseYaml(content, file, warnings);
    files.push([file, withoutNulls(tree)]);
    merged = patched(merged, tree, (path, value) => {
      // A heading whose entries are all commented out is null too.
      if (typeof value === 'object' && value !== null)
        warnings.push(
          `${file}: ${path} has no value, which removes the settings that earlier files made in it`,
        );
    });
  }
  const written = renamed([[name, withoutNulls(merged)]])[0]?.[1] ?? {};
  return {
    name,
    tree: withSrvNames(withUrlLogin(overlay(written, variables.values))),
    layers: [...renamed(files), ...variables.layers],
    warnings: [...warnings, ...variables.warnings],
    emptyPostgresqlKeys: Object.entries(isObject(merged.postgresql) ? merged.postgresql : {})
      .filter(
        ([, value]) =>
          value === null || value === '' || (Array.isArray(value) && value.length === 0),
      )
      .map(([key]) => key),
  };
}

function exists(path: string): boolean {
  return (keptListing(path) ?? statSync(readable(path), { throwIfNoEntry: false })) !== undefined;
}

/** The file itself, or the YAML entries of a directory. */
export function filesAt(path: string): string[] {
  const kept = keptListing(path);
  if (kept === undefined && !statSync(readable(path)).isDirectory()) return [path];
  const names = kept ?? readdirSync(readable(path));
  return names.filter((name) => /\.ya?ml$/.test(name)).map((name) => join(path, name));
}

/** The limit on the size applies to the files of a folder together. */
function readPath(path: string): readonly Text[] {
  try {
    const files = filesAt(path).filter(
      (file) => file === path || statSync(readable(file)).isFile(),
    );
    if (files.length === 0)
      throw new ConfigError(path, ['no *.yml or *.yaml file in this directory']);
    let bytes = 0;
    return files.sort().map((file) => {
      const content = readLimited(file);
      bytes += Buffer.byteLength(content);
      if (bytes > MAX_BYTES) throw new ConfigError(path, [`the files together are ${TOO_LARGE}`]);
      return [file, content];
    });
  } catch (error) {
    if (error instanceof ConfigError) throw error;
    throw new ConfigError(path, [`cannot be read: ${messageOf(error)}`], { cause: error });
  }
}
