/**
 * Rejects stale responses and responses from another etcd cluster (rule S3). A wiped or restored etcd can keep its
 * cluster id while its revisions and raft terms start again. So that it is not rejected forever, it is accepted as a
 * new history once all earlier leases have expired (field D20).
 */
import type { Clock } from '../../base/clock.ts';
import type { CallKind, CallOptions, Header } from '../keyvalue.ts';

/** The default of `forgetAfterMs`. It outlasts every lease of a default configuration. */
export const FORGET_AFTER_MS = 60_000;

/**
 * The time that a returning etcd member gets to catch up. It is shorter than the time that cluster members wait for
 * each other after an outage (`COMING_BACK_MS` in core/memory/former-members.ts).
 */
const LAGGING_MS = 2000;

/** An unbroken series of stale responses. */
interface StaleSeries {
  readonly clusterId: string;
  /** When the first stale response arrived. `latest` is the time of the last one. */
  readonly since: number;
  latest: number;
  /** The endpoints that failed after the waiting time ended. All must be tried before a reset is accepted. */
  readonly asked: Set<number>;
  /** At least one of those endpoints returned a stale response. */
  confirmed: boolean;
}

/** The endpoints that have reported another etcd cluster since the expected one last responded. */
interface ForeignCluster {
  readonly clusterId: string;
  readonly endpoints: Set<number>;
}

export class Histories {
  readonly #clock: Clock;
  #endpoints: number;
  /** The highest raft term seen for each cluster id (field D14). */
  readonly #terms = new Map<string, number>();
  /** The number of accepted resets for each cluster id. */
  readonly #resets = new Map<string, number>();
  #staleSeries: StaleSeries | null = null;
  /** The id of the etcd cluster that holds this cluster's keys. */
  #cluster: string | null = null;
  #foreign: ForeignCluster | null = null;
  /** When the last response that was not stale arrived. */
  #goodAt: number | null = null;

  /** @param endpoints the number of endpoints */
  constructor(clock: Clock, endpoints: number) {
    this.#clock = clock;
    this.#endpoints = endpoints;
  }

  /** Called when the list of endpoints has changed. */
  set endpoints(count: number) {
    this.#endpoints = count;
    this.#staleSeries?.asked.clear();
    this.#foreign = null;
  }

  /**
   * Sets the etcd cluster that the previous run used, unless one is known already. Its leases may still be alive, so it
   * is treated as if it had just responded.
   */
  recall(clusterId: string): void {
    if (this.#cluster !== null) return;
    this.#cluster = clusterId;
    this.#goodAt = this.#clock.now();
  }

  /**
   * Returns the header for callers. Each accepted reset changes the cluster id, so that they never compare revisions
   * across it.
   */
  header(found: Header): Header {
    const begun = this.#resets.get(found.clusterId) ?? 0;
    return begun === 0 ? found : { ...found, clusterId: `${found.clusterId}#${begun}` };
  }

  /**
   * Whether the endpoint with this index belongs to another etcd cluster, for example after its machine was
   * reinstalled. Using it could elect a second leader. The other cluster is accepted as a replacement once most
   * endpoints report it, or the expected cluster has not responded until all its leases have expired.
   */
  isForeignEndpoint(
    endpoint: number,
    { clusterId }: Pick<Header, 'clusterId'>,
    { forgetAfterMs = FORGET_AFTER_MS }: Pick<CallOptions, 'forgetAfterMs'>,
  ): boolean {
    if (this.#cluster !== null && this.#cluster !== clusterId) {
      if (this.#foreign?.clusterId !== clusterId)
        this.#foreign = { clusterId, endpoints: new Set() };
      const { endpoints } = this.#foreign;
      endpoints.add(endpoint);
      const silentMs = this.#clock.now() - (this.#goodAt ?? Number.NEGATIVE_INFINITY);
      if (2 * endpoints.size <= this.#endpoints && silentMs <= forgetAfterMs) return true;
    }
    this.#cluster = clusterId;
    this.#foreign = null;
    return false;
  }

  /**
   * The reason to reject a response as stale, or null. Only reads are evidence of a reset: keep-alives and similar
   * requests bypass raft, so a deposed or lagging member may answer them.
   */
  refusal(found: Header, kind: CallKind, options: CallOptions): string | null {
    const { clusterId, revision, raftTerm } = found;
    const highest = this.#terms.get(clusterId) ?? 0;
    const { notBefore } = options;
    const known = notBefore?.clusterId === this.header(found).clusterId ? notBefore.revision : 0;
    const older = raftTerm < highest || revision < known;
    if (!older) {
      this.#staleSeries = null;
      this.#goodAt = this.#clock.now();
    } else if (kind === 'read') this.#noteStaleRead(clusterId, options);
    if (raftTerm < highest)
      return `stale response in raft term ${raftTerm}; term ${highest} was already seen`;
    this.#terms.set(clusterId, raftTerm);
    if (kind !== 'read' || revision >= known) return null;
    return `stale response with revision ${revision}; revision ${known} was already seen`;
  }

  /**
   * Records that an endpoint gave no acceptable response. A reset is accepted once responses have been stale for long
   * enough and a read has failed on every endpoint after that.
   */
  failed(endpoint: number, kind: CallKind, options: CallOptions): void {
    const series = this.#staleSeries;
    if (series === null || kind !== 'read' || !this.#hasWaitedEnough(series, options)) return;
    series.asked.add(endpoint);
    if (series.asked.size < this.#endpoints) return;
    if (!series.confirmed) {
      series.asked.clear();
      return;
    }
    const { clusterId } = series;
    this.#terms.delete(clusterId);
    this.#resets.set(clusterId, (this.#resets.get(clusterId) ?? 0) + 1);
    this.#staleSeries = null;
  }

  #noteStaleRead(clusterId: string, options: CallOptions): void {
    const now = this.#clock.now();
    if (
      this.#staleSeries?.clusterId !== clusterId ||
      this.#wasInterrupted(this.#staleSeries, options)
    )
      this.#staleSeries = {
        clusterId,
        since: now,
        latest: now,
        asked: new Set(),
        confirmed: false,
      };
    this.#staleSeries.latest = now;
    if (this.#hasWaitedEnough(this.#staleSeries, options)) this.#staleSeries.confirmed = true;
  }

  /**
   * Whether an outage interrupted the series. A member cannot catch up during an outage, so the series restarts, unless
   * it began after all leases had expired.
   */
  #wasInterrupted(
    { since, latest }: StaleSeries,
    { forgetAfterMs = FORGET_AFTER_MS }: CallOptions,
  ): boolean {
    const early = this.#goodAt !== null && since - this.#goodAt <= forgetAfterMs;
    return early && this.#clock.now() - latest > forgetAfterMs / 2;
  }

  /** Whether all leases from before the last good response have expired, and a lagging member had time to catch up. */
  #hasWaitedEnough(
    { since }: StaleSeries,
    { forgetAfterMs = FORGET_AFTER_MS }: CallOptions,
  ): boolean {
    const now = this.#clock.now();
    return now - (this.#goodAt ?? since) > forgetAfterMs && now - since > LAGGING_MS;
  }
}
