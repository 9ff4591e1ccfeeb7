/** Administers etcd's membership and leadership, on connections that no lease depends on. */
import type { Etcd3 } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';
import type { KeyValue } from '../keyvalue.ts';
import { outcomeOfWrite } from '../unconfirmed-write.ts';
import { readDigests, readLatestDigest } from './contents.ts';
import { Endpoint } from './endpoint.ts';
import type { EtcdOptions } from './endpoints.ts';
import { compareOf, keyValueOf, operationOf, prefixRange } from './etcd.ts';
import { failureOf } from './failures.ts';
import { type WatchListener, watchMember } from './member-watch.ts';
import { trialWrite } from './trial-write.ts';

const LIMIT_MS = 2500;
const PATIENCE = 2;

export interface EtcdMember {
  /** Decimal. */
  readonly id: string;
  /** Empty until the member has started for the first time. */
  readonly name: string;
  readonly peerUrl: string;
  readonly learner: boolean;
}

export interface EtcdVoterUrls extends Pick<EtcdMember, 'id' | 'name'> {
  readonly peerUrls: readonly string[];
  readonly clientUrls: readonly string[];
}

export interface EtcdStatus {
  readonly id: string;
  /** Null: this member knows of no leader. */
  readonly leaderId: string | null;
  readonly version: string;
}

export interface EtcdProgress {
  readonly clusterId: string;
  readonly learner: boolean;
  readonly revision: number;
  /** The last entry of the Raft log that it knows to be committed. */
  readonly index: number;
}

export interface EtcdReading {
  readonly kvs: KeyValue[];
  readonly revision: number;
  readonly members: EtcdMember[];
}

type Request<T> = (client: Etcd3, deadline: { readonly deadline: Date }) => Promise<T>;

export class EtcdAdmin {
  readonly #options: EtcdOptions;
  readonly #clock: Clock;
  readonly #endpoints = new Map<string, Endpoint>();
  /** The URLs to read from, in order. A successful one moves to the front. */
  #urls: readonly string[];

  constructor(options: EtcdOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
    this.#urls = options.urls;
  }

  /** Where the last read succeeded. */
  get currentUrl(): string {
    return this.#urls[0] ?? '';
  }

  /** Replaces the URLs to read from. The one that answered last stays first. */
  useUrls(urls: readonly string[]): void {
    this.#urls = [...new Set([...this.#urls.filter((url) => urls.includes(url)), ...urls])];
  }

  /**
   * Reads the keys, and then the member list from the same member. Before etcd 3.5 that list is a local one, and only
   * the linearizable read ensures that it is current.
   * @param verify throws to reject an answer, so that the next URL is asked
   */
  async read(
    prefix: string,
    withMembers: boolean,
    verify?: (found: EtcdReading) => void,
  ): Promise<EtcdReading> {
    const failures: string[] = [];
    for (const url of this.#urls) {
      try {
        const found = await this.#send(url, async (client, deadline) => {
          const { kvs, header } = await client.kv.range(prefixRange(prefix), deadline);
          const list = withMembers ? await client.cluster.memberList({}, deadline) : null;
          const members = (list?.members ?? []).map(({ ID, name, peerURLs, isLearner }) => ({
            id: ID,
            name,
            peerUrl: peerURLs[0] ?? '',
            learner: isLearner,
          }));
          return { kvs: kvs.map(keyValueOf), revision: Number(header.revision), members };
        });
        verify?.(found);
        this.#urls = [...new Set([url, ...this.#urls])];
        return found;
      } catch (error) {
        failures.push((error as Error).message);
      }
    }
    throw new Error(`etcd does not answer: ${failures.join('; ')}`);
  }

  /**
   * Writes `values` (null deletes) if `key` still has `modRevision` (0: absent), where the last read succeeded.
   * @param others further keys that must still have these revisions
   */
  async replace(
    key: string,
    modRevision: number,
    values: Readonly<Record<string, string | null>>,
    others: readonly (readonly [key: string, modRevision: number])[] = [],
  ): Promise<boolean> {
    const compare = [[key, modRevision] as const, ...others].map(([name, revision]) =>
      compareOf({ key: name, modRevision: revision }),
    );
    const success = Object.entries(values).map(([name, value]) =>
      operationOf(value === null ? { delete: name } : { put: name, value }),
    );
    let isSent = false;
    try {
      const answer = await this.#send(this.currentUrl, (client, deadline) => {
        isSent = true;
        return client.kv.txn({ compare, success }, deadline);
      });
      return answer.succeeded;
    } catch (error) {
      const failure = failureOf((error as Error).cause);
      if (!isSent || failure.kind !== 'elsewhere' || !failure.mayHaveHappened) throw error;
      return await outcomeOfWrite(this.#clock, error, async () => {
        // In this order, a write that lands between the two reads is not taken for another one.
        const isReplaced = ((await this.#get(key))?.modRevision ?? 0) !== modRevision;
        const [name = key, value = null] =
          key in values ? [key, values[key]] : (Object.entries(values)[0] ?? []);
        if (((await this.#get(name))?.value ?? null) === value) return true;
        return isReplaced ? false : undefined;
      });
    }
  }

  async #get(key: string): Promise<KeyValue | undefined> {
    return (await this.read(key, false)).kvs.find((one) => one.key === key);
  }

  async status(url: string): Promise<EtcdStatus & EtcdProgress> {
    const { header, leader, version, isLearner, raftIndex } = await this.#send(
      url,
      (client, deadline) => client.maintenance.status(deadline),
    );
    return {
      id: header.member_id,
      leaderId: leader === '0' ? null : leader,
      version,
      clusterId: header.cluster_id,
      learner: isLearner,
      revision: Number(header.revision),
      index: Number(raftIndex),
    };
  }

  /** The revision of a linearizable read, which needs a quorum. */
  async revision(url: string): Promise<number> {
    const { header } = await this.#send(url, (client, deadline) =>
      client.kv.range({ key: Buffer.from('/'), count_only: true }, deadline),
    );
    return Number(header.revision);
  }

  /** See {@link trialWrite}. */
  tryWrite(url: string, prefix: string): Promise<void> {
    return this.#send(url, (client, deadline) => trialWrite(client, deadline, prefix));
  }

  digests(url: string, wanted: Parameters<typeof readDigests>[2]): Promise<Record<string, string>> {
    return this.#send(url, (client, deadline) => readDigests(client, deadline, wanted));
  }

  /** A learner refuses this. */
  latestDigest(url: string): Promise<string> {
    return this.#send(url, readLatestDigest);
  }

  /** Resolves when the watch has ended. A learner refuses it. */
  async watch(url: string, prefix: string, listener: WatchListener): Promise<void> {
    const endpoint = this.#endpoint(url);
    await watchMember(endpoint, await endpoint.client(LIMIT_MS), prefix, listener);
  }

  /** Before etcd 3.5 this is the member's own list, which may be behind. */
  async voters(url: string): Promise<EtcdVoterUrls[]> {
    const { members } = await this.#send(url, (client, deadline) =>
      client.cluster.memberList({}, deadline),
    );
    return members
      .filter(({ isLearner }) => !isLearner)
      .map(({ ID: id, name, peerURLs, clientURLs }) => ({
        id,
        name: name || id,
        peerUrls: peerURLs,
        clientUrls: clientURLs,
      }));
  }

  async addLearner(url: string, peerUrl: string): Promise<void> {
    await this.#send(url, (client, deadline) =>
      client.cluster.memberAdd({ peerURLs: [peerUrl], isLearner: true }, deadline),
    );
  }

  async setPeerUrl(url: string, ID: string, peerUrl: string): Promise<void> {
    await this.#send(url, (client, deadline) =>
      client.cluster.memberUpdate({ ID, peerURLs: [peerUrl] }, deadline),
    );
  }

  async promote(url: string, ID: string): Promise<void> {
    await this.#send(url, (client, deadline) => client.cluster.memberPromote({ ID }, deadline));
  }

  async remove(url: string, ID: string): Promise<void> {
    await this.#send(url, (client, deadline) => client.cluster.memberRemove({ ID }, deadline));
  }

  /** @param url the current leader's */
  async moveLeader(url: string, targetID: string): Promise<void> {
    await this.#send(url, (client, deadline) =>
      client.maintenance.moveLeader({ targetID }, deadline),
    );
  }

  close(): void {
    for (const endpoint of this.#endpoints.values()) endpoint.close();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #endpoint(url: string): Endpoint {
    const { username, password = '', tls = {} } = this.#options;
    const login = username ? { username, password } : null;
    const endpoint =
      this.#endpoints.get(url) ?? new Endpoint(url, tls, login, this.#clock, PATIENCE);
    this.#endpoints.set(url, endpoint);
    return endpoint;
  }

  async #send<T>(url: string, request: Request<T>): Promise<T> {
    const endpoint = this.#endpoint(url);
    let client: Etcd3 | null = null;
    try {
      client = await endpoint.client(LIMIT_MS);
      const deadline = new Date(Date.now() + LIMIT_MS);
      return await within(this.#clock, LIMIT_MS, url, request(client, { deadline }));
    } catch (error) {
      const { message } = failureOf(error);
      endpoint.suspectNow(client, message);
      throw new Error(message.startsWith(url) ? message : `${url}: ${message}`, { cause: error });
    }
  }
}
