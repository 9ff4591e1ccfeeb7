/**
 * Moves clusters between the data directory and `<data_dir>.restore/<name>`. A cluster's files in a tablespace or a
 * linked pg_wal move to `<location>.restore/<name>`, so every move is a rename. Every operation is logged, and can be
 * repeated after a crash.
 */
import { readlink, realpath, rename } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { exists, makePrivateFolder, readIfThere, replaceLink, syncFolder } from '../base/files.ts';
import type { Log } from '../base/log/log.ts';
import { filesIn } from '../postgres/archive/wal-files.ts';
import type { Layout } from '../postgres/provision/layout.ts';
import { canBeRenamed } from '../postgres/provision/swap.ts';
import { isPostgresFile } from '../postgres/provision/tablespaces.ts';
import {
  deleteIfEmpty,
  deleteTree,
  disable,
  enable,
  renamePath,
} from '../replacement/logged-files.ts';

const SUFFIX = '.restore';

/** The links to directories with a cluster's files. */
export function dataLinks(layout: Layout): [link: string, location: string][] {
  return Object.entries(layout).filter(([link]) => /^pg_(?:wal$|tblspc\/)/.test(link));
}

/**
 * Where the files of a tablespace or a linked pg_wal are set aside. That is beside the location, or inside it if it is
 * a mount point or its parent is not writable.
 */
export async function asideOf(location: string, name: string): Promise<string> {
  const beside = await canBeRenamed(await realpath(location), dirname(location));
  return beside ? join(`${location}${SUFFIX}`, name) : join(location, SUFFIX, name);
}

/** Files that are set aside inside their location prevent a clone, because pg_basebackup needs that location empty. */
export const blocksClone = (aside: string): boolean => basename(dirname(aside)) === SUFFIX;

const locationOf = (aside: string): string =>
  dirname(aside).slice(0, -SUFFIX.length).replace(/\/$/, '');

export class Folders {
  readonly dataDir: string;
  readonly root: string;
  readonly #log: Log;

  constructor(dataDir: string, log: Log) {
    this.dataDir = dataDir;
    this.root = `${dataDir}${SUFFIX}`;
    this.#log = log;
  }

  path(name: string): string {
    return join(this.root, name);
  }

  names(): Promise<string[]> {
    return filesIn(this.root);
  }

  /**
   * The folder's links that lead to directories which were set aside with it. No other link is ever followed, because
   * it may lead to live data.
   */
  async links(name: string): Promise<[link: string, aside: string][]> {
    return (await this.#allLinks(name)).filter(([, target]) =>
      target.endsWith(`${SUFFIX}/${name}`),
    );
  }

  async #allLinks(name: string): Promise<[link: string, target: string][]> {
    const tablespaces = await filesIn(join(this.path(name), 'pg_tblspc'));
    const found: [string, string][] = [];
    for (const link of ['pg_wal', ...tablespaces.map((oid) => join('pg_tblspc', oid))]) {
      const target = await readlink(join(this.path(name), link)).catch(() => '');
      if (target !== '') found.push([link, target]);
    }
    return found;
  }

  /** @throws Error a part of the folder's cluster is missing */
  async requireComplete(name: string): Promise<void> {
    const others = (await this.links(name)).map(([, aside]) => aside);
    for (const path of [join(this.path(name), 'global'), ...others])
      if ((await filesIn(path)).length === 0) throw new Error(`${path} is missing or empty`);
  }

  /**
   * Moves the data directory to the folder `name`, and leaves an empty one. Even an empty data directory is moved, so
   * that after a crash the folder's existence shows that this was done.
   */
  async moveAside(name: string, layout: Layout): Promise<void> {
    const folder = this.path(name);
    if (!(await exists(folder))) {
      await makePrivateFolder(this.root);
      await makePrivateFolder(this.dataDir);
      await this.#rename(this.dataDir, folder);
    }
    await makePrivateFolder(this.dataDir);
    await disable(folder, this.#log);
    const moved = new Map(await this.links(name));
    for (const [link, location] of dataLinks(layout))
      if (!moved.has(link) && (await exists(join(folder, link))) && (await exists(location)))
        await this.#moveLinked(folder, link, location, await asideOf(location, name));
  }

  /** The rename fails unless the data directory is empty, so nothing is overwritten. */
  async moveIntoPlace(name: string): Promise<void> {
    const folder = this.path(name);
    for (const [link, aside] of await this.links(name))
      await this.#moveLinked(folder, link, aside, locationOf(aside));
    // An interrupted attempt may have changed a link, and left its empty directories.
    for (const [, location] of await this.#allLinks(name))
      for (const root of [`${location}${SUFFIX}`, join(location, SUFFIX)])
        for (const path of [join(root, name), root]) await deleteIfEmpty(path, this.#log);
    await enable(folder, this.#log);
    await this.#rename(folder, this.dataDir);
  }

  async discard(name: string): Promise<void> {
    const others = (await this.links(name)).map(([, aside]) => aside);
    for (const path of [...others, this.path(name)]) await this.remove(path);
  }

  /** Also removes the parent, if that is empty then. */
  async remove(path: string): Promise<void> {
    await deleteTree(path, this.#log);
    await deleteIfEmpty(dirname(path), this.#log);
  }

  async #rename(from: string, to: string): Promise<void> {
    await renamePath(from, to, this.#log);
    for (const path of [from, to]) await syncFolder(dirname(path));
  }

  /** The link is changed last, so after a crash a changed link shows that all files have moved. */
  async #moveLinked(folder: string, link: string, from: string, to: string): Promise<void> {
    const version = (await readIfThere(join(folder, 'PG_VERSION')))?.trim();
    // A server of another major version may use the same location.
    const isOwn = (entry: string): boolean =>
      link === 'pg_wal' ? isPostgresFile(entry) : entry.startsWith(`PG_${version}_`);
    await makePrivateFolder(to);
    for (const entry of (await filesIn(from)).filter(isOwn))
      await rename(join(from, entry), join(to, entry));
    this.#log('info', `moved the files of ${link} from ${from} to ${to}`);
    for (const path of [to, dirname(to), from]) await syncFolder(path);
    await replaceLink(join(folder, link), to, join(folder, 'link.tenure-new'));
    await syncFolder(dirname(join(folder, link)));
  }
}
