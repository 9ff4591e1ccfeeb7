/** Whether this member can use its repository. Nothing stays there. */

import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Clock } from '../base/clock.ts';
import { isContainerMachine, notOnVolume } from '../base/container.ts';
import { messageOf } from '../base/errors.ts';
import { readIfThere, temporaryFolder } from '../base/files.ts';
import { installAdvice } from '../base/packages.ts';
import { shellLine } from '../base/shell.ts';
import { chownAdvice } from '../base/system-commands.ts';
import { currentUserName } from '../base/users/account.ts';
import { repositoriesOf, repositoryPath } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { readSystemIdentifier } from '../postgres/wal/controlbytes.ts';
import { lastingPushError } from './archiver.ts';
import { readCatalog } from './catalog.ts';
import { optionOf, PgBackRest, sectionOf } from './pgbackrest.ts';
import { isFormerSystem } from './stanza.ts';
import { compareRelease } from './supported-versions.ts';
import { runChild, type Task } from './task.ts';

const LIMIT_MS = 8000;
/** Seconds. pgBackRest retries for this long before it reports the cause. */
const IO_TIMEOUT = 2;
/** One process, so that a time limit leaves no file behind. The fencing process needs Perl anyway. */
const CREATE_AND_DELETE = 'open(my $file, ">", $ARGV[0]) or die "$!\\n"; unlink $ARGV[0]';

export interface AccessOptions {
  /** The cluster has backups, so a member that sees no stanza does not share the repository. */
  readonly expectsStanza?: boolean;
  readonly limitMs?: number;
  /** Also report why this member's archiver fails. A repository that can be read may still refuse a file. */
  readonly withArchiver?: boolean;
}

/** Null: all repositories are usable, or backups are off. Never rejects. */
export async function backupProblem(clock: Clock, config: Config): Promise<string | null> {
  const all = repositoriesOf(config);
  const [first, second] = await Promise.all(all.map((one) => repositoryProblem(clock, one)));
  return [first, second && `repository 2: ${second}`].filter(Boolean).join('; ') || null;
}

/** @param config one of `repositoriesOf` */
export async function repositoryProblem(
  clock: Clock,
  config: Config,
  { expectsStanza = false, limitMs = LIMIT_MS, withArchiver = false }: AccessOptions = {},
): Promise<string | null> {
  const stop = new AbortController();
  const task = { clock, signal: stop.signal, progress: () => undefined };
  // A program that waits for a dead mount may not end, so it is not awaited.
  const late = clock.wait(limitMs, stop.signal).then(() => noAnswer(limitMs));
  const examined = examine(task, config, expectsStanza).then(async (problem) => {
    if (problem !== null || !withArchiver) return problem;
    const error = await lastingPushError(config, clock.wall().getTime());
    return error && (await withTool(config, async (tool) => tool.mask(error)));
  });
  return await Promise.race([examined, late])
    .catch((error: NodeJS.ErrnoException) =>
      error.code === 'ENOSPC' ? noRoom() : messageOf(error),
    )
    .finally(() => stop.abort());
}

/** The check itself writes only there. */
export const noRoom = (): string =>
  `the backup repository cannot be checked, because ${tmpdir()} is full`;

export const noAnswer = (limitMs: number): string =>
  `the backup repository does not answer within ${limitMs / 1000} s`;

async function examine(task: Task, config: Config, expectsStanza: boolean): Promise<string | null> {
  const { data_dir: dataDir } = config.postgresql;
  const major = await readIfThere(join(dataDir, 'PG_VERSION'));
  const local =
    (await programProblem(task, major === null ? null : Number(major))) ??
    (await directoryProblem(task, config)) ??
    (await volumeProblem(task, config));
  if (local !== null) return local;
  return await withTool(withIoTimeout(config, IO_TIMEOUT), async (tool) => {
    const catalog = await readCatalog(task, tool);
    if (catalog === null)
      return expectsStanza
        ? `the backup repository has no stanza ${tool.stanza} here; all members must mount the same one`
        : null;
    // A member that is still being cloned has no control file.
    const own = await readSystemIdentifier(dataDir).catch(() => null);
    const isOwn = own === null || catalog.systemIdentifier === Number(own);
    if (isOwn || expectsStanza || isFormerSystem(config, catalog)) return null;
    return `stanza ${tool.stanza} belongs to another database system; set tenure.backup.stanza to an unused name`;
  });
}

/** @param major PostgreSQL's version, if it is known */
export async function programProblem(task: Task, major: number | null): Promise<string | null> {
  try {
    const { stdout } = await runChild(task, { file: 'pgbackrest', args: ['version'] });
    return major === null ? null : compareRelease(stdout, major);
  } catch (error) {
    if (!messageOf(error).includes('not installed')) throw error;
    return `pgbackrest is not installed: ${installAdvice('pgbackrest')}`;
  }
}

export function isDirectoryRepository(config: Config): boolean {
  return ['posix', 'cifs'].includes(optionOf(sectionOf(config), 'repo1-type') ?? 'posix');
}

export async function directoryProblem(task: Task, config: Config): Promise<string | null> {
  if (!isDirectoryRepository(config)) return null;
  return await whyUnwritable(task, repositoryPath(sectionOf(config)));
}

async function volumeProblem(task: Task, config: Config): Promise<string | null> {
  if (!isContainerMachine() || !isDirectoryRepository(config)) return null;
  const path = repositoryPath(sectionOf(config));
  const { stdout } = await runChild(task, { file: 'stat', args: ['-Lc', '%d', '--', '/', path] });
  const [root, repository] = stdout.split('\n');
  return root === repository ? notOnVolume(path) : null;
}

/**
 * A child process asks, because a dead mount would block a thread of the daemon for ever. It creates a file, because
 * the `test -w` of uutils looks only at the mode.
 */
export async function whyUnwritable(task: Task, path: string): Promise<string | null> {
  const test = async (...args: string[]): Promise<boolean> =>
    (await runChild(task, { file: 'test', args })).exitCode === 0;
  const probe = join(path, `.tenure-${randomUUID()}`);
  const { exitCode, stderr } = await runChild(task, {
    file: 'perl',
    args: ['-e', CREATE_AND_DELETE, '--', probe],
  });
  // A full repository must not keep a machine from being restored or joined. Archiving reports it.
  if (exitCode === 0 || /No space left|quota exceeded/i.test(stderr)) return null;
  const user = currentUserName();
  if (!(await test('-e', path)))
    return `${path} does not exist, or ${user} cannot reach it; check the path and the mount`;
  if (!(await test('-d', path))) return `${path} is not a directory`;
  if (/Read-only file system/.test(stderr))
    return `${user} cannot write to ${path}, because it is mounted read-only`;
  const remedy = (await test('-O', path))
    ? 'check its mode'
    : chownAdvice(shellLine(['chown', user, path]));
  return `${user} cannot write to ${path}; ${remedy}`;
}

export function withIoTimeout(config: Config, seconds: number): Config {
  const section = sectionOf(config);
  const backup = { ...section, options: { ...section.options, 'io-timeout': seconds } };
  return { ...config, tenure: { ...config.tenure, backup } };
}

/** Runs pgBackRest with a temporary configuration file, and so leaves the daemon's alone. */
export async function withTool<T>(
  config: Config,
  work: (tool: PgBackRest) => Promise<T>,
): Promise<T> {
  await using folder = await temporaryFolder('tenure-');
  return await work(await PgBackRest.open(config, folder.path));
}
