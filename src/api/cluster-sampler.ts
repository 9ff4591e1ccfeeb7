/** Reads etcd and asks every member, once for all the requests that are waiting. */

import { within } from '../base/clock.ts';
import { SingleFlight } from '../base/single-flight.ts';
import type { ClusterView, PeerFacts } from '../core/model/model.ts';
import type { Operator } from './operator.ts';
import { PEER_MS } from './write/switchover.ts';

export interface ClusterSample {
  readonly cluster: ClusterView;
  readonly peers: readonly PeerFacts[];
}

/** The pause between two samples, which bounds the load that unauthenticated callers can cause. */
const INTERVAL_MS = 250;
/** A request may wait for two samples, and its socket is closed after 10 s without data. */
const ETCD_MS = 2500;

export class ClusterSampler {
  readonly #operator: Operator;
  readonly #samples = new SingleFlight(
    () => this.#take().catch(() => null),
    () => this.#operator.clock.wait(INTERVAL_MS),
  );

  constructor(operator: Operator) {
    this.#operator = operator;
  }

  /** A sample begun after this call, so it shows what the caller has just changed. Null: etcd cannot be read. */
  sample(): Promise<ClusterSample | null> {
    return this.#samples.run();
  }

  async #take(): Promise<ClusterSample> {
    const { clock, store, peers } = this.#operator;
    const cluster = await within(clock, ETCD_MS, 'etcd', store.read());
    return { cluster, peers: await peers.ask(cluster.members, PEER_MS) };
  }
}
