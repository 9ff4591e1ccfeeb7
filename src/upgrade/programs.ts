import { dirname, resolve } from 'node:path';
import { isImage } from '../base/container.ts';
import { failureOf, type RunRequest, type RunResult, run } from '../postgres/exec/run.ts';
import { parseVersion, type ToolName, Tools } from '../postgres/exec/tools.ts';
import { readVersions } from '../postgres/exec/versions.ts';
import { type Parts, timeoutsOf } from '../postgres/parts.ts';
import { activityOf } from '../postgres/process/activity.ts';
import { serverAdvice } from '../postgres/requirements/packages.ts';
import { processesIn } from '../replacement/processes.ts';

const VERSION_MS = 10_000;

/** What a daemon needs, and then what an upgrade needs besides. */
const DAEMON_TOOLS = [
  'postgres',
  'pg_controldata',
  'pg_waldump',
  'pg_basebackup',
  'pg_rewind',
] as const;
const UPGRADE_TOOLS = [
  'initdb',
  'pg_upgrade',
  'pg_resetwal',
  'pg_ctl',
  'pg_config',
  'vacuumdb',
] as const;

/** The directory of an earlier upgrade, the present one with the version replaced, and those of Debian and Red Hat. */
function usualBinDirs(parts: Parts, version: number): string[] {
  const recorded = readVersions(parts.places.stateDir)?.binDirs[version];
  return [
    ...new Set([
      ...(recorded === undefined ? [] : [recorded]),
      presentBinDir(parts, null).replace(/\d+(?:\.\d+)*(?=\D*$)/, String(version)),
      `/usr/lib/postgresql/${version}/bin`,
      `/usr/pgsql-${version}/bin`,
    ]),
  ];
}

/** The programs that a daemon needs, in `named` or else in a usual directory. */
export function findBinDir(parts: Parts, version: number, named?: string): Promise<string> {
  return firstBinDir(parts, version, [...(named ? [named] : []), ...usualBinDirs(parts, version)]);
}

/** Also the programs of an upgrade. If the operator has named a directory, no other one is tried. */
export function findUpgradeBinDir(parts: Parts, version: number, named?: string): Promise<string> {
  const candidates = named === undefined ? usualBinDirs(parts, version) : [named];
  return firstBinDir(parts, version, candidates, UPGRADE_TOOLS);
}

/** The first directory that holds this version. @throws Error that names the directories */
async function firstBinDir(
  parts: Parts,
  version: number,
  candidates: readonly string[],
  more: readonly ToolName[] = [],
): Promise<string> {
  const others: string[] = [];
  for (const folder of candidates) {
    const found = await versionIn(parts, folder);
    if (found !== null && found !== version) others.push(`; ${folder} has PostgreSQL ${found}`);
    if (found !== version) continue;
    const [missing] = toolsIn(parts, folder).missing([...DAEMON_TOOLS, ...more], version);
    if (missing !== undefined) throw new Error(missing.replace(' (postgresql.bin_dir)', ''));
    return resolve(folder);
  }
  const install = isImage() ? serverAdvice(version) : 'install it';
  throw new Error(
    `PostgreSQL ${version} is not in ${candidates.join(' or ')}${others.join('')}; ${install}, or give --bin-dir the directory that holds the program postgres`,
  );
}

/** The directory of the programs that this daemon runs for the version. They may have been uninstalled. */
export function presentBinDir({ tools, options }: Parts, version: number | null): string {
  const isInstalled = tools.missing(['postgres'], version).length === 0;
  return resolve(isInstalled ? dirname(tools.find('postgres', version)) : options.binDir || '/');
}

export const toolsIn = ({ options }: Parts, binDir: string): Tools =>
  new Tools(binDir, options.binNames);

async function versionIn(parts: Parts, folder: string): Promise<number | null> {
  const tools = toolsIn(parts, folder);
  if (tools.missing(['postgres'], null).length > 0) return null;
  const file = tools.find('postgres', null);
  const result = await run({
    file,
    args: ['--version'],
    clock: parts.clock,
    timeoutMs: VERSION_MS,
  });
  return parseVersion(result.stdout);
}

export interface Work {
  readonly parts: Parts;
  readonly signal: AbortSignal;
  readonly onProgress: () => void;
}

/**
 * Runs a program in `cwd` for as long as anything there makes progress (rule S11).
 * @throws Error with the text that `explain` gives, or else the program's last output
 */
export async function runIn(
  { parts, signal, onProgress }: Work,
  cwd: string,
  request: Pick<RunRequest, 'file' | 'args' | 'env' | 'locale' | 'stdin'>,
  explain: (result: RunResult) => Promise<string | null> = async () => null,
): Promise<RunResult> {
  const result = await run({
    ...request,
    cwd,
    clock: parts.clock,
    signal,
    onProgress,
    stallMs: timeoutsOf(parts).stallMs,
    measure: () => activityOf(processesIn(cwd)),
  });
  onProgress();
  if (result.exitCode === 0 && !result.cancelled && !result.timedOut) return result;
  const ranToEnd = result.exitCode !== null && !result.cancelled && !result.timedOut;
  throw new Error((ranToEnd && (await explain(result))) || failureOf(result));
}
