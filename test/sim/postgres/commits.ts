/**
 * When a commit is acknowledged: at once, or when as many of the standbys in synchronous_standby_names
 * have flushed it as that asks for. Waiting commits are looked at again a little later, so that nothing
 * happens in between.
 */
import { parseRequirement } from '../../../src/core/sync/quorum.ts';
import { HeldCommits } from '../../../src/postgres/replication/held-commits.ts';
import type { Machine, World } from '../world.ts';
import type { Replication } from './replication.ts';
import type { WalRecord } from './wal.ts';

/** From look to look at waiting commits, ms: the first, and the longest while nobody confirms. */
const FIRST_MS = 4;
const LONGEST_MS = 60;
const NOBODY: readonly string[] = [];

export interface CommitsOptions {
  readonly world: World;
  readonly machine: () => Machine;
  /** Walreceivers that are connected here. */
  readonly followers: () => readonly Replication[];
  /** Its clients can be told of success now. */
  readonly acknowledges: () => boolean;
}

export class Commits {
  readonly #options: CommitsOptions;
  /** synchronous_standby_names in force. */
  names = '';
  /** When a client was last told of success, virtual ms. */
  acknowledgedAt = Number.NEGATIVE_INFINITY;
  readonly held = new HeldCommits();
  #waiting: WalRecord[] = [];
  #pauseMs = FIRST_MS;
  /** Null: no look is due. */
  #cancelLook: (() => void) | null = null;

  constructor(options: CommitsOptions) {
    this.#options = options;
  }

  get wait(): boolean {
    return this.#waiting.length > 0;
  }

  /** Who waits, as PostgreSQL tells them apart. */
  get waiting(): readonly string[] {
    if (!this.wait) return NOBODY;
    return this.#waiting.map(({ timeline, depth }) => `${timeline}.${depth}`);
  }

  /** Clients cancel whatever has waited for so long, ms: it is visible, and they were warned. */
  giveUp(ms: number): void {
    const { world, machine } = this.#options;
    const before = world.scheduler.now - ms;
    const over = this.#waiting.filter(({ at }) => at <= before);
    this.#waiting = this.#waiting.filter(({ at }) => at > before);
    for (const record of over) world.witness.cancelled(machine(), record);
  }

  written(record: WalRecord): void {
    if (this.names === '') {
      this.#acknowledge(record);
      return;
    }
    this.#waiting.push(record);
    this.#pauseMs = FIRST_MS;
    this.#later();
  }

  /** SIGHUP: the value in the file is in force. */
  reload(names: string): void {
    this.names = names;
    this.#look();
  }

  /** The clients of waiting commits lose their connections. */
  cancel(): void {
    this.#waiting = [];
    this.held.reset();
    // With its machine a look that was due is gone: the next life needs one of its own.
    this.#cancelLook?.();
    this.#cancelLook = null;
  }

  #later(): void {
    if (this.#cancelLook !== null) return;
    this.#cancelLook = this.#options.machine().later(this.#pauseMs, () => {
      this.#cancelLook = null;
      this.#pauseMs = Math.min(LONGEST_MS, this.#pauseMs * 2);
      this.#look();
      if (this.wait) this.#later();
    });
  }

  #look(): void {
    if (!this.wait || !this.#options.acknowledges()) return;
    const confirmed = this.#confirmed();
    const isOverdue = (this.#waiting[0]?.end ?? 0) > confirmed;
    this.held.note(this.#options.world.scheduler.now, isOverdue ? confirmed : null);
    while (this.#waiting[0] !== undefined && this.#waiting[0].end <= confirmed)
      this.#acknowledge(this.#waiting.shift() as WalRecord);
  }

  #acknowledge(record: WalRecord): void {
    const { world, machine } = this.#options;
    this.acknowledgedAt = world.scheduler.now;
    world.witness.acknowledged(machine(), record);
  }

  /** Up to here enough standbys have flushed, bytes. */
  #confirmed(): number {
    const required = parseRequirement(this.names);
    if (required === null) return 0;
    if (required.count === 0) return Number.POSITIVE_INFINITY;
    const flushed = this.#options
      .followers()
      .filter(({ name }) => required.names.includes(name))
      .map((follower) => follower.confirmed())
      .sort((one, other) => other - one);
    return flushed[required.count - 1] ?? 0;
  }
}
