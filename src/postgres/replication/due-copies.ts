/** The logical slots that a restart of this standby would copy, and how soon it may restart for the same slot again. */
import type { Clock } from '../../base/clock.ts';
import type { PostgresFacts, Upstream } from '../../core/model/model.ts';

/** The pause between two restarts for the same slot grows fourfold each time, up to a day. */
const FIRST_BACKOFF_MS = 60_000;
const LONGEST_BACKOFF_MS = 86_400_000;

/** The `two_phase` of the primary's slot. Undefined: the restart is not for a copy of that slot's file. */
type TwoPhase = boolean | undefined;

interface Due {
  readonly primary: Upstream;
  readonly twoPhase: TwoPhase;
  readonly since: number;
}

interface Backoff {
  readonly twoPhase: TwoPhase;
  readonly ms: number;
  readonly until: number;
}

export class DueCopies {
  readonly #clock: Clock;
  readonly #due = new Map<string, Due>();
  readonly #backoff = new Map<string, Backoff>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  get copyable(): PostgresFacts['copyableSlots'] {
    const [first] = this.#due.values();
    return first && { names: [...this.#due.keys()], since: first.since };
  }

  /** Null: the standby may restart for this slot now. */
  whyNotYet(name: string, twoPhase: TwoPhase): string | null {
    const backoff = this.#backoffOf(name, twoPhase);
    if (backoff === undefined || this.#clock.now() >= backoff.until) return null;
    return `this standby was restarted for it less than ${backoff.ms / 60_000} min ago`;
  }

  add(name: string, primary: Upstream, twoPhase: TwoPhase): void {
    const since = this.#due.get(name)?.since ?? this.#clock.now();
    this.#due.set(name, { primary, twoPhase, since });
  }

  cancel(name: string): void {
    this.#due.delete(name);
  }

  /** Forgets all other slots. */
  retain(names: readonly string[]): void {
    for (const map of [this.#due, this.#backoff])
      for (const name of map.keys()) if (!names.includes(name)) map.delete(name);
  }

  /**
   * The standby is about to start.
   * @returns the primary to copy from; null: no copy was due
   */
  start(): Upstream | null {
    const [first] = this.#due.values();
    for (const [name, { twoPhase }] of this.#due) {
      const last = this.#backoffOf(name, twoPhase);
      const ms = last ? Math.min(4 * last.ms, LONGEST_BACKOFF_MS) : FIRST_BACKOFF_MS;
      this.#backoff.set(name, { twoPhase, ms, until: this.#clock.now() + ms });
    }
    this.#due.clear();
    return first?.primary ?? null;
  }

  /**
   * The pause does not apply after a change of `two_phase`. A subscription enables that soon after the first copy,
   * which has not failed.
   */
  #backoffOf(name: string, twoPhase: TwoPhase): Backoff | undefined {
    const backoff = this.#backoff.get(name);
    return backoff?.twoPhase === twoPhase ? backoff : undefined;
  }
}
