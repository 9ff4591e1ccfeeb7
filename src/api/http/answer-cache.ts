/** Caches responses, so that identical requests within one millisecond are computed and serialized once (rule F6). */
import type { Snapshot } from '../../status/status.ts';

/** Further responses are computed without being cached. */
const MOST_KEPT = 64;

/** A value stays valid within one millisecond, as long as the rest of the snapshot is unchanged. */
export class AnswerCache<T> {
  readonly #kept = new Map<string, T>();
  #of: Snapshot | null = null;

  /** The value for `key` of this snapshot; `make` is called when there is none. */
  get(snapshot: Snapshot, key: string, make: () => T): T {
    if (this.#of === null || !isSame(this.#of, snapshot)) {
      this.#kept.clear();
      this.#of = snapshot;
    }
    const kept = this.#kept.get(key);
    if (kept !== undefined) return kept;
    const made = make();
    if (this.#kept.size < MOST_KEPT) this.#kept.set(key, made);
    return made;
  }
}

function isSame(before: Snapshot, after: Snapshot): boolean {
  if (Math.floor(before.now) !== Math.floor(after.now)) return false;
  for (const name in after) {
    const key = name as keyof Snapshot;
    if (after[key] === before[key] || key === 'now') continue;
    if (key !== 'guard' && key !== 'watchdog') return false;
    if (!isEqual(before[key], after[key])) return false;
  }
  return true;
}

/** A shallow comparison, for the objects that each snapshot creates anew. */
function isEqual<F extends object>(one: F, other: F): boolean {
  for (const name in other) if (other[name] !== one[name as keyof F]) return false;
  return true;
}
