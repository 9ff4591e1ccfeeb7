/** One copy of the cluster's data, as the comparison sees it, and the copy on this machine. */
import type { Clock } from '../base/clock.ts';
import { pollUntil } from '../base/wait.ts';
import { parseLsn } from '../core/model/lsn.ts';
import { readControlBytes } from '../postgres/wal/controlbytes.ts';
import type { ControlData } from '../postgres/wal/controlfile.ts';
import type { CallRequest, CopyState, Pace, Page, PageView } from '../protocol/scan.ts';
import type { Server } from './catalog.ts';
import { type Digests, PAGE_BYTES, SEGMENT_BLOCKS } from './reader/messages.ts';
import { Reader } from './reader/process.ts';

export type CopyDigests = Omit<Digests, 'highest'> & Pick<CopyState, 'flushed'>;

/** Each method rejects if the copy does not answer. */
export interface Copy {
  readonly name: string;
  digests(request: CallRequest<'digests'>): Promise<CopyDigests>;
  views(pages: readonly Page[]): Promise<readonly PageView[]>;
  /** Runs a checkpoint or a restartpoint if that may flush the changes up to this LSN. With 0, it only reports. */
  flush(through: number): Promise<CopyState>;
}

export const UNUSUAL_BUILD = 'PostgreSQL was built with a block size or segment size of its own';

const NICENESS: Readonly<Record<Pace, number>> = { limited: 19, full: 5 };
/** A read of pg_control can be torn. */
const CONTROL_MS = 1000;

const STATE = `SELECT pg_is_in_recovery() AS standby,
    CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_insert_lsn() END AS position,
    current_setting('block_size') AS page, (SELECT setting FROM pg_settings WHERE name = 'segment_size') AS segment`;

export class LocalCopy implements Copy {
  readonly name: string;
  readonly server: Server;
  /** Two, so that urgent work does not wait behind a reader of low priority. */
  readonly readers: Readonly<Record<Pace, Reader>>;
  readonly #clock: Clock;

  constructor(name: string, server: Server, clock: Clock) {
    this.name = name;
    this.server = server;
    this.#clock = clock;
    const reader = (pace: Pace): Reader => new Reader(clock, server.dataDir, NICENESS[pace]);
    this.readers = { limited: reader('limited'), full: reader('full') };
  }

  async control(): Promise<ControlData> {
    const { dataDir } = this.server;
    const read = () => readControlBytes(dataDir);
    const control = await pollUntil(this.#clock, { limitMs: CONTROL_MS }, read);
    if (control === null)
      throw new Error(`pg_control in ${dataDir} is damaged, or of an unknown version`);
    return control;
  }

  async digests(request: CallRequest<'digests'>): Promise<CopyDigests & Digests> {
    const { dataChecksums: hasChecksums, redoLsn } = await this.control();
    const found = await this.readers[request.pace].ask('digests', { ...request, hasChecksums });
    return { ...found, flushed: redoLsn };
  }

  async views(pages: readonly Page[]): Promise<readonly PageView[]> {
    const { dataChecksums: hasChecksums } = await this.control();
    return await this.readers.full.ask('views', { pages, hasChecksums });
  }

  async flush(through: number): Promise<CopyState> {
    const before = await this.#state();
    if (before.flushed >= through || before.position + 1 < through) return before;
    await this.server.query('CHECKPOINT');
    return await this.#state();
  }

  close(): void {
    for (const reader of Object.values(this.readers)) reader.close();
  }

  async #state(): Promise<CopyState> {
    const { systemIdentifier, timeline, redoLsn } = await this.control();
    const [row = {}] = await this.server.query(STATE);
    if (Number(row.page) !== PAGE_BYTES || Number(row.segment) !== SEGMENT_BLOCKS)
      throw new Error(UNUSUAL_BUILD);
    const position = parseLsn(row.position ?? '0/0');
    const flushed = Math.min(redoLsn, position);
    return { systemIdentifier, timeline, isPrimary: row.standby === 'f', position, flushed };
  }
}
