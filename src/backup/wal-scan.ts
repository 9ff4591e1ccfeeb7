/**
 * Reads the archived WAL before PostgreSQL replays it, with two segments on disk at a time.
 * PostgreSQL takes a gap or a damaged record for the end of the archive, and it replays CREATE
 * TABLESPACE into the original directory, which a live server on this host may be using.
 */
import { copyFile, mkdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { exists } from '../base/files.ts';
import { formatLsn, parseLsn } from '../core/model/lsn.ts';
import { parseInstant } from '../core/model/schedule.ts';
import { failureOf } from '../postgres/exec/run.ts';
import { segmentName } from '../postgres/wal/wal-math.ts';
import type { Lineage } from './catalog.ts';
import { type PgBackRest, PgBackRestError } from './pgbackrest.ts';
import { afterArchive, segmentAt, type Target } from './target.ts';
import { runChild, type Task } from './task.ts';

/** What pg_waldump says when a record continues beyond the two segments. */
const INCOMPLETE = /could not find a valid record after|missing contrecord/;

/** WAL files that take the place of the archive's. */
export interface LocalWal {
  readonly folder: string;
  /** Where the recovery ends, instead of at the end of the archive. */
  readonly endLsn: number;
  /** Called for overlapping ranges, while `folder` has their files under the names of timeline 1. */
  readonly onChecked: (folder: string, from: number, to: number) => Promise<void>;
}

export interface ScanRequest {
  readonly tool: PgBackRest;
  readonly waldump: string;
  /** archive-get reads the system identifier from it. */
  readonly dataDir: string;
  readonly folder: string;
  readonly lineage: Lineage;
  readonly startLsn: number;
  /** The end of the backup, which is the earliest target. */
  readonly consistentLsn: number;
  readonly endLsn: number;
  readonly segmentSize: number;
  readonly target: Target;
  /** The archive is closed, and ended after a target time. No later commit is then needed. */
  readonly isClosed: boolean;
  readonly local?: LocalWal | undefined;
}

export interface NewTablespace {
  readonly lsn: number;
  readonly location: string;
}

export interface Scan {
  /** For PostgreSQL, which fails if no commit follows a target time. */
  readonly target: Target;
  /** Recovery must read no others. */
  readonly segments: readonly string[];
  readonly tablespaces: readonly NewTablespace[];
}

interface Dump {
  readonly records: readonly { readonly lsn: number; readonly description: string }[];
  readonly error: string | null;
}

/** @throws Error the archive does not reach the target */
export async function scanWal(task: Task, request: ScanRequest): Promise<Scan> {
  const { lineage, startLsn, endLsn: end, segmentSize: size, target, folder } = request;
  const segments: string[] = [];
  const tablespaces = new Map<number, NewTablespace>();
  let lastCommit: string | undefined;
  await mkdir(folder);
  for (let start = startLsn - (startLsn % size); start < end; start += size) {
    task.progress(
      'checking the WAL archive',
      Math.floor((100 * Math.max(0, start - startLsn)) / (end - startLsn)),
    );
    segments.push(await fetchSegment(task, request, start));
    const from = Math.max(startLsn, start - size);
    const to = Math.min(end, start + size);
    const { records, error } = await dump(task, request, from, to, '--rmgr=Tablespace');
    const found = await findTarget(task, request, from, to);
    for (const created of newTablespaces(records, found.stopLsn))
      tablespaces.set(created.lsn, created);
    if (found.stopLsn !== undefined)
      return { target, segments, tablespaces: [...tablespaces.values()] };
    if (error !== null) throw new Error(`WAL file ${segments.at(-1)} cannot be replayed: ${error}`);
    await request.local?.onChecked(folder, from, to);
    lastCommit = found.lastCommit ?? lastCommit;
    await rm(localPath(request, start - size), { force: true });
  }
  if (target.kind === 'end' || (target.kind === 'time' && request.isClosed))
    return { target: { kind: 'end' }, segments, tablespaces: [...tablespaces.values()] };
  if (target.kind === 'lsn') throw afterArchive(target, `its last file is ${lineage.lastSegment}`);
  throw afterArchive(
    target,
    `its last transaction ended ${lastCommit ? `at ${lastCommit}` : 'before the backup'}`,
  );
}

/** All files are named as if on timeline 1, because pg_waldump does not follow timeline switches. */
function localPath({ folder, segmentSize }: ScanRequest, start: number): string {
  return join(folder, segmentName(1, start, segmentSize));
}

async function fetchSegment(task: Task, request: ScanRequest, start: number): Promise<string> {
  const name = segmentAt(request.lineage, start, request.segmentSize);
  const own = request.local && join(request.local.folder, name);
  if (own !== undefined && (await exists(own))) {
    await copyFile(own, localPath(request, start));
    return name;
  }
  const words = ['archive-get', '--no-archive-async', name, localPath(request, start)];
  await request.tool.run(task, words, { 'pg1-path': request.dataDir }).catch((error: unknown) => {
    if (!(error instanceof PgBackRestError) || error.exitCode !== 1) throw error;
    if (request.local) throw new Error(`neither the archive nor the kept WAL has file ${name}`);
    throw new Error(
      start < request.consistentLsn
        ? `the archive lacks WAL file ${name}, without which this backup cannot be restored`
        : `the archive lacks WAL file ${name}; a restore with --lsn ${formatLsn(start)} recovers everything before it`,
    );
  });
  return name;
}

async function dump(
  task: Task,
  { waldump, folder }: ScanRequest,
  from: number,
  to: number,
  filter: string,
): Promise<Dump> {
  const result = await runChild(task, {
    file: waldump,
    args: [`--path=${folder}`, `--start=${formatLsn(from)}`, `--end=${formatLsn(to)}`, filter],
    env: { TZ: 'UTC' },
  });
  const records = [...result.stdout.matchAll(/lsn: (\w+\/\w+), prev \S+ desc: (.*)/g)].map(
    ([, lsn = '', description = '']) => ({ lsn: parseLsn(lsn), description }),
  );
  const isSound = result.exitCode === 0 || INCOMPLETE.test(result.stderr);
  return { records, error: isSound ? null : failureOf(result) };
}

function newTablespaces(
  records: Dump['records'],
  stopLsn: number = Number.POSITIVE_INFINITY,
): NewTablespace[] {
  return records.flatMap(({ lsn, description }) => {
    // An in-place tablespace has an empty location.
    const location = /^CREATE \d+ "(\/.*?)"?$/.exec(description.trim())?.[1];
    return location !== undefined && lsn < stopLsn ? [{ lsn, location }] : [];
  });
}

/** Recovery stops at `stopLsn` or before it: only the end of a long listing is kept. */
async function findTarget(
  task: Task,
  request: ScanRequest,
  from: number,
  to: number,
): Promise<{ readonly stopLsn?: number | undefined; readonly lastCommit?: string | undefined }> {
  const { target } = request;
  if (target.kind === 'lsn' && target.lsn < to) {
    const { records } = await dump(task, request, Math.max(from, target.lsn), to, '--limit=1');
    return { stopLsn: records[0]?.lsn };
  }
  if (target.kind !== 'time') return {};
  let lastCommit: string | undefined;
  const { records } = await dump(task, request, from, to, '--rmgr=Transaction');
  for (const { lsn, description } of records) {
    const time = /^(?:COMMIT|ABORT)(?:_PREPARED \d+:)? (\S+ \S+ UTC)/.exec(description)?.[1];
    const instant = parseInstant(time ?? '');
    if (instant.kind !== 'instant') continue;
    if (instant.epochMs > target.epochMs) return { stopLsn: lsn };
    lastCommit = instant.iso;
  }
  return { lastCommit };
}
