/**
 * If a switchover's first winner is not promoted, a standby that lacks the shutdown LSN waits one ttl (rule
 * F4). See test/sim/found/unpromoted-heir-tries-again.json.
 */
import type { SimNode } from '../node.ts';
import type { Wal, WalRecord } from '../postgres/wal.ts';
import type { StoreTruth } from '../store-truth.ts';
import { neverLeads } from '../tags.ts';

/** Of a ttl: a member's clock may run fast. */
const WAITED_SHARE = 0.8;

export class AwaitedEnd {
  readonly #nodes: readonly SimNode[];
  readonly #truth: StoreTruth;
  /** When a winner was first without the key again after the hand-over with this end, virtual ms. */
  #unmet: { readonly end: WalRecord; readonly at: number } | null = null;
  /** The end of the last hand-over that a promotion has followed. */
  #met: WalRecord | null = null;
  /** The end that the present winner was to wait for. */
  #awaited: WalRecord | null = null;
  /** Shortest in force at any election, ms. */
  #ttlMs = Number.POSITIVE_INFINITY;

  constructor(nodes: readonly SimNode[], truth: StoreTruth) {
    this.#nodes = nodes;
    this.#truth = truth;
  }

  elected(): void {
    this.#ttlMs = Math.min(this.#ttlMs, 1000 * Number(this.#truth.config.ttl ?? 30));
    this.#awaited = this.#toAwait();
  }

  promoted(): void {
    this.#met = this.#truth.handedOver?.end ?? null;
  }

  /** Whoever has this WAL, and is the present winner, was elected too soon. */
  isMissingIn(wal: Wal): boolean {
    return this.#awaited !== null && !wal.holds(this.#awaited);
  }

  #toAwait(): WalRecord | null {
    const { handedOver, vacancy, since, replaced, failsafe } = this.#truth;
    if (!handedOver || vacancy === null || replaced || handedOver.end === this.#met) return null;
    const { by, end } = handedOver;
    if (vacancy.by === by && vacancy.released) return null;
    if (this.#unmet?.end !== end) this.#unmet = { end, at: vacancy.at };
    // A Patroni leaves the marker of the hand-over where it is.
    if (vacancy.by === by || this.#node(vacancy.by)?.patroni !== null) return null;
    const former = this.#node(by);
    if (former === undefined || neverLeads(former)) return null;
    if (failsafe.length > 0 && !failsafe.includes(by)) return null;
    return since - this.#unmet.at < WAITED_SHARE * this.#ttlMs ? end : null;
  }

  #node(name: string): SimNode | undefined {
    return this.#nodes.find((node) => node.name === name);
  }
}
