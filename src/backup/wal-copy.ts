/** On the primary: copies the WAL that one repository has missed from the other one. */
import { createHash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { pipeline } from 'node:stream/promises';
import * as z from 'zod';
import { backupFolder } from '../config/backup.ts';
import type { Config } from '../config/config.ts';
import { directoryOf } from './archive-listing.ts';
import { INFO, requireCatalog, timelineOf } from './catalog.ts';
import { type PgBackRest, PUSH_NOW } from './pgbackrest.ts';
import type { Archiver } from './primary-archiver.ts';
import type { Gap } from './restore-window.ts';
import type { Task } from './task.ts';

/** After this long, the caller publishes what is still missing. */
const BATCH_MS = 60_000;
/** A former primary may be writing a newer file to the other repository, and two writers share one temporary file. */
const SETTLED_MS = 15_000;
const FILE = /^([\dA-F]{8}\.history|[\dA-F]{24})(?:-([\da-f]{40})(?:\.(?:gz|bz2|lz4|zst))?)?$/;

const listingSchema = z.record(z.string(), z.object({ time: z.number().optional() }));

export interface CopyRequest {
  readonly config: Config;
  readonly from: PgBackRest;
  readonly to: PgBackRest;
  readonly archiver: Archiver;
  /** Missing history files are always copied. */
  readonly ranges: readonly Pick<Gap, 'first' | 'last'>[];
}

interface Entry {
  readonly name: string;
  /** Only of a segment. */
  readonly sha1: string | undefined;
  /** When a file was written, epoch ms. Undefined: a directory. */
  readonly at: number | undefined;
}

/** @returns the number of files that it copied */
export async function copyMissingWal(task: Task, request: CopyRequest): Promise<number> {
  const { config, from, to } = request;
  const deadline = task.clock.now() + BATCH_MS;
  const options = { 'pg1-path': config.postgresql.data_dir };
  let count = 0;
  for await (const { name, sha1 } of missingFiles(task, request)) {
    const path = join(backupFolder(config), name);
    try {
      await from.run(task, ['archive-get', '--no-archive-async', name, path], options, INFO);
      // archive-get compares no checksum, and archive-push would give a damaged file a new one.
      if (sha1 !== undefined && sha1 !== (await sha1Of(path)))
        throw new Error(`WAL file ${name} is damaged there`);
      await to.run(task, [...PUSH_NOW, path], options, INFO);
    } finally {
      await rm(path, { force: true });
    }
    count++;
    if (task.clock.now() > deadline) break;
  }
  return count;
}

async function* missingFiles(
  task: Task,
  { from, to, archiver: { timeline, segment }, ranges }: CopyRequest,
): AsyncGenerator<Entry> {
  const [source, target] = [await requireCatalog(task, from), await requireCatalog(task, to)];
  if (source.archive === null || source.systemIdentifier !== target.systemIdentifier) return;
  const { id } = source.archive;
  const settledAt = task.clock.wall().getTime() - SETTLED_MS;
  const isOwn = (name: string): boolean => timelineOf(name) === timeline && name <= (segment ?? '');
  const lacking = async (directory: string): Promise<Entry[]> => {
    const present = target.archive ? await list(task, to, join(target.archive.id, directory)) : [];
    return (await list(task, from, join(id, directory))).filter(
      ({ name, at = Infinity }) =>
        // A later timeline is another server's.
        timelineOf(name) <= timeline &&
        (isOwn(name) || at < settledAt) &&
        !present.some((one) => one.name === name),
    );
  };
  yield* (await lacking('')).filter(({ at }) => at !== undefined);
  for (const { name: directory, at } of await list(task, from, id)) {
    const wanted = ranges.filter(
      ({ first, last }) => directory >= directoryOf(first) && directory <= directoryOf(last),
    );
    if (at !== undefined || wanted.length === 0) continue;
    yield* (await lacking(directory)).filter(({ name }) =>
      wanted.some(({ first, last }) => name >= first && name <= last),
    );
  }
}

/** The segments, history files and directories in a folder of the stanza's archive, in order. */
async function list(task: Task, tool: PgBackRest, folder: string): Promise<Entry[]> {
  const words = ['repo-ls', `archive/${tool.stanza}/${folder}`];
  const output = await tool.run(task, words, { output: 'json', sort: 'asc' }, INFO);
  return Object.entries(listingSchema.parse(JSON.parse(output))).flatMap(([file, { time }]) => {
    const [, name, sha1] = FILE.exec(file) ?? /^([\dA-F]{16})$/.exec(file) ?? [];
    return name === undefined ? [] : { name, sha1, at: time && time * 1000 };
  });
}

async function sha1Of(path: string): Promise<string> {
  const hash = createHash('sha1');
  await pipeline(createReadStream(path), hash);
  return hash.digest('hex');
}
