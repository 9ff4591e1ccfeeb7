/**
 * Measures the file systems of some directories on demand. One measurement and one search for the space's holders
 * run at a time, each one call after another, so a hung disk blocks at most two threads of libuv's pool.
 */
import { realpath, stat, statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import { attempt } from '../../base/attempt.ts';
import type { Clock } from '../../base/clock.ts';
import { isImage } from '../../base/container.ts';
import { isMissing } from '../../base/files.ts';
import { growthOf, type Sample, shortageOf, withSample } from '../../base/free-space.ts';
import type { Known } from '../../core/model/known.ts';
import type { ReserveStatus } from '../../protocol/disk-reserve.ts';
import type { Disk, SpaceHolder } from '../../protocol/resources.ts';

const WAIT_MS = 500;
/** How long the last values stand in for a measurement that is slow or fails. */
const VALID_MS = 30_000;
const SEARCH_PAUSE_MS = 10_000;
/** On a disk with many files, the pause is this many times as long as the search. */
const SEARCH_PAUSE_FACTOR = 20;
/** The pause is this much longer while the used space stays the same. */
const UNCHANGED_FACTOR = 6;

export interface DiskSources {
  directories(): Promise<readonly (readonly [use: Disk['uses'][number], path: string])[]>;
  holders(disk: Disk): Promise<readonly SpaceHolder[]>;
}

interface Search {
  readonly holders: readonly SpaceHolder[] | undefined;
  readonly usedBytes: number;
  readonly at: number;
  readonly pauseMs: number;
}

export class DiskWatch {
  readonly #clock: Clock;
  readonly #sources: DiskSources;
  readonly #samples = new Map<string, readonly Sample[]>();
  readonly #searches = new Map<string, Search>();
  #measuring: Promise<Known<Disk[]>> | null = null;
  #last: { readonly at: number; readonly disks: Known<Disk[]> } | null = null;
  #searching: Promise<unknown> | null = null;

  constructor(clock: Clock, sources: DiskSources) {
    this.#clock = clock;
    this.#sources = sources;
  }

  /** Takes a second at most. Never rejects. */
  async read(reserve?: ReserveStatus): Promise<Known<Disk[]>> {
    this.#measuring ??= this.#bounded(this.#measure(), () => {
      this.#measuring = null;
    });
    const measured = await this.#measuring;
    const at = this.#clock.now();
    if (measured.known) this.#last = { at, disks: measured };
    const disks = this.#last && at - this.#last.at < VALID_MS ? this.#last.disks : measured;
    if (!disks.known) return disks;
    for (const disk of disks.value)
      if (shortageOf(disk) === null && !reserve?.refuses) this.#searches.delete(disk.mount);
      else if (this.#isSearchDue(disk))
        this.#searching ??= this.#bounded(this.#search(disk, reserve), () => {
          this.#searching = null;
        });
    await this.#searching;
    const value = disks.value.map((disk) => ({
      ...disk,
      holders: this.#searches.get(disk.mount)?.holders,
    }));
    return { known: true, value };
  }

  /** For work whose writes say nothing about the future, such as a clone. */
  forgetGrowth(): void {
    this.#samples.clear();
  }

  #bounded<T>(work: Promise<T>, onEnd: () => void): Promise<Known<T>> {
    return attempt(this.#clock, WAIT_MS, 'the disk', work.finally(onEnd));
  }

  async #measure(): Promise<Disk[]> {
    const disks = new Map<number, Disk>();
    for (const [use, wanted] of await this.#sources.directories()) {
      const path = await nearestExisting(wanted);
      const { dev } = await stat(path);
      const disk = disks.get(dev) ?? (await this.#measureOne(path, dev));
      disks.set(dev, { ...disk, uses: [...new Set([...disk.uses, use])] });
    }
    // Some file systems report no size.
    return [...disks.values()].filter(({ freeBytes, usedBytes }) => freeBytes + usedBytes > 0);
  }

  async #measureOne(path: string, device: number): Promise<Disk> {
    let mount = path;
    while (mount !== '/' && (await stat(dirname(mount))).dev === device) mount = dirname(mount);
    const { bavail, bfree, blocks, bsize, ffree, files } = await statfs(path);
    const sample = { at: this.#clock.now(), usedBytes: (blocks - bfree) * bsize };
    const samples = withSample(this.#samples.get(mount) ?? [], sample);
    this.#samples.set(mount, samples);
    return {
      mount,
      uses: [],
      ...(mount === '/' && isImage() && { ephemeral: true }),
      freeBytes: bavail * bsize,
      usedBytes: sample.usedBytes,
      inodes: files > 0 ? { free: ffree, total: files } : null,
      growth: growthOf(samples, sample),
    };
  }

  #isSearchDue({ mount, usedBytes }: Disk): boolean {
    const last = this.#searches.get(mount);
    if (last === undefined) return true;
    const isCurrent = last.holders && Math.abs(usedBytes - last.usedBytes) < usedBytes / 100;
    return this.#clock.now() - last.at >= last.pauseMs * (isCurrent ? UNCHANGED_FACTOR : 1);
  }

  async #search(disk: Disk, reserve?: ReserveStatus): Promise<void> {
    const held = reserve?.disks.find(({ use }) => disk.uses.includes(use))?.heldBytes ?? 0;
    const files = { ...disk, usedBytes: disk.usedBytes - held };
    const startedAt = this.#clock.now();
    // The finding states that the holders are unknown.
    const holders = await this.#sources.holders(files).catch(() => undefined);
    const now = this.#clock.now();
    const pauseMs = Math.max(SEARCH_PAUSE_MS, SEARCH_PAUSE_FACTOR * (now - startedAt));
    this.#searches.set(disk.mount, { holders, usedBytes: disk.usedBytes, at: now, pauseMs });
  }
}

/** A directory that does not exist yet will be on its parent's file system. */
function nearestExisting(path: string): Promise<string> {
  return realpath(path).catch((error: unknown) => {
    if (!isMissing(error)) throw error;
    return nearestExisting(dirname(path));
  });
}
