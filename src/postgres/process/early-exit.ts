/**
 * Finds out why a postmaster exited early (field D61). It writes to the daemon's own output, which can be read back
 * only if that is a file. The other sources are the server's log file, the lines about damage that the log relay keeps, and
 * a dry run of the configuration.
 */

import { open, readFile, stat } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import { trialStart } from '../conf/trial-start.ts';
import { hintFile } from '../damage/log-relay.ts';
import { lastLines, run } from '../exec/run.ts';
import type { Places } from '../options.ts';
import type { Parts } from '../parts.ts';
import { dataVersion } from '../sql/connect.ts';

/** The most that is read from one log, bytes. */
const READ_BYTES = 16 * 1024;
const DRY_RUN_MS = 2000;
const OWN_OUTPUT = '/proc/self/fd/2';

/** Files that a server writes its log to, with their sizes before it started. */
export type LogSizes = ReadonlyMap<string, number>;

export async function noteLogs(places: Places): Promise<LogSizes> {
  const sizes = new Map<string, number>();
  for (const path of [OWN_OUTPUT, ...(await collectedLogs(places))]) {
    const size = await sizeOf(path);
    if (size !== null) sizes.set(path, size);
  }
  // The relay's file repeats lines of the output, and exists only once it has one.
  if (!sizes.has(OWN_OUTPUT)) sizes.set(hintFile(places), (await sizeOf(hintFile(places))) ?? 0);
  return sizes;
}

/** Returns `: ` followed by the server's last messages, or ''. */
export async function explainExit(
  parts: Parts,
  postgres: string,
  before: LogSizes,
): Promise<string> {
  const paths = new Set([...before.keys(), ...(await collectedLogs(parts.places))]);
  let output = '';
  for (const path of paths) output += await readFrom(path, before.get(path) ?? 0);
  const errors = output
    .split('\n')
    .filter((line) => /\b(?:FATAL|PANIC|ERROR|HINT|DETAIL):/.test(line));
  if (errors.length > 0) return lastLines(errors.join('\n'));
  const version = await dataVersion(parts.places).catch(() => 0);
  // shared_memory_size is computed after the preloaded libraries are loaded, so the dry run tests them too.
  const setting = version >= 15 ? 'shared_memory_size' : 'data_directory';
  const dry = await run({
    file: postgres,
    args: [...parts.configuration.postmasterArguments(), '-C', setting],
    clock: parts.clock,
    timeoutMs: DRY_RUN_MS,
  });
  if (dry.exitCode !== 0 && dry.stderr !== '') return lastLines(dry.stderr);
  // It also finds errors in pg_hba.conf and the TLS files, and a lack of memory.
  const trial = await trialStart(parts, parts.configuration.settings).catch(() => null);
  if (trial?.failures.length) return `: ${trial.failures.join('; ')}`;
  return output === '' ? ": see PostgreSQL's log" : lastLines(output);
}

async function collectedLogs(places: Places): Promise<string[]> {
  const list = await readFile(join(places.dataDir, 'current_logfiles'), 'utf8').catch(() => '');
  return list
    .split('\n')
    .map((line) => line.split(' ').slice(1).join(' '))
    .filter((path) => path !== '')
    .map((path) => (isAbsolute(path) ? path : join(places.dataDir, path)));
}

/** Returns null unless the path is a regular file. */
async function sizeOf(path: string): Promise<number | null> {
  const found = await stat(path).catch(() => null);
  return found?.isFile() ? found.size : null;
}

async function readFrom(path: string, from: number): Promise<string> {
  const size = await sizeOf(path);
  if (size === null || size <= from) return '';
  const start = Math.max(from, size - READ_BYTES);
  await using handle = await open(path, 'r').catch(() => null);
  if (handle === null) return '';
  const { buffer, bytesRead } = await handle.read(
    Buffer.alloc(size - start),
    0,
    size - start,
    start,
  );
  return buffer.subarray(0, bytesRead).toString('utf8');
}
