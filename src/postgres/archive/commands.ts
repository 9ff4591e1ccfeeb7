/** Runs the operator's `archive_command` and `restore_command` the way PostgreSQL runs them. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { mkdir, open, readFile, realpath, rm, stat } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { PassThrough } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { promisify } from 'node:util';
import { createGunzip, gunzip } from 'node:zlib';
import { exists } from '../../base/files.ts';
import { failureOf, run } from '../exec/run.ts';
import { type Parts, timeoutsOf } from '../parts.ts';
import { PostgresError } from '../postgres.ts';
import { transferOf } from '../process/activity.ts';
import { effectiveSetting } from '../rewind/archive.ts';
import { isStub } from '../wal/history.ts';
import { sameUntilSwitch } from '../wal/switched-segment.ts';
import { isHistory, isSegment } from './wal-files.ts';

const MOST_DOUBLINGS = 6;

/**
 * How long a command may show no progress. The limit doubles with each attempt that it has ended, because another
 * process may be doing the work unseen, and a slow transfer must finish in the end.
 */
export function patienceMs(parts: Parts, stalls: number): number {
  return timeoutsOf(parts).stallMs * 2 ** Math.min(stalls, MOST_DOUBLINGS);
}

/** `doctor` reads the setting and the process from this sentence. */
export function commandHangs(setting: string, file: string, pid: number): string {
  return `${setting} hangs on ${file} in process ${pid}`;
}

/** A command was ended for lack of progress. */
export class CommandStalled extends PostgresError {}

export interface CommandOptions {
  /** How many earlier attempts have stalled. */
  readonly stalls?: number;
  readonly onStart?: (pid: number) => void;
}

export interface ArchiveSettings {
  readonly mode: string;
  readonly command: string;
  readonly library: string;
  readonly restoreCommand: string;
}

/** The settings that this member has as a primary. Works while PostgreSQL is stopped. */
export async function archiveSettings(parts: Parts): Promise<ArchiveSettings> {
  const { parameters, byRole, recoveryConf, archiveDefaults, drill } = parts.configuration.settings;
  const setting = async (name: string): Promise<string> =>
    byRole?.primary.parameters[name] ??
    recoveryConf[name] ??
    // PostgreSQL is asked, because the value may come from an included file or from ALTER SYSTEM.
    (await effectiveSetting(parts, name).catch(() => null)) ??
    parameters[name] ??
    archiveDefaults?.[name] ??
    '';
  return {
    mode: drill ? 'off' : await setting('archive_mode'),
    // Files from before a drill wait for its end, because its command would throw them away.
    command: drill === 'open' ? '' : await setting('archive_command'),
    library: await setting('archive_library'),
    // Without the wrapper, which would reject the damaged copy that a comparison is to find.
    restoreCommand:
      parts.configuration.recoveryCommands.restore_command ?? (await setting('restore_command')),
  };
}

/** @throws PostgresError */
export async function runArchiveCommand(
  parts: Parts,
  { command }: ArchiveSettings,
  path: string,
  options?: CommandOptions,
): Promise<void> {
  if (command === '') throw new PostgresError('archive_command is not set');
  await runCommand(parts, 'archive_command', command, path, options);
}

/** What the archive holds under a file's name. `unknown` includes a file that was not found. */
export type InArchive = 'same' | 'different' | 'stub' | 'empty' | 'unknown';

/**
 * Many commands fail for a name that the archive already has, and that looks like any other failure.
 * @param scratch a folder for the fetched copy
 */
export async function compareWithArchive(
  parts: Parts,
  { command, restoreCommand }: ArchiveSettings,
  path: string,
  scratch: string,
): Promise<InArchive> {
  const name = basename(path);
  const compare = async (copy: string): Promise<InArchive> => {
    if ((await stat(copy)).size === 0) return 'empty';
    const isSame =
      (await digestOf(copy)) === (await digestOf(path)) ||
      (isSegment(name) && sameUntilSwitch(await contentsOf(copy), await contentsOf(path)));
    if (isSame) return 'same';
    return isHistory(name) && isStub(String(await contentsOf(copy))) ? 'stub' : 'different';
  };
  try {
    const target = localTarget(command, name);
    if (target !== null) return await compare(resolve(parts.places.dataDir, target));
    if (restoreCommand === '') return 'unknown';
    await mkdir(scratch, { recursive: true });
    await runCommand(parts, 'restore_command', restoreCommand, join(scratch, name));
    return await compare(join(scratch, name));
  } catch {
    return 'unknown';
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

/** The archived file of the commands in PostgreSQL's manual, `test ! -f FILE && …` and `cp %p FILE`. */
export function localTarget(command: string, name: string): string | null {
  const tested = /(?:^|&&|;)\s*(?:test|\[) +! +-[ef] +(["']?)([\w./-]*%f(?:\.gz)?)\1(?: +\])? *&&/;
  const copied = /^cp +"?%p"? +(["']?)([\w./-]*%f)\1$/;
  const target = (tested.exec(command) ?? copied.exec(command))?.[2];
  if (target === undefined) return null;
  // The file says nothing about a later step, such as an upload.
  const last = command.split(/&&|;/).at(-1) ?? '';
  const isLast =
    /^\s*(?:cp|mv|gzip|cat|rsync|sync) /.test(last) &&
    last.replace(/["']/g, '').endsWith(` ${target}`);
  return isLast ? target.replace('%f', name) : null;
}

async function contentsOf(path: string): Promise<Buffer> {
  const bytes = await readFile(path);
  return path.endsWith('.gz') ? await promisify(gunzip)(bytes) : bytes;
}

async function digestOf(path: string): Promise<string> {
  const hash = createHash('sha256');
  await pipeline(
    createReadStream(path),
    path.endsWith('.gz') ? createGunzip() : new PassThrough(),
    hash,
  );
  return hash.digest('hex');
}

/** @throws PostgresError */
export async function runCommand(
  parts: Parts,
  setting: string,
  command: string,
  path: string,
  { stalls = 0, ...others }: CommandOptions = {},
): Promise<void> {
  const { places, clock } = parts;
  await runInDataDirectory(
    { places, clock, stallMs: patienceMs(parts, stalls), ...others },
    setting,
    command,
    path,
  );
}

interface CommandRun extends Pick<Parts, 'places' | 'clock'>, Pick<CommandOptions, 'onStart'> {
  readonly stallMs: number;
}

/** @throws PostgresError */
export async function runInDataDirectory(
  { places, clock, stallMs, onStart }: CommandRun,
  setting: string,
  command: string,
  path: string,
): Promise<void> {
  const cwd = await realpath((await exists(places.dataDir)) ? places.dataDir : dirname(path));
  const name = basename(path);
  await using folder = await open(dirname(path));
  // PostgreSQL passes a relative path and does not quote it, so the path must mean nothing to the shell.
  const near = relative(cwd, await realpath(dirname(path)));
  const safe = /^[\w./-]*$/.test(near) ? near : `/proc/${process.pid}/fd/${folder.fd}`;
  const values: Record<string, string> = {
    '%p': join(safe, name),
    '%f': name,
    '%r': '0'.repeat(24),
    '%%': '%',
  };
  const result = await run({
    file: '/bin/sh',
    args: ['-c', command.replace(/%./g, (placeholder) => values[placeholder] ?? placeholder)],
    cwd,
    clock,
    stallMs,
    measure: transferOf,
    ...(onStart && { onStart }),
    own: true,
    // pgBackRest has one asynchronous worker for a stanza, and PostgreSQL's archiver needs it.
    env: command.includes('--spool-path') ? {} : { PGBACKREST_ARCHIVE_ASYNC: 'n' },
    locale: 'inherited',
  });
  if (result.exitCode === 0 && !result.timedOut) return;
  const failure = failureOf({ ...result, what: setting }).replace(` (${setting})`, '');
  throw result.timedOut ? new CommandStalled(failure) : new PostgresError(failure);
}
