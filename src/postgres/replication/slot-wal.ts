/**
 * Fetches the WAL that the copy of a logical slot needs and this standby lacks, as after a clone. The primary still has
 * that WAL because of its own slot. The files wait in a separate folder until the slot is installed, because a
 * restartpoint would remove them from pg_wal.
 */
import { mkdir, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { createEmpty, fileMode, syncFolder } from '../../base/files.ts';
import type { Upstream } from '../../core/model/model.ts';
import { type Parts, readControl } from '../parts.ts';
import { PostgresError, type UpstreamQueryOptions } from '../postgres.ts';
import { roomFor } from '../reserve/room.ts';
import { QUERY_MS } from './logical-queries.ts';

const FOLDER = 'tenure.slots';
const SEGMENT = /^[0-9A-F]{24}$/;
/** The smallest WAL segment. */
const PIECE_BYTES = 1024 * 1024;
const PIECE_MS = 10_000;

/** The first eight digits of a file's name are the timeline. */
const numberOf = (segment: string): string => segment.slice(8);

export interface WalRequest {
  readonly primary: Upstream;
  readonly how: UpstreamQueryOptions;
  /** Called before each write, and throws to end the work. Complete segments stay for the next attempt. */
  readonly check: () => Promise<void>;
}

export class SlotWal {
  readonly #parts: Parts;
  /** Each slot has at most one request in progress. */
  readonly #inTurn = pLimit(1);
  #mayExist = true;

  constructor(parts: Parts) {
    this.#parts = parts;
  }

  get #folder(): string {
    return join(this.#parts.places.wal, FOLDER);
  }

  /**
   * @param first the segment with the slot's restart_lsn
   * @returns the segments to {@link install}
   */
  fetch(first: string, request: WalRequest): Promise<readonly string[]> {
    return this.#inTurn(async () => {
      const needed = await this.#needed(first, request);
      if (needed.length > 0) await this.#fetchAll(needed, request);
      return needed;
    });
  }

  /** PostgreSQL must be stopped. The newest segment is moved first, so that an interruption leaves no gap in pg_wal. */
  async install(segments: readonly string[]): Promise<void> {
    const { wal, dataDir } = this.#parts.places;
    for (const name of segments.toSorted((a, b) => (numberOf(a) < numberOf(b) ? 1 : -1))) {
      // The segment is marked as archived, like streamed WAL, because archiving it is the primary's task.
      await createEmpty(join(wal, 'archive_status', `${name}.done`), await fileMode(dataDir));
      await rename(join(this.#folder, name), join(wal, name));
    }
    if (segments.length > 0) await syncFolder(wal);
  }

  /** Removes what no slot has used. Never rejects. */
  async discard(): Promise<void> {
    if (!this.#mayExist) return;
    this.#mayExist = false;
    await this.#inTurn(() => rm(this.#folder, { recursive: true, force: true })).catch(() => {
      this.#mayExist = true;
    });
  }

  /** The primary's segments, of any timeline, from `first` up to the oldest one here. */
  async #needed(first: string, { primary, how, check }: WalRequest): Promise<readonly string[]> {
    const { places, upstreams } = this.#parts;
    await check();
    const local = (await readdir(places.wal)).filter((name) => SEGMENT.test(name));
    const [oldest] = local.map(numberOf).sort();
    if (oldest === undefined) throw new PostgresError('this standby has no WAL yet');
    if (oldest <= numberOf(first)) return [];
    const sql = `SELECT string_agg(name, ',') AS answer FROM pg_ls_dir('pg_wal', true, false) AS name`;
    const names = (await upstreams.select(primary, sql, PIECE_MS, how))?.split(',') ?? [];
    return names
      .filter((name) => SEGMENT.test(name))
      .filter((name) => numberOf(name) >= numberOf(first) && numberOf(name) < oldest);
  }

  async #fetchAll(needed: readonly string[], request: WalRequest): Promise<void> {
    const { places, log } = this.#parts;
    const { walSegmentSize: size } = await readControl(this.#parts, places.dataDir, QUERY_MS);
    const mode = await fileMode(places.dataDir);
    await request.check();
    this.#mayExist = true;
    await mkdir(this.#folder, { recursive: true, mode: mode === 0o600 ? 0o700 : 0o750 });
    const fetched = new Set(await readdir(this.#folder));
    const missing = needed.filter((name) => !fetched.has(name));
    if (missing.length === 0) return;
    const amount = `${(missing.length * size) / 1024 ** 2} MB of WAL`;
    const demand = { path: this.#folder, bytes: missing.length * size };
    if (!(await roomFor('slotWal', demand, places)).fits)
      throw new PostgresError(`it needs ${amount}, more than half of the free space`);
    log('info', `fetching ${amount} from ${request.primary.name} for the copy of a logical slot`);
    for (const name of missing) await this.#fetchSegment(name, size, mode, request);
  }

  async #fetchSegment(
    name: string,
    size: number,
    mode: number,
    { primary, how, check }: WalRequest,
  ): Promise<void> {
    await check();
    const draft = join(this.#folder, 'draft');
    await using file = await open(draft, 'w', mode);
    for (let offset = 0; offset < size; offset += PIECE_BYTES) {
      const sql = `SELECT encode(pg_read_binary_file('pg_wal/${name}', ${offset}, ${PIECE_BYTES}, true), 'base64') AS answer`;
      const answer = await this.#parts.upstreams.select(primary, sql, PIECE_MS, how);
      const piece = Buffer.from(answer ?? '', 'base64');
      if (piece.length !== PIECE_BYTES)
        throw new PostgresError(`${primary.name} has removed WAL segment ${name}`);
      await check();
      await file.appendFile(piece);
    }
    await file.sync();
    await rename(draft, join(this.#folder, name));
  }
}
