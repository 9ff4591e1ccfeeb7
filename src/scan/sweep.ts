/** Reads whole files on all copies, and passes whatever looks wrong to the functions that confirm it. */
import {
  MOST_BLOCKS,
  MOST_PAGES,
  type Pace,
  type Page,
  type PageFormat,
  type Range,
} from '../protocol/scan.ts';
import type { UsedFile } from './catalog.ts';
import {
  confirmAheadOfWal,
  confirmDangling,
  confirmDifferences,
  confirmInvalid,
  confirmSizes,
  type Dangling,
  faultOfSize,
  flushOwn,
  type Inquiry,
} from './confirm.ts';
import { type CopyDigests, READERS } from './copy.ts';
import { batchesOf, rangesOf } from './ranges.ts';
import {
  BUSY,
  type Digests,
  EMPTY,
  INVALID,
  NEW_OR_ABSENT,
  PAGE_BYTES,
  type Run,
  type Target,
} from './reader/messages.ts';

/** A limited batch takes a second, so a scan that is cancelled ends soon. Both numbers divide a segment. */
const BATCH_BLOCKS: Readonly<Record<Pace, number>> = { limited: 4096, full: MOST_BLOCKS };
/** A few pages prove that a file is damaged. */
const SUSPECTS_PER_FILE = 16;
const RUNS_PER_FILE = 64;

/** After a power loss, a standby repairs torn pages in its buffers. The files keep them until its first restartpoint. */
const MAY_HAVE_TORN_PAGES = `SELECT FROM pg_control_checkpoint()
  WHERE pg_is_in_recovery() AND checkpoint_time < pg_postmaster_start_time()`;

/** What has been seen of one fork. */
export interface Fork {
  readonly file: string;
  readonly format: PageFormat;
  readonly table: string | null;
  readonly length: number;
  /** The greatest length on any copy. */
  longest: number;
  readonly highest: Record<Target, number>;
  /** The runs of pages that are all zeros. */
  readonly blanks: { from: number; to: number }[];
  suspects: number;
}

/** Called after each portion of files. */
export type OnRead = (inquiry: Inquiry, forks: readonly Fork[]) => Promise<void>;

type Piece = Range & { readonly fork: Fork };

interface Batch {
  readonly pieces: readonly Piece[];
  readonly own: CopyDigests & Digests;
  readonly peers: readonly CopyDigests[];
}

export const isCompared = (format: PageFormat): boolean =>
  format !== 'local' && format !== 'visibility-map';

export class Sweep {
  readonly #inquiry: Inquiry;
  readonly #pace: Pace;
  readonly #onRead: OnRead | undefined;
  /** These two wait until there are many, because confirming them takes a checkpoint. */
  #differing: Page[] = [];
  #dangling: Dangling[] = [];

  constructor(inquiry: Inquiry, pace: Pace, onRead?: OnRead) {
    this.#onRead = onRead;
    this.#inquiry = inquiry;
    this.#pace = pace;
  }

  /** @param files a table's indexes and its visibility map come together with it */
  async read(files: readonly UsedFile[]): Promise<void> {
    const forks = await this.#measure(files);
    await this.#readAll(forks.map((fork) => ({ fork, from: 0, to: fork.length })));
    const shorter = forks.filter(({ length, longest }) => longest > length);
    await this.#readAll(shorter.map((fork) => ({ fork, from: fork.length, to: fork.longest })));
    const byFile = new Map(forks.map((fork) => [fork.file, fork]));
    for (const fork of forks) {
      const table = byFile.get(fork.table ?? '');
      const gaps = {
        own: gapsOf(fork, fork.highest.own),
        table: gapsOf(table, fork.highest.table),
      };
      if (gaps.own.length + gaps.table.length > 0) await this.#findPointers(fork, gaps);
    }
    await this.#onRead?.(this.#inquiry, forks);
  }

  /** Looks for proof that these pages, which are new or absent, have been in use. */
  async findUses(related: readonly UsedFile[], file: string, blocks: readonly number[]) {
    const runs = blocks.map((block) => ({ from: block, to: block + 1 }));
    for (const fork of await this.#measure(related)) {
      const own = fork.file === file && fork.format === 'btree' ? runs : [];
      const table = fork.table === file ? runs : [];
      if (own.length + table.length > 0) await this.#findPointers(fork, { own, table });
    }
  }

  /** Confirms the suspicions that are still open. */
  async finish(): Promise<void> {
    await confirmDifferences(this.#inquiry, this.#differing.splice(0));
    await confirmDangling(this.#inquiry, this.#dangling.splice(0));
  }

  async #measure(files: readonly UsedFile[]): Promise<Fork[]> {
    const reader = this.#inquiry.group.own.reader(this.#pace);
    const sizes = await reader.ask('sizes', { files: files.map(({ file }) => file) });
    const faulty = files.filter((used, index) => faultOfSize(used, sizes[index]) !== null);
    for (let from = 0; from < faulty.length; from += MOST_PAGES)
      await confirmSizes(this.#inquiry, faulty.slice(from, from + MOST_PAGES));
    return files.flatMap(({ file, format, table }, index) => {
      const bytes = sizes[index]?.bytes ?? null;
      if (format === null || bytes === null) return [];
      const length = Math.floor(bytes / PAGE_BYTES);
      const highest = { table: -1, own: -1 };
      return { file, format, table, length, longest: length, highest, blanks: [], suspects: 0 };
    });
  }

  async #readAll(runs: readonly (Run & { readonly fork: Fork })[]): Promise<void> {
    const most = BATCH_BLOCKS[this.#pace];
    const pieces = runs.flatMap(({ fork, ...run }) =>
      [...rangesOf(fork, run, most)].map((range) => ({ ...range, fork })),
    );
    // Several batches are read at once, but they are examined in turn, because a confirmation relies on the horizon.
    const reading: Promise<Batch>[] = [];
    for (const batch of batchesOf(pieces, most)) {
      const read = this.#readBatch(batch);
      read.catch(() => undefined);
      if (reading.push(read) === READERS[this.#pace])
        await this.#examine(await (reading.shift() as Promise<Batch>));
    }
    for (const read of reading) await this.#examine(await read);
  }

  async #readBatch(batch: readonly Piece[]): Promise<Batch> {
    const { group, signal } = this.#inquiry;
    signal.throwIfAborted();
    // The peers read only the first part, so a page has the same index in all answers.
    const compared = batch.filter(({ format }) => isCompared(format));
    const pieces = [...compared, ...batch.filter(({ format }) => !isCompared(format))];
    const request = (some: readonly Piece[]) => ({
      ranges: some.map(({ fork: _, ...range }) => range),
      horizon: group.horizon,
      pace: this.#pace,
    });
    const [own, answers] = await Promise.all([
      group.own.digests(request(pieces)),
      compared.length === 0 ? [] : group.ask((peer) => peer.digests(request(compared))),
    ]);
    return { pieces, own, peers: [...answers.values()] };
  }

  async #examine({ pieces, own, peers }: Batch): Promise<void> {
    const { group, findings } = this.#inquiry;
    if (peers.length >= group.peers.length)
      group.horizon = Math.max(
        group.horizon,
        Math.min(...[own, ...peers].map((one) => one.flushed)),
      );
    const invalid: Page[] = [];
    let offset = 0;
    for (const [index, piece] of pieces.entries()) {
      const { fork, from, count } = piece;
      const others = isCompared(fork.format) ? peers : [];
      fork.longest = Math.max(fork.longest, ...others.map(({ lengths }) => lengths[index] ?? 0));
      for (const target of ['table', 'own'] as const)
        fork.highest[target] = Math.max(fork.highest[target], own.highest[target][index] ?? -1);
      for (let block = from; block < from + count; block++, offset++) {
        const digest = own.digests[offset] as number;
        if (digest === INVALID) invalid.push({ file: fork.file, format: fork.format, block });
        else if (digest === NEW_OR_ABSENT) addBlank(fork, block);
        if (digest === BUSY ? others.length > 0 : differs(others, offset, digest))
          this.#compare(fork, block, [digest, ...others.map(({ digests }) => digests[offset])]);
      }
      findings.bytes += count * PAGE_BYTES;
    }
    await this.#confirmInvalid(invalid);
    await confirmAheadOfWal(this.#inquiry, own.latest === null ? [] : [own.latest]);
    if (this.#differing.length > MOST_PAGES / 2) await this.finish();
  }

  #compare(fork: Fork, block: number, digests: readonly (number | undefined)[]): void {
    const { file, format } = fork;
    const quiet = digests.filter((digest) => digest !== BUSY && digest !== INVALID);
    const isSuspect = new Set(quiet.map((digest = 0) => Math.max(digest, EMPTY))).size > 1;
    if (isSuspect && fork.suspects < SUSPECTS_PER_FILE && this.#differing.length < MOST_PAGES) {
      fork.suspects += 1;
      this.#differing.push({ file, format, block });
    } else if (isSuspect || digests.includes(BUSY)) this.#inquiry.findings.addBusy(file, block);
  }

  async #confirmInvalid(pages: readonly Page[]): Promise<void> {
    if (pages.length === 0) return;
    const { group, findings } = this.#inquiry;
    const mayBeTorn = (await group.own.server.query(MAY_HAVE_TORN_PAGES)).length > 0;
    if (mayBeTorn && !(await flushOwn(this.#inquiry)))
      return findings.fail(
        `${pages[0]?.file} has an invalid page, but no restartpoint came to show that replay does not repair it`,
      );
    const before = findings.summary.damagedCount;
    await confirmInvalid(this.#inquiry, pages.slice(0, MOST_PAGES));
    if (findings.summary.damagedCount > before)
      findings.addDamage([], Math.max(0, pages.length - MOST_PAGES));
  }

  async #findPointers(fork: Fork, gaps: Readonly<Record<Target, readonly Run[]>>): Promise<void> {
    const { group, signal } = this.#inquiry;
    const { file, format, table } = fork;
    const { dataChecksums: hasChecksums, redoLsn: horizon } = await group.own.control();
    const pace = this.#pace;
    let found = 0;
    for (const range of rangesOf(fork, { from: 0, to: fork.length }, BATCH_BLOCKS[pace])) {
      signal.throwIfAborted();
      const request = { range, gaps, hasChecksums, horizon, pace };
      for (const { at, seen, target, block } of await group.own
        .reader(pace)
        .ask('pointers', request)) {
        const into =
          target === 'own' ? { file, format } : { file: table ?? '', format: 'heap' as const };
        this.#dangling.push({
          source: { file, format, block: at },
          seen,
          target: { ...into, block },
        });
        found += 1;
      }
      if (found >= SUSPECTS_PER_FILE) break;
    }
    if (this.#dangling.length > MOST_PAGES / 2) await this.finish();
  }
}

function differs(peers: readonly { digests: Uint32Array }[], at: number, own: number): boolean {
  for (const { digests } of peers) if (digests[at] !== own) return true;
  return false;
}

function addBlank({ blanks, length }: Fork, block: number): void {
  const last = blanks.at(-1);
  if (block >= length) return;
  if (last?.to === block) last.to += 1;
  else if (blanks.length < RUNS_PER_FILE) blanks.push({ from: block, to: block + 1 });
}

/** The parts of a fork that hold nothing, although pointers reach as far as `highest`. */
function gapsOf(fork: Fork | undefined, highest: number): Run[] {
  if (fork === undefined) return [];
  const end = { from: fork.length, to: Number.POSITIVE_INFINITY };
  return [...fork.blanks, end].filter(({ from }) => from <= highest);
}
