/**
 * Fills the current WAL segment at the pace of the standbys, so that a switch of the segment delays no commit.
 *
 * A switch pads the rest of the segment with zeros, and the walsenders send all of them before the next record. Between
 * distant zones that can take seconds, in which no commit is confirmed, and in a switchover the shutdown checkpoint waits behind
 * them. Filling sends the same number of bytes, but little at a time, and the commits pass in between.
 *
 * The filler is logical decoding messages in transactions that are rolled back. Those change no data, no consumer receives them, and
 * a failover that discards them discards no commit.
 */
import { pollUntil } from '../../base/wait.ts';
import { nameKey } from '../../core/model/names.ts';
import type { Parts } from '../parts.ts';
import { ownSession } from '../sql/local-session.ts';
import { ACTIVITY, SENDERS } from '../sql/lock-free-views.ts';
import type { Session } from '../sql/session.ts';

const STEP_BYTES = 256 * 1024;
/** The most that a standby may lack before a step. The WAL writer flushes at once only from `wal_writer_flush_after`, 1 MB, on. */
const WINDOW_BYTES = 1024 * 1024 + 32 * 1024;
/** What is left of the segment, besides the room for the WAL that clients write in `UNTIL_SWITCH_MS`. */
const REST_BYTES = 96 * 1024;
const UNTIL_SWITCH_MS = 1500;
/** A standby that keeps a step waiting for this long is no longer waited for. */
const STANDBY_MS = 2000;
const POLL_MS = 10;
const QUERY_MS = 2000;

const SETTINGS = `-c statement_timeout=${QUERY_MS} -c search_path=pg_catalog`;
export const SEGMENT_BYTES = "pg_size_bytes(current_setting('wal_segment_size'))";
const POSITIONS = `SELECT pg_current_wal_insert_lsn() - '0/0' AS inserted, ${SEGMENT_BYTES} AS segment, pid,
    application_name AS name, sync_state IN ('sync', 'quorum') AS synchronous, flush_lsn - '0/0' AS flushed
  FROM ${SENDERS} s JOIN ${ACTIVITY} a USING (pid) WHERE s.state = 'streaming' AND a.datid IS NULL`;

const filler = (bytes: number): string =>
  `DO $$ BEGIN PERFORM pg_logical_emit_message(true, 'tenure', repeat(' ', ${bytes})); ROLLBACK; END $$`;

export interface FillRequest {
  /** Standbys that set the pace besides the synchronous ones. */
  readonly candidates?: readonly string[];
  /** Asked before each step. */
  readonly goesOn: () => boolean;
}

interface Positions {
  readonly inserted: number;
  readonly segmentBytes: number;
  /** The bytes that each standby lacks, by the pid of its walsender. */
  readonly lags: ReadonlyMap<string, number>;
}

/**
 * `filled`: little of the segment is left, and the standbys have the filler. `ended`: the segment has ended by itself.
 * `abandoned`: no standby keeps pace, or the caller did not go on.
 */
export type FillOutcome = 'filled' | 'ended' | 'abandoned';

export class SegmentFill implements Disposable {
  readonly #parts: Parts;
  readonly #request: FillRequest;
  readonly #session: Session;
  /** The walsenders that are no longer waited for. */
  readonly #late = new Set<string>();
  #end = 0;

  constructor(parts: Parts, request: FillRequest) {
    this.#parts = parts;
    this.#request = request;
    this.#session = ownSession(parts, SETTINGS);
  }

  /** @throws as Session.query */
  async fill(): Promise<FillOutcome> {
    const { clock } = this.#parts;
    const first = await this.#within(WINDOW_BYTES);
    if (first === null) return 'abandoned';
    const began = clock.now();
    const { segmentBytes } = first;
    this.#end = (Math.floor(first.inserted / segmentBytes) + 1) * segmentBytes;
    let filled = 0;
    for (let now: Positions | null = first; now !== null; now = await this.#within(WINDOW_BYTES)) {
      // Page headers and the records around the filler take less than a hundredth of it.
      const ofClients = Math.max(0, now.inserted - first.inserted - filled * 1.01);
      const perMs = ofClients / Math.max(clock.now() - began, POLL_MS);
      const room = this.#end - now.inserted - REST_BYTES - perMs * UNTIL_SWITCH_MS;
      if (room < REST_BYTES) return await this.#delivered();
      const bytes = Math.floor(Math.min(room, STEP_BYTES));
      await this.#session.query(filler(bytes), QUERY_MS);
      filled += bytes;
    }
    return 'abandoned';
  }

  /** Switches to the next segment, unless the filled one has ended meanwhile. @throws as Session.query */
  async switchSegment(): Promise<void> {
    const sql = `SELECT pg_switch_wal() WHERE pg_current_wal_insert_lsn() - '0/0' < ${this.#end}`;
    await this.#session.query(sql, QUERY_MS);
  }

  [Symbol.dispose](): void {
    this.#session.close();
  }

  async #delivered(): Promise<FillOutcome> {
    const last = await this.#within(STEP_BYTES);
    if (last === null) return 'abandoned';
    return last.inserted < this.#end ? 'filled' : 'ended';
  }

  /** Waits until no standby lacks more than `bytes`. Null: none is left to wait for, or the caller does not go on. */
  async #within(bytes: number): Promise<Positions | null> {
    const { goesOn } = this.#request;
    const behind = ({ lags }: Positions): string[] =>
      [...lags].flatMap(([pid, lag]) => (lag > bytes ? pid : []));
    const last = await pollUntil(
      this.#parts.clock,
      { limitMs: STANDBY_MS, everyMs: POLL_MS },
      () => this.#positions(),
      (positions) => behind(positions).length === 0 || !goesOn(),
    );
    const late = behind(last);
    for (const pid of late) this.#late.add(pid);
    return goesOn() && late.length < last.lags.size ? last : null;
  }

  async #positions(): Promise<Positions> {
    const candidates = new Set(this.#request.candidates?.map(nameKey));
    const rows = await this.#session.query(POSITIONS, QUERY_MS);
    const inserted = Number(rows[0]?.inserted);
    const lags = rows
      .filter(({ name, synchronous }) => synchronous === 't' || candidates.has(nameKey(name ?? '')))
      .map(({ pid, flushed }) => [String(pid), inserted - Number(flushed)] as const)
      .filter(([pid]) => !this.#late.has(pid));
    return { inserted, segmentBytes: Number(rows[0]?.segment), lags: new Map(lags) };
  }
}
