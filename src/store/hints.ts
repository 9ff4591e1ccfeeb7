/**
 * Selects the watch events that are worth an early HA cycle (rule F1). It ignores this daemon's own writes, and WAL
 * positions, which change constantly and are read in the regular cycles.
 */
import { type Keys, memberName } from './codec/keys.ts';
import type { Change } from './keyvalue.ts';

const POSITIONS = /"(?:xlog_location|replay_lsn|receive_lsn)":\s*\d+,?\s*/g;
/** In `/status`. Until the standbys have followed, a failover loses a new or changed slot, and brings back a dropped one. */
const CONSUMER_SLOTS = /"(?:consumer|failover)_slots":\s*\[[^\]]*|"definitions":\s*\{[^}]*/g;

export class Hints {
  readonly #keys: Keys;
  readonly #isOwn: (key: string, value: string | null) => boolean;
  /** The last value of each member key, without its WAL positions. */
  readonly #members = new Map<string, string>();
  #consumerSlots: string | undefined;

  constructor(keys: Keys, isOwn: (key: string, value: string | null) => boolean) {
    this.#keys = keys;
    this.#isOwn = isOwn;
  }

  /** The reason for an early HA cycle, or null if there is none. */
  of(changes: readonly Change[]): string | null {
    const relevant = changes.filter((change) => this.#isRelevant(change));
    if (relevant.length === 0) return null;
    const names = relevant.map(({ key }) => key.slice(this.#keys.prefix.length));
    return `changed: ${[...new Set(names)].sort().join(', ')}`;
  }

  /** Called when the watch may have missed events. The next change of each member key then counts. */
  forget(): void {
    this.#members.clear();
  }

  #isRelevant({ key, value }: Change): boolean {
    if (key === this.#keys.status) {
      const before = this.#consumerSlots;
      this.#consumerSlots = value?.match(CONSUMER_SLOTS)?.join();
      return before !== this.#consumerSlots;
    }
    if (key === this.#keys.optime) return false;
    if (key === this.#keys.failovers || key.startsWith(this.#keys.backup)) return false;
    if (key === this.#keys.heartbeat) return value === null;
    if (key.startsWith(this.#keys.poolers)) return false;
    if (this.#isOwn(key, value)) return false;
    if (memberName(this.#keys, key) === null) return true;
    const before = this.#members.get(key);
    const after = value === null ? '' : withoutPositions(value);
    this.#members.set(key, after);
    return before !== after;
  }
}

/** The result is only compared. A regular expression avoids parsing every position update of every member. */
function withoutPositions(value: string): string {
  return value.replace(POSITIONS, '');
}
