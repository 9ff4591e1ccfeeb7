/** The programs and files that settings name, and which of them this machine lacks. */
import { constants } from 'node:fs';
import { delimiter, join } from 'node:path';
import type { Missing } from '../../protocol/inventory.ts';
import { anyAccessible } from './check.ts';

/** A command may begin with one of these, which are no programs. */
const SHELL_WORD =
  /^(case|cd|command|eval|exec|exit|export|for|if|set|source|trap|ulimit|umask|unset|until|while)$/;

type Settings = Readonly<Record<string, unknown>>;

/** By the setting that names them. */
export type NamedFiles = Readonly<Record<'programs' | 'files', Readonly<Record<string, string>>>>;

/** The program with which each command begins, of the settings whose names match. */
export const programsIn = (settings: Settings, names: RegExp): Record<string, string> =>
  named(settings, names, /^(\/[\w./-]+|\w[\w.-]*)(?=\s|$)/);

/** A relative path is in the data directory, and comes with a clone. */
export const filesIn = (settings: Settings, names: RegExp): Record<string, string> =>
  named(settings, names, /^\/.*/);

function named(settings: Settings, names: RegExp, word: RegExp): Record<string, string> {
  return Object.fromEntries(
    Object.entries(settings).flatMap(([name, value]) => {
      const found = names.test(name) && typeof value === 'string' && word.exec(value)?.[0];
      return found ? [[name, found]] : [];
    }),
  );
}

/** @param user the name of the user that runs this process and PostgreSQL */
export async function missingFiles(
  { programs, files }: NamedFiles,
  binDir: string | undefined,
  user: string,
): Promise<Missing[]> {
  const folders = [
    ...(process.env.PATH ?? '').split(delimiter),
    binDir ?? '',
    '/usr/sbin',
    '/usr/bin',
  ].filter((one) => one.startsWith('/'));
  const missing: Missing[] = [];
  for (const [setting, program] of Object.entries(programs)) {
    const paths = program.startsWith('/') ? [program] : folders.map((one) => join(one, program));
    if (SHELL_WORD.test(program) || (await anyAccessible(paths, constants.X_OK))) continue;
    const problem = `${program}, which ${setting} runs, is not installed`;
    missing.push({ what: `the program of ${setting}`, problem, advice: null });
  }
  for (const [setting, path] of Object.entries(files)) {
    if (await anyAccessible([path], constants.R_OK)) continue;
    const problem = `${user} cannot read ${path} (${setting}); copy it from another machine`;
    missing.push({ what: `the file of ${setting}`, problem, advice: null });
  }
  return missing;
}
