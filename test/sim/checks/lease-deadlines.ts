/**
 * Until when each node may take writes by what the store has granted it (rule S1). A lease counts only for the time that it
 * had with the leader key on it: it lives on behind the member key, and after the leader key has moved to another one.
 */
import type { MemoryStore } from '../../store/memory.ts';

export class Tenures {
  readonly #store: Pick<MemoryStore, 'leaseEnd'>;
  #held: { readonly name: string; readonly leaseId: string } | null = null;
  /** Of those whose key was taken from them, and who may not know; virtual ms. */
  readonly #reliedOn = new Map<string, number>();

  constructor(store: Pick<MemoryStore, 'leaseEnd'>) {
    this.#store = store;
  }

  /** The leader key was written. */
  held(name: string, leaseId: string): void {
    if (this.#held?.name !== name) this.lost();
    this.#held = { name, leaseId };
  }

  /** The key has gone without its holder's doing, or is about to go with its store. */
  lost(): void {
    if (this.#held !== null) this.#reliedOn.set(this.#held.name, this.until(this.#held.name));
    this.#held = null;
  }

  /** This lease is about to be ended before its time. */
  revoking(leaseId: string): void {
    if (this.#held?.leaseId === leaseId) this.lost();
  }

  /** Its holder has given the key away: others lead at once. */
  released(name: string): void {
    this.#reliedOn.delete(name);
    this.#held = null;
  }

  /** Virtual ms; 0: it has no time. */
  until(name: string): number {
    const end = this.#held?.name === name ? this.#store.leaseEnd(this.#held.leaseId) : null;
    return Math.max(end ?? 0, this.#reliedOn.get(name) ?? 0);
  }
}
