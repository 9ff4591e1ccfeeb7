/** Finds the settings that PostgreSQL rejects, by dry runs of `postgres -C`. */

import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { failureOf, run } from '../exec/run.ts';
import { PostgresError } from '../postgres.ts';
import { settingLine } from './conftext.ts';

const DRY_RUN_MS = 5000;
/** Limit on dry runs, each of which finds one invalid setting. */
const MAX_DRY_RUNS = 50;

export interface DryRun {
  readonly clock: Clock;
  /** The postgres executable for the data directory's version. */
  readonly postgres: string;
  readonly dataDir: string;
  /** The test file. It lies beside the real one, so that includes resolve. */
  readonly path: string;
}

/**
 * Returns the rejected settings with PostgreSQL's reasons. Errors elsewhere, such as in the user's own files, are
 * not returned, because Tenure cannot omit them.
 * @param textWithout builds the file without the given settings
 * @param names the settings that may be omitted
 * @throws PostgresError if a dry run does not complete
 */
export async function findRejectedSettings(
  dry: DryRun,
  textWithout: (names: ReadonlySet<string>) => string,
  names: ReadonlySet<string>,
): Promise<ReadonlyMap<string, string>> {
  const rejected = new Map<string, string>();
  try {
    while (rejected.size < MAX_DRY_RUNS) {
      const left = new Set(rejected.keys());
      await writeFile(dry.path, textWithout(left), { mode: 0o600 });
      const result = await run({
        file: dry.postgres,
        // Without --lc_messages=C, the file's own setting would translate the messages parsed here.
        args: [
          ...['-C', 'data_directory', '-D', dry.dataDir],
          ...[`--config-file=${dry.path}`, '--lc_messages=C'],
        ],
        clock: dry.clock,
        timeoutMs: DRY_RUN_MS,
      });
      if (result.exitCode === null) throw new PostgresError(failureOf(result, DRY_RUN_MS));
      const found = result.exitCode === 0 ? null : parseSettingError(result.stderr, dry.path);
      if (found === null || !names.has(found.name) || left.has(found.name)) break;
      // The hint that follows lists the valid units or values.
      const hint = /^.*\n.*\bHINT: +(.*)/.exec(result.stderr.split(found.why)[1] ?? '')?.[1];
      rejected.set(found.name, hint === undefined ? found.why : `${found.why}. ${hint}`);
    }
  } finally {
    await rm(dry.path, { force: true });
  }
  return rejected;
}

/** Like {@link findRejectedSettings}, for a file of only these settings in the empty directory `dataDir`. */
export function rejectedAmong(
  settings: readonly { readonly name: string; readonly value: string }[],
  clock: Clock,
  postgres: string,
  dataDir: string,
): Promise<ReadonlyMap<string, string>> {
  return findRejectedSettings(
    { clock, postgres, dataDir, path: join(dataDir, 'postgresql.conf') },
    (left) =>
      settings
        .filter(({ name }) => !left.has(name.toLowerCase()))
        .map(({ name, value }) => `${settingLine(name, value)}\n`)
        .join(''),
    new Set(settings.map(({ name }) => name.toLowerCase())),
  );
}

/** The first setting that an error message names, or null if none does. */
export function parseSettingError(
  stderr: string,
  path: string,
): { readonly name: string; readonly why: string } | null {
  for (const line of stderr.split('\n')) {
    const text = /\b(?:LOG|ERROR|FATAL):\s+(.*)$/.exec(line)?.[1];
    const name = text === undefined ? undefined : /parameter "([^"]+)"/.exec(text)?.[1];
    if (text === undefined || name === undefined) continue;
    return {
      name: name.toLowerCase(),
      why: text.replace(` in file "${path}"`, '').replace(/ line \d+$/, ''),
    };
  }
  return null;
}
