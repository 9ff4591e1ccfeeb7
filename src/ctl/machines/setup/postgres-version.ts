/** Chooses among the installed versions of PostgreSQL. */
import { realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { NEWEST_VERSION, OLDEST_VERSION, postgresVersion } from '../../../base/program-versions.ts';
import { output } from '../../../machines/system/programs.ts';
import { parseVersion, Tools } from '../../../postgres/exec/tools.ts';
import { serverAdvice } from '../../../postgres/requirements/packages.ts';
import { wholeFrom } from '../option-values.ts';

const TOOLS = ['initdb', 'pg_controldata', 'pg_waldump', 'pg_basebackup', 'pg_rewind'] as const;

export interface FoundPostgres {
  readonly binDir?: string;
  /** For the operator, if the machine has several versions and none was asked for. */
  readonly notice?: string;
  readonly problems: string[];
}

/** Null: any supported version will do. @param ofBackup the version of the backup that is restored */
export function wantedVersion(option: string | undefined, ofBackup: number | null): number | null {
  if (option === undefined) return ofBackup;
  const version = wholeFrom('--postgres-version', option, OLDEST_VERSION, NEWEST_VERSION);
  if (ofBackup === null || ofBackup === version) return version;
  throw new Error(
    `--postgres-version is ${version}, but the backup is of PostgreSQL ${ofBackup}; restore it without that option, and then run tenurectl upgrade`,
  );
}

export async function majorVersionIn(binDir: string): Promise<number | null> {
  return parseVersion(await output(join(binDir, 'postgres'), '--version'));
}

/**
 * @param wanted the cluster's major version; null for the first supported one
 * @param servers the programs `postgres`: those in PATH, and then the packaged ones from the newest down
 */
export async function findPostgres(
  wanted: number | null,
  servers: readonly string[] = new Tools().findAll('postgres', wanted),
): Promise<FoundPostgres> {
  const paths = new Set(await Promise.all(servers.map((path) => realpath(path))));
  const unsuitable: string[] = [];
  for (const path of paths) {
    const version = parseVersion(await output(path, '--version')) ?? 0;
    if (wanted === null ? postgresVersion(version) === undefined : version !== wanted) {
      unsuitable.push(`${path} is PostgreSQL ${version}`);
      continue;
    }
    const binDir = dirname(path);
    const problems = new Tools(binDir).missing(TOOLS, version);
    const notice = `Using PostgreSQL ${version} in ${binDir}; --postgres-version chooses another.`;
    return { binDir, problems, ...(wanted === null && paths.size > 1 && { notice }) };
  }
  const fact =
    unsuitable.length === 0
      ? `PostgreSQL${wanted ? ` ${wanted}` : ''} is not installed`
      : `${unsuitable.join(' and ')}, but ${wanted ?? `${OLDEST_VERSION} to ${NEWEST_VERSION}`} is needed`;
  return { problems: [`${fact}: ${serverAdvice(wanted)}`] };
}
