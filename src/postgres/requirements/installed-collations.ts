/** Finds the collation versions that a machine provides, before it has any data. */

import { join } from 'node:path';
import type { Clock } from '../../base/clock.ts';
import { temporaryFolder } from '../../base/files.ts';
import type { CollationVersions } from '../../core/model/collations.ts';
import { privateArguments } from '../conf/private-settings.ts';
import { runOrThrow } from '../exec/run.ts';
import { providedVersionIn, providedVersionStatements } from '../sql/collations.ts';

const TIMEOUT_MS = 120_000;
const ICU = 'ICU ';

interface Programs {
  readonly binDir: string;
  readonly version: number;
  readonly clock: Clock;
}

/**
 * Each collation of which this machine provides another version, as part of a sentence.
 * @throws Error a version cannot be found out
 */
export async function collationDifferences(
  needed: CollationVersions,
  programs: Programs,
): Promise<string[]> {
  const names = Object.keys(needed);
  const provided = {
    ...(names.includes('libc') && { libc: await libcVersion(programs) }),
    ...(await icuVersions(
      names.filter((name) => name.startsWith(ICU)),
      programs,
    )),
  };
  return Object.entries(provided)
    .filter(([name, version]) => version !== needed[name])
    .map(([name, version]) => `${name} is ${version} here and ${needed[name]} in the cluster`);
}

/** PostgreSQL takes the version of glibc for every one of its locales. */
export async function libcVersion({ clock }: Pick<Programs, 'clock'>): Promise<string> {
  const request = { clock, timeoutMs: TIMEOUT_MS, cwd: '/' };
  const { stdout } = await runOrThrow({ ...request, file: 'getconf', args: ['GNU_LIBC_VERSION'] });
  return stdout.replace('glibc', '').trim();
}

/** Only PostgreSQL knows which ICU it uses, so this asks an empty cluster in a temporary directory. */
async function icuVersions(
  names: readonly string[],
  { binDir, version, clock }: Programs,
): Promise<CollationVersions> {
  if (names.length === 0) return {};
  await using folder = await temporaryFolder('tenure-collations-');
  const request = { clock, timeoutMs: TIMEOUT_MS, cwd: '/' };
  const args = ['-D', folder.path, '--no-sync', '--no-locale', '--encoding=UTF8', '--auth=reject'];
  await runOrThrow({ ...request, file: join(binDir, 'initdb'), args });
  const found: Record<string, string> = {};
  for (const name of names) {
    const { stdout } = await runOrThrow({
      ...request,
      file: join(binDir, 'postgres'),
      args: ['--single', '-F', '-D', folder.path, ...privateArguments(version), '--', 'template1'],
      input: `${providedVersionStatements('i', name.slice(ICU.length)).join('\n')}\n`,
    });
    found[name] = providedVersionIn(stdout) || 'missing';
  }
  return found;
}
