/**
 * The startup process of a standby: how much of the received WAL it has replayed. The position is computed when
 * somebody reads it, so replay costs no events.
 */
import type { Machine, World } from '../world.ts';
import type { WalRecord } from './wal.ts';

export interface ReplayConditions {
  /** Replay is slow: it applies each record this long after the primary wrote it, ms. */
  readonly lagMs: number;
  /** recovery_min_apply_delay. Unlike lag, it ends with a promotion request. */
  readonly delayMs: number;
  /** pg_wal_replay_pause() was called. */
  readonly paused: boolean;
  /** A query conflicts with the next record. */
  readonly conflict: boolean;
  /** The next record needs a higher max_connections. Only a restart ends this pause. */
  readonly needsSetting: boolean;
}

const ENDED_BY_RESTART = { paused: false, conflict: false, needsSetting: false } as const;

export class Replay {
  readonly #world: World;
  readonly #machine: () => Machine;
  #conditions: ReplayConditions = { lagMs: 0, delayMs: 0, ...ENDED_BY_RESTART };
  /** The last record that was replayed. Current only after {@link #advance}. */
  #last: WalRecord | null = null;
  /** When replay was last seen to be slow or stopped, virtual ms. */
  #hinderedAt = Number.NEGATIVE_INFINITY;

  constructor(world: World, machine: () => Machine) {
    this.#world = world;
    this.#machine = machine;
  }

  get conditions(): ReplayConditions {
    return this.#conditions;
  }

  change(changes: Partial<ReplayConditions>): void {
    this.#machine().server.replication.advance();
    this.#advance();
    if (this.#hindered) this.#hinderedAt = this.#world.scheduler.now;
    this.#conditions = { ...this.#conditions, ...changes };
  }

  /** The postmaster has exited, and the sessions with it. */
  serverEnded(): void {
    if (this.#hindered) this.change(ENDED_BY_RESTART);
  }

  /** Replay was slow or stopped at some time after `instant`. */
  hinderedSince(instant: number): boolean {
    return this.#hindered || this.#hinderedAt >= instant;
  }

  /** What pg_is_wal_replay_paused() returns. */
  get paused(): boolean {
    return this.#conditions.paused || this.#conditions.needsSetting;
  }

  /** A conflict holds up replay only once there is a record to apply. */
  get blocked(): boolean {
    return this.#conditions.conflict && !this.paused && !this.waitsForWal;
  }

  get position(): { readonly timeline: number; readonly end: number } {
    this.#advance();
    return this.#last ?? this.#machine().disk.wal;
  }

  /** Only in this state does PostgreSQL start a walreceiver, or restart one for a new primary_conninfo. */
  get waitsForWal(): boolean {
    return !this.paused && this.position.end === this.#machine().disk.wal.end;
  }

  get #hindered(): boolean {
    const { lagMs, delayMs, conflict } = this.#conditions;
    return this.paused || conflict || lagMs + delayMs > 0;
  }

  #advance(): void {
    const { disk, server } = this.#machine();
    const { wal } = disk;
    const last = this.#last;
    // After a clone or a rewind, or as a primary, the old position means nothing.
    if (!this.#hindered || last === null || !wal.holds(last) || server.serves) {
      this.#last = wal.head;
      return;
    }
    const { lagMs, delayMs, conflict } = this.#conditions;
    if (this.paused || conflict) return;
    const behindMs = Math.max(lagMs, server.state === 'promoting' ? 0 : delayMs);
    const due = this.#world.scheduler.now - behindMs;
    for (let next = wal.records[last.depth + 1]; next !== undefined && next.at <= due;) {
      this.#last = next;
      next = wal.records[next.depth + 1];
    }
  }
}
