/**
 * The folder in `state_dir` where WAL files wait until the daemon has archived them. It outlives a rewind
 * and a clone, and it is laid out like pg_wal, as asynchronous archivers expect.
 */
import { constants, readFileSync } from 'node:fs';
import { copyFile, open, rename, rm, stat, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import {
  makePrivateFolder,
  syncFile,
  syncFolder,
  unlessMissing,
  writeAtomically,
} from '../../base/files.ts';
import { filesIn, isArchivable, markPath, matchesName } from './wal-files.ts';

export class Spool {
  readonly folder: string;

  /** Each database system has its own: WAL of an earlier cluster must never reach this one's archive. */
  constructor(stateDir: string, systemIdentifier: string) {
    this.folder = join(stateDir, 'archive', systemIdentifier, 'pg_wal');
  }

  path(name: string): string {
    return join(this.folder, name);
  }

  /** Read from disk each time: the operator may delete files. */
  async names(): Promise<string[]> {
    return (await filesIn(this.folder)).filter(isArchivable);
  }

  async create(): Promise<void> {
    await makePrivateFolder(join(this.folder, 'archive_status'));
    for (const parent of ['..', '../..', '../../..']) await syncFolder(join(this.folder, parent));
  }

  /** How many more segments may be copied here: the spool leaves as much space free as it takes. */
  async room(segmentSize: number): Promise<number> {
    const { bavail, bsize } = await statfs(this.folder);
    return Math.floor(((bavail * bsize) / segmentSize - (await this.names()).length) / 2);
  }

  /** A copy and not a link, because PostgreSQL overwrites the files that it recycles. */
  async copy(source: string, name: string): Promise<void> {
    const temporary = this.path('incoming');
    try {
      await copyFile(source, temporary, constants.COPYFILE_FICLONE);
      if (!(await matchesName(source, name))) throw new Error('PostgreSQL has recycled the file');
      await syncFile(temporary);
      await this.move(temporary, name);
    } finally {
      await rm(temporary, { force: true });
    }
  }

  async move(source: string, name: string): Promise<void> {
    await rename(source, this.path(name));
    await syncFolder(this.folder);
  }

  async write(name: string, text: string): Promise<void> {
    await writeAtomically(this.path(name), text, 0o600);
  }

  async remove(name: string): Promise<void> {
    await rm(markPath(this.folder, name, 'ready'), { force: true });
    await rm(this.path(name), { force: true });
  }
}

/**
 * Holds files of pg_wal open during `work`, so that they stay readable when a checkpoint removes them.
 * `work` gets a path for each file that exists and holds the WAL of its name.
 */
export async function withOpenFiles(
  wal: string,
  names: readonly string[],
  work: (paths: ReadonlyMap<string, string>) => Promise<void>,
): Promise<void> {
  const limit = /^Max open files\s+(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1'))?.[1];
  const most = Number(limit ?? 1024) / 4;
  await using files = new AsyncDisposableStack();
  let opened = 0;
  const paths = new Map<string, string>();
  const hold = async (name: string): Promise<void> => {
    const handle = opened < most ? files.use(await open(join(wal, name))) : null;
    if (handle !== null) opened += 1;
    const path = handle === null ? join(wal, name) : `/proc/self/fd/${handle.fd}`;
    if ((await stat(path)).size > 0 && (await matchesName(path, name))) paths.set(name, path);
  };
  for (const name of names) await hold(name).catch(unlessMissing);
  await work(paths);
}
