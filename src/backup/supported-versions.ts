/** Which versions of PostgreSQL a member's pgBackRest can archive and back up. */

import { messageOf } from '../base/errors.ts';
import { isAtLeast, postgresVersion } from '../base/program-versions.ts';
import type { Config } from '../config/config.ts';
import { runChild, type Task } from './task.ts';

/** Null: this member's pgBackRest supports the major version, or the member has no `tenure.backup`. */
export async function whyUnsupported(
  task: Task,
  config: Config,
  major: number,
): Promise<string | null> {
  if (config.tenure.backup === undefined) return null;
  try {
    const { stdout } = await runChild(task, {
      file: 'pgbackrest',
      args: ['version'],
      timeoutMs: 60_000,
    });
    return compareRelease(stdout, major);
  } catch (error) {
    task.signal.throwIfAborted();
    return messageOf(error);
  }
}

/** @param output of `pgbackrest version` */
export function compareRelease(output: string, major: number): string | null {
  const installed = /^pgBackRest (\d+(?:\.\d+)+)/.exec(output)?.[1];
  if (installed === undefined) return '"pgbackrest version" does not print a version';
  const needed = postgresVersion(major)?.pgbackrest;
  if (needed === undefined)
    return `Tenure does not know which release of pgBackRest supports PostgreSQL ${major}`;
  if (isAtLeast(installed, needed)) return null;
  return `pgBackRest ${installed} cannot archive or back up PostgreSQL ${major}; install pgBackRest ${needed} or later, the same release on all members`;
}
