/** One copy of the cluster's data, as the comparison sees it, and the copy on this machine. */
import { availableParallelism } from 'node:os';
import type { Clock } from '../base/clock.ts';
import { pollUntil } from '../base/wait.ts';
import { parseLsn } from '../core/model/lsn.ts';
import { readControlBytes } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import type { CallRequest, CopyState, Pace, Page, PageView } from '../protocol/scan.ts';
import type { Server } from './catalog.ts';
import { type Digests, PAGE_BYTES, SEGMENT_BLOCKS } from './reader/messages.ts';
import { Reader } from './reader/process.ts';

export type CopyDigests = Pick<Digests, 'digests' | 'lengths'> & Pick<CopyState, 'flushed'>;

/** Each method rejects if the copy does not answer. */
export interface Copy {
  readonly name: string;
  digests(request: CallRequest<'digests'>): Promise<CopyDigests>;
  views(pages: readonly Page[]): Promise<readonly PageView[]>;
  /** Reads a segment of pg_xact. It is empty if it does not exist. */
  outcomes(file: string): Promise<Buffer>;
  /** Runs a checkpoint or a restartpoint if that may flush the changes up to this LSN. With 0, it only reports. */
  flush(through: number): Promise<CopyState>;
}

export const UNUSUAL_BUILD = 'PostgreSQL was built with a block size or segment size of its own';

export const READERS: Readonly<Record<Pace, number>> = {
  limited: 1,
  full: Math.min(4, availableParallelism()),
};
const NICENESS: Readonly<Record<Pace, number>> = { limited: 10, full: 5 };
/** A read of pg_control can be torn. */
const CONTROL_MS = 1000;

const STATE = `SELECT pg_is_in_recovery() AS standby,
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END AS position,
    current_setting('data_checksums') AS checksums, current_setting('block_size') AS page, (SELECT setting FROM pg_settings WHERE name = 'segment_size') AS segment`;

export class LocalCopy implements Copy {
  readonly name: string;
  readonly server: Server;
  /** Each pace has its own, so that urgent work does not wait behind a reader of low priority. */
  readonly #readers: Readonly<Record<Pace, readonly Reader[]>>;
  readonly #clock: Clock;
  /** While checksums are being turned on in a running server, pg_control has them and some pages do not. */
  #lacksChecksums = false;

  constructor(name: string, server: Server, clock: Clock) {
    this.name = name;
    this.server = server;
    this.#clock = clock;
    const readers = (pace: Pace): Reader[] =>
      Array.from(
        { length: READERS[pace] },
        () => new Reader(clock, server.dataDir, NICENESS[pace]),
      );
    this.#readers = { limited: readers('limited'), full: readers('full') };
  }

  /** The first of those with the least work, so that a further child starts only when the others are busy. */
  reader(pace: Pace): Reader {
    return this.#readers[pace].reduce((best, one) => (one.waiting < best.waiting ? one : best));
  }

  async control(): Promise<ControlData> {
    const { dataDir } = this.server;
    const read = () => readControlBytes(dataDir);
    const control = await pollUntil(this.#clock, { limitMs: CONTROL_MS }, read);
    if (control === null)
      throw new Error(`pg_control in ${dataDir} is damaged, or of an unknown version`);
    return { ...control, dataChecksums: control.dataChecksums && !this.#lacksChecksums };
  }

  async digests(request: CallRequest<'digests'>): Promise<CopyDigests & Digests> {
    const { dataChecksums: hasChecksums, redoLsn } = await this.control();
    const found = await this.reader(request.pace).ask('digests', { ...request, hasChecksums });
    return { ...found, flushed: redoLsn };
  }

  async views(pages: readonly Page[]): Promise<readonly PageView[]> {
    const { dataChecksums: hasChecksums } = await this.control();
    return await this.reader('full').ask('views', { pages, hasChecksums });
  }

  async outcomes(file: string): Promise<Buffer> {
    return Buffer.from(await this.reader('full').ask('bytes', { file }));
  }

  async flush(through: number): Promise<CopyState> {
    const before = await this.#state();
    if (before.flushed >= through || before.position + 1 < through) return before;
    await this.server.query('CHECKPOINT');
    return await this.#state();
  }

  close(): void {
    for (const reader of Object.values(this.#readers).flat()) reader.close();
  }

  async #state(): Promise<CopyState> {
    const { systemIdentifier, timeline, redoLsn } = await this.control();
    const [row = {}] = await this.server.query(STATE);
    if (Number(row.page) !== PAGE_BYTES || Number(row.segment) !== SEGMENT_BLOCKS)
      throw new Error(UNUSUAL_BUILD);
    this.#lacksChecksums = row.checksums?.startsWith('inprogress') ?? false;
    const position = parseLsn(row.position ?? '0/0');
    const flushed = Math.min(redoLsn, position);
    return { systemIdentifier, timeline, isPrimary: row.standby === 'f', position, flushed };
  }
}
