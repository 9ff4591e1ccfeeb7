/** Compares this machine with what a copy of a server needs. */

import { access, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { succeeds } from '../../base/attempt.ts';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Missing } from '../../protocol/inventory.ts';
import { run, runOrThrow } from '../exec/run.ts';
import { localeAdvice, moduleAdvice, serverAdvice } from './packages.ts';
import type { Requirements } from './read.ts';

const TIMEOUT_MS = 30_000;
const NAMED_DATABASES = 3;

type Needed = Omit<Requirements, 'unknown'>;

export interface Installation {
  /** Undefined: this version of PostgreSQL is not installed, so none of its modules is. */
  readonly binDir: string | undefined;
  readonly version: number;
  readonly clock: Clock;
}

/** Where an installation has its control files and its libraries. */
export interface ModuleFolders {
  readonly share: string;
  readonly lib: string;
}

/** Everything that is missing, each with its package. */
export async function requirementProblems(
  requirements: Requirements,
  { binDir, version, clock }: Installation,
): Promise<string[]> {
  const texts = (all: readonly Missing[]): string[] =>
    all.map(({ problem, advice }) => `${problem}: ${advice}`);
  const modules = async (): Promise<Missing[]> => {
    if (requirements.extensions.length + requirements.libraries.length === 0) return [];
    const folders = binDir ? await moduleFolders(join(binDir, 'pg_config'), clock) : NOT_INSTALLED;
    return await missingModules(requirements, folders, version);
  };
  const server = binDir && join(binDir, 'postgres');
  return [
    ...(await modules().then(texts, (error: unknown) => [
      `the extensions cannot be checked: ${messageOf(error)}`,
    ])),
    ...texts(await missingLocales(requirements, server, version, clock)),
  ];
}

const NOT_INSTALLED: ModuleFolders = { share: '/nonexistent', lib: '/nonexistent' };

/** @throws Error pg_config failed */
export async function moduleFolders(pgConfig: string, clock: Clock): Promise<ModuleFolders> {
  const args = ['--sharedir', '--pkglibdir'];
  const { stdout } = await runOrThrow({
    file: pgConfig,
    args,
    clock,
    timeoutMs: TIMEOUT_MS,
    cwd: '/',
  });
  const [share = '', lib = ''] = stdout.split('\n');
  return { share, lib };
}

/** @param server the program `postgres`, if it is installed */
export async function missingLocales(
  { locales, icu }: Needed,
  server: string | undefined,
  version: number,
  clock: Clock,
): Promise<Missing[]> {
  const missing: Missing[] = [];
  for (const locale of locales) {
    const args = [`LC_ALL=${locale}`, 'locale', 'charmap'];
    const { stderr } = await run({ file: 'env', args, clock, timeoutMs: TIMEOUT_MS, cwd: '/' });
    // It warns of an unknown locale, and succeeds.
    if (stderr.includes('LC_ALL'))
      missing.push(notInstalled(`the locale ${locale}`, localeAdvice(locale)));
  }
  if (icu && server && !(await readFile(server)).includes('ucol_strcoll'))
    missing.push({
      what: 'ICU',
      problem: `the cluster uses ICU collations, but ${server} was built without ICU`,
      advice: serverAdvice(version),
    });
  return missing;
}

/** An extension comes with the databases that use it. */
type MissingModule = Missing & { readonly databases?: readonly string[] };

/** The extensions and libraries. One that is missing as a whole is named once. */
export async function missingModules(
  { extensions, libraries, folders }: Needed,
  { share, lib }: ModuleFolders,
  version: number,
): Promise<MissingModule[]> {
  const absent = async (names: readonly string[]): Promise<string[]> => {
    const found: string[] = [];
    for (const name of names) {
      const paths = (name.includes('/') ? [name] : [lib, ...folders].map((one) => join(one, name)))
        .map((path) => path.replace(/^\$libdir/, () => lib))
        .flatMap((path) => [`${path}.so`, path]);
      if (!(await anyAccessible(paths))) found.push(name.replace(/^\$libdir\/|\.so$/g, ''));
    }
    return found;
  };
  const missing: MissingModule[] = [];
  const named = new Set<string>();
  for (const { name, databases, libraries: loaded } of extensions) {
    const more = databases.length > NAMED_DATABASES ? ' and others' : '';
    const users = ` (in ${databases.slice(0, NAMED_DATABASES).join(', ')}${more})`;
    const controls = [share, ...folders].map((one) => join(one, 'extension', `${name}.control`));
    const [advice, lacking] = [moduleAdvice(name, version), await absent(loaded)];
    if (!(await anyAccessible(controls))) {
      missing.push({ ...notInstalled(`the extension ${name}`, advice, users), databases });
      named.add(name);
    } else
      for (const library of lacking)
        missing.push(
          notInstalled(
            `the library ${library}`,
            `${advice}, in a version that has this library`,
            ` of the extension ${name}${users}`,
          ),
        );
    for (const library of lacking) named.add(library);
  }
  for (const name of new Set(await absent(libraries)))
    if (!named.has(name))
      missing.push(notInstalled(`the library ${name}`, moduleAdvice(name, version)));
  return missing;
}

function notInstalled(what: string, advice: string, usedBy = ''): Missing {
  return { what, problem: `${what}${usedBy} is not installed`, advice };
}

/** Asynchronous, because a daemon must outlast a disk that hangs. */
export async function anyAccessible(paths: readonly string[], mode?: number): Promise<boolean> {
  for (const path of paths) if (await succeeds(access(path, mode))) return true;
  return false;
}
