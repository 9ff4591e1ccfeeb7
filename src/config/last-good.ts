/**
 * Keeps the last valid configuration in the state directory. A daemon that restarts with an invalid file uses that copy
 * instead of leaving PostgreSQL unmanaged, unless the file names another cluster, member or data directory.
 */

import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { orElse } from '../base/errors.ts';
import { makePrivateFolder, replaceWithoutSync } from '../base/files.ts';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import type { Config } from './config.ts';
import { ConfigError } from './errors.ts';
import type { Environment } from './input/file-variables.ts';
import { readHead } from './input/limited-file.ts';
import { readSource } from './input/read.ts';
import { type Loaded, loadTree } from './load.ts';
import { overlay } from './merge.ts';

const FILE = 'last-good.json';

interface Kept {
  /** File or folder that it was read from, absolute; '' for the environment alone. */
  readonly source: string;
  /** Used only in messages. */
  readonly savedAt: string;
  readonly tree: Tree;
}

/** Never rejects, and returns whether the copy was written. The file is private because it holds passwords. */
export async function keepLastGood(
  path: string | undefined,
  { config, tree }: Loaded,
  now: Date,
): Promise<boolean> {
  const folder = config.tenure.state_dir;
  const kept: Kept = { source: sourceOf(path), savedAt: now.toISOString(), tree };
  try {
    await makePrivateFolder(folder);
    await replaceWithoutSync(join(folder, FILE), JSON.stringify(kept), 0o600);
    return true;
  } catch {
    return false;
  }
}

/** Returns the copy that was saved for the same file and member, or null. */
export function lastGood(
  path: string | undefined,
  environment: Environment,
): (Loaded & { readonly savedAt: string }) | null {
  const found = clues(path, environment);
  const kept = found.stateDir === null ? null : readKept(join(found.stateDir, FILE));
  if (kept === null || kept.source !== sourceOf(path)) return null;
  try {
    const name = `${path ?? 'environment'} (last good configuration)`;
    const loaded = loadTree(
      { name, layers: [], ...withoutMisreadPassword(kept.tree, path) },
      environment,
    );
    return fits(found, loaded.config) ? { ...loaded, savedAt: kept.savedAt } : null;
  } catch (error) {
    if (error instanceof ConfigError) return null;
    throw error;
  }
}

/** A stored copy may have the empty password for `password: !Secret`, which YAML reads as a tag. */
function withoutMisreadPassword(
  tree: Tree,
  path: string | undefined,
): Pick<Loaded, 'tree' | 'warnings'> {
  const empty = valueAt(tree, ['restapi', 'authentication', 'password']) === '';
  if (!empty || !/password:\s+[!|>]/.test(textOf(path ?? ''))) return { tree, warnings: [] };
  return {
    tree: overlay(tree, { restapi: { authentication: { password: randomUUID() } } }),
    warnings: [
      'the REST API refuses all requests that need a password, because the last good configuration has an empty one; put restapi.authentication.password in quotes and reload',
    ],
  };
}

function sourceOf(path: string | undefined): string {
  return path === undefined ? '' : resolve(path);
}

/** The identity that can still be read from an invalid file. Null: the key was not found. */
interface Clues {
  readonly stateDir: string | null;
  readonly dataDir: string | null;
  readonly scope: string | null;
  readonly name: string | null;
}

function fits(found: Clues, { scope, name, postgresql }: Config): boolean {
  return (
    (found.scope ?? scope) === scope &&
    (found.name ?? name) === name &&
    resolve(found.dataDir ?? postgresql.data_dir) === postgresql.data_dir
  );
}

function clues(path: string | undefined, environment: Environment): Clues {
  const tree = readable(path, environment);
  const text = tree === null && path !== undefined ? textOf(path) : '';
  const textAt = (...at: string[]): string | null => {
    const value = tree === null ? lineIn(text, at) : valueAt(tree, at);
    return typeof value === 'string' || typeof value === 'number' ? String(value) : null;
  };
  const dataDir = textAt('postgresql', 'data_dir');
  const stateDir = textAt('tenure', 'state_dir') ?? (dataDir === null ? null : `${dataDir}.tenure`);
  return {
    stateDir: stateDir === null ? null : resolve(stateDir),
    dataDir,
    scope: textAt('scope'),
    name: textAt('name'),
  };
}

function readable(path: string | undefined, environment: Environment): Tree | null {
  try {
    return readSource(path, environment).tree;
  } catch (error) {
    if (error instanceof ConfigError) return null;
    throw error;
  }
}

function textOf(path: string): string {
  return orElse(() => readHead(path).toString('utf8'), '');
}

/** Finds a key in invalid YAML, by searching for a plain `key: value` line. */
function lineIn(text: string, at: readonly string[]): string | null {
  const indent = at.length === 1 ? '' : '[ ]+';
  const line = new RegExp(`^${indent}${at.at(-1)}:[ ]*(\\S+)[ ]*(?:#.*)?$`, 'm').exec(text);
  return line?.[1]?.replace(/^(['"])(.*)\1$/, '$2') ?? null;
}

function readKept(file: string): Kept | null {
  const kept: unknown = orElse(() => JSON.parse(readFileSync(file, 'utf8')), null);
  if (!isObject(kept) || !isObject(kept.tree) || typeof kept.source !== 'string') return null;
  return { source: kept.source, savedAt: String(kept.savedAt), tree: kept.tree };
}
