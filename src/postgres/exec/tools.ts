/** Which executables to run: the configured folder, PATH, or Debian's or Red Hat's folder for the right version. */

import { accessSync, constants, readdirSync, realpathSync } from 'node:fs';
import { basename, delimiter, join } from 'node:path';
import { isImage } from '../../base/container.ts';
import { NEWEST_VERSION, OLDEST_VERSION } from '../../base/program-versions.ts';
import { PostgresError } from '../postgres.ts';
import { readVersions, recordedBinDir, type Versions } from './versions.ts';

export type ToolName =
  | 'postgres'
  | 'initdb'
  | 'pg_checksums'
  | 'pg_controldata'
  | 'pg_basebackup'
  | 'pg_config'
  | 'pg_ctl'
  | 'pg_dump'
  | 'pg_resetwal'
  | 'pg_restore'
  | 'pg_rewind'
  | 'pg_upgrade'
  | 'pg_waldump'
  | 'vacuumdb';

export class Tools {
  readonly #binDir: string;
  readonly #names: Readonly<Record<string, string>>;
  readonly #versions: Versions | null;

  /** @param stateDir of the member, whose upgrades then override `binDir` @throws PostgresError */
  constructor(binDir = '', names: Readonly<Record<string, string>> = {}, stateDir?: string) {
    this.#versions = stateDir === undefined ? null : readVersions(stateDir);
    this.#binDir = binDir;
    this.#names = names;
  }

  /** Name of the executable, without its folder. */
  nameOf(tool: ToolName): string {
    return this.#names[tool] ?? tool;
  }

  /**
   * @param version major version of the data directory; null when there is none yet
   * @throws PostgresError the tool was not found
   */
  find(tool: ToolName, version: number | null): string {
    const name = this.nameOf(tool);
    if (name.includes('/')) return name;
    const folders = this.#folders(version);
    for (const folder of folders) {
      const path = join(folder, name);
      if (executable(path)) return path;
    }
    throw new PostgresError(`${name} was not found in ${folders.join(', ')} (postgresql.bin_dir)`);
  }

  /** Every executable of that name in the folders that {@link find} searches, in its order. */
  findAll(tool: ToolName, version: number | null): string[] {
    return this.#folders(version)
      .map((folder) => join(folder, this.nameOf(tool)))
      .filter(executable);
  }

  /** Returns one error message for each tool that is not found. */
  missing(wanted: readonly ToolName[], version: number | null): string[] {
    return wanted.flatMap((tool) => {
      try {
        this.find(tool, version);
        return [];
      } catch (error) {
        if (!(error instanceof PostgresError)) throw error;
        return [error.message];
      }
    });
  }

  #folders(version: number | null): string[] {
    const named = recordedBinDir(this.#versions, this.#binDir, version) ?? this.#binDir;
    if (named !== '') return [named];
    const path = (process.env.PATH ?? '').split(delimiter).filter((folder) => folder !== '');
    // The image's PATH names the version for new clusters, also if the image has a second one.
    if (isImage() && version !== null) return [...packagedBinDirs(version), ...path];
    return [...path, ...packagedBinDirs(version)];
  }
}

/** @param version null: all that are installed, the newest first */
export function packagedBinDirs(version: number | null, usr = '/usr'): string[] {
  const debian = join(usr, 'lib/postgresql');
  const installed = [...versionsIn(debian, /^(\d+)$/), ...versionsIn(usr, /^pgsql-(\d+)$/)]
    .filter((one) => version === null || one.version === version)
    .sort((a, b) => b.version - a.version)
    .map(({ binDir }) => binDir);
  return installed.length > 0 || version === null ? installed : [join(debian, `${version}/bin`)];
}

function versionsIn(folder: string, pattern: RegExp): { version: number; binDir: string }[] {
  try {
    return readdirSync(folder)
      .map((name) => ({
        version: Number(pattern.exec(name)?.[1]),
        binDir: join(folder, name, 'bin'),
      }))
      .filter(({ version }) => Number.isInteger(version));
  } catch {
    return [];
  }
}

function executable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    // Debian's wrapper on PATH chooses a version by rules of its own.
    return basename(realpathSync(path)) !== 'pg_wrapper';
  } catch {
    return false;
  }
}

/** Parses the major version from `postgres (PostgreSQL) 15.20 (Debian …)`. Returns null for other text. */
export function parseVersion(text: string): number | null {
  const match = /\(PostgreSQL\) (\d+)/.exec(text);
  return match === null ? null : Number(match[1]);
}

/** @throws PostgresError the version is too old */
export function refuseOld(version: number): void {
  if (version >= OLDEST_VERSION) return;
  throw new PostgresError(tooOld(version));
}

export function tooOld(version: number): string {
  return `PostgreSQL ${version} is not supported: Tenure works with ${OLDEST_VERSION} to ${NEWEST_VERSION}`;
}
