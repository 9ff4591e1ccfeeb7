/** Patroni's lease and its writes to etcd. */

import { type Keys, memberKey } from '../../../src/store/codec/keys.ts';
import type { CallOptions, KeyValueStore } from '../../../src/store/keyvalue.ts';
import { LeaseGone, StoreRefused, StoreUnavailable } from '../../../src/store/keyvalue.ts';
import type { Random } from '../random.ts';
import { type View, viewOf } from './view.ts';

export interface Timing {
  readonly ttl: number;
  readonly loopWaitMs: number;
  readonly retryTimeoutMs: number;
}

export class PatroniKeys {
  readonly #client: KeyValueStore;
  readonly #keys: Keys;
  readonly #name: string;
  readonly #chance: Random;
  #lease: { readonly id: string; readonly ttl: number } | null = null;
  #touched = '';
  /** As `/config` had it when it was last read. */
  timing: Timing = { ttl: 30, loopWaitMs: 10_000, retryTimeoutMs: 10_000 };

  constructor(client: KeyValueStore, keys: Keys, name: string, chance: Random) {
    this.#client = client;
    this.#keys = keys;
    this.#name = name;
    this.#chance = chance;
  }

  get #options(): CallOptions {
    return { timeoutMs: this.timing.retryTimeoutMs };
  }

  /** @throws StoreUnavailable */
  async load(): Promise<View> {
    const { kvs } = await this.#client.range(this.#keys.prefix, this.#options);
    const view = viewOf(this.#keys, kvs);
    const { ttl = 30, loop_wait: loop = 10, retry_timeout: retry = 10 } = view.config ?? {};
    this.timing = {
      ttl: Number(ttl),
      loopWaitMs: 1000 * Number(loop),
      retryTimeoutMs: 1000 * Number(retry),
    };
    return view;
  }

  /** A lease that is gone, or has another ttl, is forgotten. @throws StoreUnavailable */
  async #renewed(): Promise<string> {
    const { ttl } = this.timing;
    if (this.#lease !== null && this.#lease.ttl === ttl) {
      const { ttlSeconds } = await this.#client.keepAlive(this.#lease.id, this.#options);
      if (ttlSeconds > 0) return this.#lease.id;
    }
    const id = String(this.#chance.whole(1, 2 ** 40));
    await this.#client.grant(id, ttl, this.#options);
    this.#lease = { id, ttl };
    return id;
  }

  async touch(data: Readonly<Record<string, unknown>>, known: boolean): Promise<void> {
    await this.#once(async () => {
      const leaseId = this.#lease?.id ?? (await this.#renewed());
      const value = JSON.stringify(data);
      if (known && this.#touched === `${leaseId} ${value}`) return;
      const put = memberKey(this.#keys, this.#name);
      await this.#client.transact([], [{ put, value, leaseId }], [], this.#options);
      this.#touched = `${leaseId} ${value}`;
    });
  }

  async acquire(): Promise<boolean> {
    const won = await this.#once(async () => {
      const leaseId = await this.#renewed();
      const { leader } = this.#keys;
      const put = { put: leader, value: this.#name, leaseId };
      const free = [{ key: leader, createRevision: 0 }];
      return (await this.#client.transact(free, [put], [], this.#options)).succeeded;
    });
    return won === true;
  }

  /** Each cycle of whoever leads. False: somebody else does, or the store said no. @throws StoreUnavailable */
  async update({ leader: seen }: View): Promise<boolean> {
    try {
      const leaseId = await this.#renewed();
      if (seen?.leaseId === leaseId) return true;
      const { leader } = this.#keys;
      const put = { put: leader, value: this.#name, leaseId };
      for (const compare of [
        { key: leader, value: this.#name },
        { key: leader, createRevision: 0 },
      ]) {
        const answer = await this.#client.transact([compare], [put], [], this.#options);
        if (answer.succeeded) return true;
      }
      return false;
    } catch (error) {
      if (error instanceof StoreUnavailable) throw error;
      return false;
    }
  }

  async release(): Promise<void> {
    const { leader } = this.#keys;
    const own = [{ key: leader, value: this.#name }];
    await this.#once(async () => {
      await this.#client.transact(own, [{ delete: leader }], [], this.#options);
    });
  }

  async put(key: 'status' | 'failover' | 'history', value: unknown): Promise<void> {
    const put = { put: this.#keys[key], value: JSON.stringify(value) };
    await this.#once(async () => {
      await this.#client.transact([], [put], [], this.#options);
    });
  }

  /** "Fire once": what fails is done again in a later cycle. */
  async #once<T>(write: () => Promise<T>): Promise<T | null> {
    try {
      return await write();
    } catch (error) {
      if (error instanceof LeaseGone) this.#lease = null;
      else if (!(error instanceof StoreUnavailable || error instanceof StoreRefused)) throw error;
      return null;
    }
  }
}
