/** One daemon's client of a {@link MemoryStore}, with injectable faults. */

import { type Header, StoreUnavailable } from '../../src/store/keyvalue.ts';
import { Histories } from '../../src/store/reset/histories.ts';
import type { MemoryStore } from './memory.ts';
import { type Call, type CallName, MemoryCalls } from './memory-calls.ts';

export type { CallName } from './memory-calls.ts';

export type Fault =
  /** The connection is refused, so the request certainly has no effect. */
  | 'refused connection'
  /** Lost on the way there, or on the way back: the caller cannot tell which. */
  | 'lost request'
  | 'lost answer'
  /** Reported as lost, and carried out when the test calls {@link MemoryClient.deliverLate}. */
  | 'late request'
  /**
   * A deposed etcd leader responds. The lease is not extended, reads are stale,
   * and responses carry the old raft term.
   */
  | 'deposed member'
  /** A read answered by a member that lags one write behind. */
  | 'lagging member';

/** Asked before every call. */
export type FaultPolicy = (call: CallName) => Fault | null;

export class MemoryClient extends MemoryCalls {
  /** May be replaced at any time. */
  fault: FaultPolicy;
  /** The one-way latency, in ms. */
  latencyMs = 0;
  readonly #histories: Histories;
  #late: (() => unknown)[] = [];
  #closed = false;

  constructor(store: MemoryStore, fault: FaultPolicy) {
    super(store);
    // One endpoint stands for all etcd members. This client skips stale members itself.
    this.#histories = new Histories(store.clock, 1);
    this.fault = fault;
  }

  /** Injects the fault into the next call of this name only. */
  failOnce(name: CallName, fault: Fault): void {
    let pending = true;
    this.fault = (call) => {
      if (!pending || call !== name) return null;
      pending = false;
      return fault;
    };
  }

  /** Requests that were reported as lost arrive now. */
  deliverLate(): void {
    for (const take of this.#late.splice(0)) {
      try {
        take();
      } catch {
        // The caller no longer waits for the result.
      }
    }
  }

  close(): void {
    this.#closed = true;
  }

  protected async call<T extends Header>(call: Call<T>): Promise<T> {
    const { name, kind, options } = call;
    const ambiguous = kind === 'write';
    await this.#travel();
    if (this.#closed) throw new StoreUnavailable(`${name}: closed`, false);
    if (options.timeoutMs <= 0) throw new StoreUnavailable(`${name}: no time left`, false);
    const fault = this.fault(name);
    if (fault === 'refused connection') throw new StoreUnavailable(`${name}: ${fault}`, false);
    if (fault === 'lost request' || fault === 'late request' || fault === 'lost answer') {
      if (fault === 'late request') this.#late.push(call.take);
      if (fault === 'lost answer') call.take();
      await this.#travel();
      throw new StoreUnavailable(`${name}: ${fault}`, ambiguous);
    }
    const first = this.#first(fault, call);
    // A stale member is skipped, as with several endpoints, and a healthy one responds.
    const old = first && this.#histories.refusal(first, kind, options) !== null;
    const answer = first && !old ? first : call.take();
    await this.#travel();
    const refusal = this.#histories.refusal(answer, kind, options);
    if (refusal !== null) {
      this.#histories.failed(0, kind, options);
      throw new StoreUnavailable(`${name}: ${refusal}`, ambiguous);
    }
    return { ...answer, clusterId: this.#histories.header(answer).clusterId };
  }

  #first<T extends Header>(fault: Fault | null, call: Call<T>): T | null {
    if (fault === 'deposed member') return call.deposed?.(this.store.raftTerm - 1) ?? null;
    if (fault === 'lagging member') return call.lagging?.(1) ?? null;
    return null;
  }

  async #travel(): Promise<void> {
    if (this.latencyMs > 0) await this.store.clock.wait(this.latencyMs);
    else await Promise.resolve();
  }
}
