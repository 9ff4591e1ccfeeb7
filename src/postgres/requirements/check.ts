/** Compares this machine with what a copy of a server needs. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { failureOf, run } from '../exec/run.ts';
import { localeAdvice, moduleAdvice, serverAdvice } from './packages.ts';
import type { Requirements } from './read.ts';

const TIMEOUT_MS = 30_000;
const NAMED_DATABASES = 3;

export interface Installation {
  /** Undefined: this version of PostgreSQL is not installed, so none of its modules is. */
  readonly binDir: string | undefined;
  readonly version: number;
  readonly clock: Clock;
}

/** Everything that is missing, each with its package. */
export async function requirementProblems(
  requirements: Requirements,
  installation: Installation,
): Promise<string[]> {
  const { binDir, version, clock } = installation;
  const problems = await moduleProblems(requirements, installation);
  for (const locale of requirements.locales) {
    const args = [`LC_ALL=${locale}`, 'locale', 'charmap'];
    // It warns of an unknown locale, and succeeds.
    if (
      (await run({ file: 'env', args, clock, timeoutMs: TIMEOUT_MS, cwd: '/' })).stderr.includes(
        'LC_ALL',
      )
    )
      problems.push(`the locale ${locale} is not installed: ${localeAdvice(locale)}`);
  }
  const server = binDir && join(binDir, 'postgres');
  if (requirements.icu && server && !(await readFile(server)).includes('ucol_strcoll'))
    problems.push(
      `the cluster uses ICU collations, but ${server} was built without ICU: ${serverAdvice(version)}`,
    );
  return problems;
}

async function moduleProblems(
  { extensions, libraries, folders }: Requirements,
  { binDir, version, clock }: Installation,
): Promise<string[]> {
  if (extensions.length + libraries.length === 0) return [];
  const args = ['--sharedir', '--pkglibdir'];
  const result = binDir
    ? await run({ file: join(binDir, 'pg_config'), args, clock, timeoutMs: TIMEOUT_MS, cwd: '/' })
    : null;
  if (result !== null && result.exitCode !== 0)
    return [`the extensions cannot be checked: ${failureOf(result)}`];
  const [share = '/nonexistent', lib = share] = result?.stdout.split('\n') ?? [];
  const hasLibrary = (name: string): boolean =>
    (name.includes('/') ? [name] : [lib, ...folders].map((folder) => join(folder, name)))
      .map((path) => path.replace(/^\$libdir/, () => lib))
      .some((path) => existsSync(path) || existsSync(`${path}.so`));
  const missing = extensions.filter(
    ({ name }) =>
      ![share, ...folders].some((one) => existsSync(join(one, 'extension', `${name}.control`))),
  );
  return [
    ...missing.map(({ name, databases }) => {
      const users = databases.slice(0, NAMED_DATABASES).join(', ');
      const more = databases.length > NAMED_DATABASES ? ' and others' : '';
      return `the extension ${name} (in ${users}${more}) is not installed: ${moduleAdvice(name, version)}`;
    }),
    ...libraries
      .filter((name) => !hasLibrary(name))
      .map((name) => name.replace(/^\$libdir\/|\.so$/g, ''))
      .filter((name) => !missing.some((one) => one.name === name))
      .map((name) => `the library ${name} is not installed: ${moduleAdvice(name, version)}`),
  ];
}
