/**
 * `versions.json` in the state directory: where `tenurectl upgrade` found the programs of each major version.
 * It lets a member change its version without a change to its configuration file.
 */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { z } from 'zod';
import { messageOf } from '../../base/errors.ts';
import { isMissing, writeAtomically } from '../../base/files.ts';
import { PostgresError } from '../postgres.ts';

export interface Versions {
  /** The major version of the cluster. */
  readonly current: number;
  /** By major version. */
  readonly binDirs: Readonly<Record<string, string>>;
  /** The system identifiers that the cluster had before an upgrade or a rollback, oldest first. */
  readonly formerSystems: readonly string[];
}

const fileIn = (stateDir: string): string => join(stateDir, 'versions.json');

/** Null: this member has had no upgrade. @throws PostgresError the file is unreadable */
export function readVersions(stateDir: string): Versions | null {
  try {
    const stored: unknown = JSON.parse(readFileSync(fileIn(stateDir), 'utf8'));
    const binDirs = z.record(z.string(), z.string());
    return z
      .object({ current: z.int(), binDirs, formerSystems: z.array(z.string()) })
      .parse(stored);
  } catch (error) {
    // A user who may not enter the directory cannot run this member's server either.
    if (isMissing(error) || (error as NodeJS.ErrnoException).code === 'EACCES') return null;
    const why = error instanceof z.ZodError ? 'its content is invalid' : messageOf(error);
    throw new PostgresError(
      `cannot read ${fileIn(stateDir)} (${why}); delete it, and set postgresql.bin_dir to the programs of the cluster's version`,
    );
  }
}

export async function writeVersions(stateDir: string, versions: Versions): Promise<void> {
  await writeAtomically(fileIn(stateDir), `${JSON.stringify(versions)}\n`, 0o600);
}

/** A `bin_dir` that the record does not know was set after the upgrade, and so is the operator's choice. */
export function recordedBinDir(
  versions: Versions | null,
  configured: string,
  version: number | null,
): string | undefined {
  if (versions === null) return undefined;
  const applies =
    configured === '' || Object.values(versions.binDirs).includes(resolve(configured));
  return applies ? versions.binDirs[version ?? versions.current] : undefined;
}
