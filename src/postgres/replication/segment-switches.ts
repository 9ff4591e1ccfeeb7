/** Fills the primary's WAL segment (fill-segment.ts) before `archive_timeout` or a shutdown switches it. */
import { throttled } from '../../base/background.ts';
import { messageOf } from '../../base/errors.ts';
import type { Activity } from '../../core/model/activity.ts';
import type { Parts } from '../parts.ts';
import { SEGMENT_BYTES, SegmentFill } from './fill-segment.ts';

const QUERY_MS = 2000;
/** Between two reads of the settings. */
const SETTINGS_MS = 60_000;
/** A shorter `archive_timeout` leaves no time to fill a segment. */
const SHORTEST_TIMEOUT_MS = 10_000;
/** PostgreSQL counts `archive_timeout` in whole seconds, and the daemon notices a new segment a little late. */
const MARGIN_MS = 2000;
/** The duration that is expected of the first fill. It suits a slow link, because a fill that starts too early costs little. */
const FIRST_FILL_MS = 20_000;
/** After a switch, an idle primary writes a few short records, for which PostgreSQL does not switch again. */
const IDLE_BYTES = 1024;
/** The longest that a switchover is put off. */
const BEFORE_SHUTDOWN_MS = 15_000;

const SETTINGS = `SELECT ${SEGMENT_BYTES} AS segment, current_setting('archive_mode') <> 'off' AS archives,
  extract(epoch FROM current_setting('archive_timeout')::interval) * 1000 AS timeout`;

interface WalSettings {
  readonly segmentBytes: number;
  readonly archives: boolean;
  readonly archiveTimeoutMs: number;
}

export class SegmentSwitches {
  readonly #parts: Parts;
  readonly #refresh: () => void;
  readonly #startFill: (dueAt: number) => void;
  #settings: WalSettings | null = null;
  /** The primary's segment, and when the daemon first saw it. Null: the server is not known to be a primary. */
  #current: { readonly lsn: number; readonly since: number } | null = null;
  /** No fill starts before this time, and one that began earlier ends. */
  #notBefore = Number.NEGATIVE_INFINITY;
  #fillMs = FIRST_FILL_MS;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#refresh = throttled(parts.clock, SETTINGS_MS, () => this.#readSettings());
    this.#startFill = throttled(parts.clock, SHORTEST_TIMEOUT_MS / 2, (dueAt: number) =>
      this.#switchBefore(dueAt),
    );
  }

  /**
   * Called with each observation. PostgreSQL's timer starts with each segment, and starts again whenever it finds nothing to
   * archive. It stays in force, so a commit reaches the archive no later if the daemon misjudges the time or fails.
   * @param primary null: the server is a standby, or has not answered
   */
  follow(primary: Pick<Activity, 'currentLsn' | 'synchronousStandbyNames'> | null): void {
    const lsn = primary?.currentLsn ?? null;
    if (lsn === null) {
      this.#current = null;
      return;
    }
    const now = this.#parts.clock.now();
    this.#current ??= { lsn, since: now };
    if (!primary?.synchronousStandbyNames) return;
    this.#refresh();
    if (this.#settings === null) return;
    const { segmentBytes, archiveTimeoutMs } = this.#settings;
    if (lsn - (lsn % segmentBytes) > this.#current.lsn) this.#current = { lsn, since: now };
    if (archiveTimeoutMs < SHORTEST_TIMEOUT_MS || lsn % segmentBytes < IDLE_BYTES) return;
    // A standby that changes its primary receives the current segment again, so the segment is filled as late as possible.
    const leadMs = Math.min(MARGIN_MS + 1.5 * this.#fillMs, archiveTimeoutMs / 2);
    const leftMs = archiveTimeoutMs - ((now - this.#current.since) % archiveTimeoutMs);
    if (leftMs <= leadMs && now >= this.#notBefore) this.#startFill(now + leftMs);
  }

  /** Never rejects: the shutdown pads whatever is left. */
  async beforeShutdown(candidates: readonly string[], goesOn: () => boolean): Promise<void> {
    const { clock } = this.#parts;
    const until = clock.now() + BEFORE_SHUTDOWN_MS;
    this.#notBefore = until;
    try {
      if (!(await this.#readSettings()).archives) return;
      using segment = new SegmentFill(this.#parts, {
        candidates,
        goesOn: () => clock.now() < until && goesOn(),
      });
      // A segment that has just begun has the most padding of all.
      if ((await segment.fill()) === 'ended') await segment.fill();
    } catch (error) {
      this.#report(error);
    }
  }

  async #switchBefore(dueAt: number): Promise<void> {
    const { clock } = this.#parts;
    const began = clock.now();
    const goesOn = (): boolean =>
      this.#current !== null && began >= this.#notBefore && clock.now() < dueAt;
    try {
      using segment = new SegmentFill(this.#parts, { goesOn });
      if ((await segment.fill()) === 'filled') await segment.switchSegment();
    } catch (error) {
      this.#report(error);
    }
    this.#fillMs = Math.max(clock.now() - began, this.#fillMs / 2);
  }

  async #readSettings(): Promise<WalSettings> {
    const [row] = await this.#parts.session.query(SETTINGS, QUERY_MS);
    this.#settings = {
      segmentBytes: Number(row?.segment),
      archives: row?.archives === 't',
      archiveTimeoutMs: Number(row?.timeout),
    };
    return this.#settings;
  }

  #report(error: unknown): void {
    this.#parts.log('debug', `could not fill the WAL segment: ${messageOf(error)}`);
  }
}
