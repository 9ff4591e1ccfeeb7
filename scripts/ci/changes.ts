/** What has changed lately. CI gets a clone without a base commit, so the commits' own times set the range. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/** Commits are pushed in series of up to three hours. */
const RANGE_SECONDS = 4 * 3600;
/** A late fix after a failed run must not hide the work that it follows. */
const LEAST_COMMITS = 20;

export interface Changes {
  /** The newest commit that does not count. */
  readonly base: string;
  /** The files in which the work tree differs from it, deleted and untracked ones included. */
  readonly files: readonly string[];
}

/**
 * @param base replaces the range
 * @returns null if the history does not tell, as in a shallow clone or without git
 * @throws Error `base` is no commit
 */
export function changesIn(root: string, base?: string): Changes | null {
  const git = (...args: readonly string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', stdio: 'pipe', maxBuffer: 2 ** 28 });
  try {
    // Otherwise git would answer for a repository around this folder.
    if (!existsSync(join(root, '.git'))) throw new Error('no repository');
    const start = base ?? baseIn(git('log', '--first-parent', '--format=%H %ct', 'HEAD', '--'));
    if (start === undefined) return null;
    const commit = git('rev-parse', '--verify', '--end-of-options', `${start}^{commit}`).trim();
    const names =
      git('diff', '--name-only', '--no-renames', '-z', commit, '--') +
      git('ls-files', '--others', '--exclude-standard', '-z');
    return { base: commit.slice(0, 12), files: names.split('\0').filter(Boolean) };
  } catch (cause) {
    if (base === undefined) return null;
    throw new Error(`TENURE_CI_BASE: found "${base}"; allowed: a commit of this checkout`, {
      cause,
    });
  }
}

function baseIn(log: string): string | undefined {
  const commits = log.split('\n').flatMap((line) => (line ? [line.split(' ')] : []));
  const since = Number(commits[0]?.[1]) - RANGE_SECONDS;
  const recent = commits.findLastIndex(([, time]) => Number(time) >= since) + 1;
  return commits[Math.max(recent, LEAST_COMMITS)]?.[0];
}
