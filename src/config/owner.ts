/** A configuration names programs and files, so root acts on it as the user who can change it. */
import { join, resolve } from 'node:path';
import { orElse } from '../base/errors.ts';
import { isObject, type Tree, valueAt } from '../base/objects.ts';
import { type Account, accountOf, findAccount } from '../base/users/account.ts';
import { keepFiles, keepListing, keepPipes } from '../base/users/kept-files.ts';
import { controllerOf, controlOf, isOperator } from '../base/users/path-control.ts';
import type { Environment } from './input/file-variables.ts';
import { filesAt, readSource } from './input/read.ts';

const FILE_VARIABLE = /^(TENURE|PATRONI)_.*(FILE|CERT|KEY)$/;
const CERTIFICATE_KEY = /^(cacert|cert|key|cafile|certfile|keyfile|ssl(rootcert|cert|key|crl))$/;

/**
 * As root: chooses the user to become, and keeps readable for that user what the operator has named.
 * @param paths the configurations, the local one first. Undefined: the environment alone.
 * @param files further files that the command reads
 * @returns null if only root controls all of them
 */
export function prepareOwner(
  paths: readonly (string | undefined)[],
  files: readonly string[],
  environment: Environment,
): Account | null {
  const variables = Object.entries(environment).filter(([name]) => FILE_VARIABLE.test(name));
  const named = [...files, ...variables.flatMap(([, path]) => path || [])];
  keepPipes([...paths, ...named]);
  let owner: Account | null = null;
  for (const path of paths) {
    // The command reads the configuration again, and reports an error then.
    const own = path === undefined ? [] : [path, ...orElse(() => filesAt(path), [])];
    const controller = controllerOf(own);
    // Root does not parse another user's file, or open the files that it names.
    const tree = controller === null ? orElse(() => readSource(path, environment).tree, {}) : {};
    owner ??= controller ?? memberOwner(tree);
    named.push(...own, ...certificatesIn(tree));
  }
  owner ??= ownerOfFiles(named);
  if (owner === null) return null;
  for (const path of paths) if (path !== undefined) keepListing(path);
  keepFiles(named, owner);
  return owner;
}

/** Root's own file for a member still leads to files of the daemon's user: versions.json overrides bin_dir. */
function memberOwner(tree: Tree): Account | null {
  if (tree.postgresql === undefined) return null;
  const pathAt = (...keys: string[]): string[] => {
    const value = valueAt(tree, keys);
    return typeof value === 'string' && value !== '' ? [resolve(value)] : [];
  };
  const data = pathAt('postgresql', 'data_dir');
  const state = [...pathAt('tenure', 'state_dir'), ...data.map((path) => `${path}.tenure`)];
  const places = [...data, ...state.slice(0, 1).map((path) => join(path, 'versions.json'))];
  return (
    controllerOf(places) ??
    controllerOf(pathAt('postgresql', 'bin_dir').map((path) => join(path, 'postgres'))) ??
    ownerOfFiles(places) ??
    findAccount('postgres')
  );
}

/** postgres if it controls one of the files, else the user who ran sudo if that user does. */
function ownerOfFiles(files: readonly string[]): Account | null {
  const accounts = files.flatMap((path) => controlOf(path).uids).map(accountOf);
  const postgres = accounts.find(({ name }) => name === 'postgres');
  return postgres ?? accounts.find(({ uid }) => isOperator(uid)) ?? null;
}

function certificatesIn(tree: Tree): string[] {
  return Object.entries(tree).flatMap(([key, value]) => {
    if (isObject(value)) return certificatesIn(value);
    return typeof value === 'string' && value !== '' && CERTIFICATE_KEY.test(key) ? [value] : [];
  });
}
