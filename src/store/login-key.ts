/**
 * A key with logins of the REST API: `tenure/tokens` or `tenure/rest-password`. Its value comes from the HA loop's own
 * reads and stays out of the ClusterView, so it costs no request and cannot influence a decision.
 */

import type { Calls } from './calls.ts';
import type { KeyValue } from './keyvalue.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';

export class LoginKey {
  /** Receives the value from each read of the cluster, or null if the key is absent. Must not throw. */
  onValue: (value: string | null) => void = () => undefined;
  readonly #calls: Calls;
  readonly #key: string;
  #begun = 0;
  #reported = 0;

  constructor(calls: Calls, key: string) {
    this.#calls = calls;
    this.#key = key;
  }

  /** Returns a callback for the result of a read. A slow read must not bring a revoked token back. */
  beginRead(): (kvs: readonly KeyValue[]) => void {
    const turn = ++this.#begun;
    return (kvs) => {
      if (turn < this.#reported) return;
      this.#reported = turn;
      this.onValue(kvs.find(({ key }) => key === this.#key)?.value ?? null);
    };
  }

  async read(): Promise<KeyValue | null> {
    const { reads } = await this.#calls.get([this.#key], this.#calls.budget());
    return reads[0] ?? null;
  }

  /** Writes the key if it still has `modRevision` (0 for an absent key). */
  async replace(value: string, modRevision: number): Promise<boolean> {
    const written = await putIfUnchanged(this.#calls, { key: this.#key, value, modRevision });
    if (written) {
      // The change applies on this member before its caller gets the answer.
      this.#reported = ++this.#begun;
      this.onValue(value);
    }
    return written;
  }
}
