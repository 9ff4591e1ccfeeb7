/**
 * Which history of the store an answer belongs to, and whether it is from a past that is already
 * left behind (rule S3). A store that was wiped or restored keeps its cluster id while revisions and
 * raft terms begin again: to hold on to the old ones for ever would refuse it for ever (D20).
 */
import type { Clock } from '../../base/clock.ts';
import type { CallKind, CallOptions, Header } from '../keyvalue.ts';

/** For callers that do not say; above it no lease of a default configuration is still alive. */
export const FORGET_AFTER_MS = 60_000;

/**
 * For a member of etcd that has just come back to catch up with the others, ms. Less than members of the cluster wait for
 * each other after an outage (`COMING_BACK_MS` in core/election/candidates.ts; simulator, pg0-13418).
 */
const LAGGING_MS = 2000;

/** Nothing but answers from before what is known, without a good one in between. */
interface Doubt {
  readonly clusterId: string;
  /** Of the first such answer, and of the latest. */
  readonly since: number;
  latest: number;
  /** Endpoints asked after the time was over: the last word is theirs, all of them. */
  readonly asked: Set<number>;
  /** At least one of them answered, from the past as before. */
  confirmed: boolean;
}

/** Endpoints that have answered for another cluster of etcd since ours last did. */
interface Elsewhere {
  readonly clusterId: string;
  readonly endpoints: Set<number>;
}

export class Histories {
  readonly #clock: Clock;
  #endpoints: number;
  /** Highest raft term seen, by store (D14). */
  readonly #terms = new Map<string, number>();
  /** How often the history of a store began anew. */
  readonly #begun = new Map<string, number>();
  #doubt: Doubt | null = null;
  /** The cluster of etcd that this cluster's keys are in. */
  #cluster: string | null = null;
  #elsewhere: Elsewhere | null = null;
  /** When an answer last was not from the past. */
  #goodAt: number | null = null;

  /** @param endpoints how many there are */
  constructor(clock: Clock, endpoints: number) {
    this.#clock = clock;
    this.#endpoints = endpoints;
  }

  /** Others than before. */
  set endpoints(count: number) {
    this.#endpoints = count;
    this.#doubt?.asked.clear();
    this.#elsewhere = null;
  }

  /**
   * The cluster of etcd that an earlier life of this daemon was in. Its leases may be alive, as if it had just answered.
   * Nothing new once one has answered.
   */
  recall(clusterId: string): void {
    if (this.#cluster !== null) return;
    this.#cluster = clusterId;
    this.#goodAt = this.#clock.now();
  }

  /**
   * The header as the callers see it: a history that began anew is another store to them, so that
   * nothing they know of the old one is compared with it.
   */
  header(found: Header): Header {
    const begun = this.#begun.get(found.clusterId) ?? 0;
    return begun === 0 ? found : { ...found, clusterId: `${found.clusterId}#${begun}` };
  }

  /**
   * Whether an endpoint (its number, from 0) belongs to another cluster of etcd than the rest: a machine that was
   * installed anew, a member of the etcd before this one. Who went on there would lead beside the leader that the others
   * elect. Where most say so, or nobody has answered for ours until all leases were over, etcd was replaced.
   */
  isStranger(
    endpoint: number,
    { clusterId }: Pick<Header, 'clusterId'>,
    { forgetAfterMs = FORGET_AFTER_MS }: Pick<CallOptions, 'forgetAfterMs'>,
  ): boolean {
    if (this.#cluster !== null && this.#cluster !== clusterId) {
      if (this.#elsewhere?.clusterId !== clusterId)
        this.#elsewhere = { clusterId, endpoints: new Set() };
      const { endpoints } = this.#elsewhere;
      endpoints.add(endpoint);
      const silentMs = this.#clock.now() - (this.#goodAt ?? Number.NEGATIVE_INFINITY);
      if (2 * endpoints.size <= this.#endpoints && silentMs <= forgetAfterMs) return true;
    }
    this.#cluster = clusterId;
    this.#elsewhere = null;
    return false;
  }

  /**
   * Why the answer is refused, null when it is not. Keep-alives and the like are answered without
   * raft, by a member that may be deposed or behind: they are no evidence of a new history.
   */
  refusal(found: Header, kind: CallKind, options: CallOptions): string | null {
    const { clusterId, revision, raftTerm } = found;
    const highest = this.#terms.get(clusterId) ?? 0;
    const { notBefore } = options;
    const known = notBefore?.clusterId === this.header(found).clusterId ? notBefore.revision : 0;
    const older = raftTerm < highest || revision < known;
    if (!older) {
      this.#doubt = null;
      this.#goodAt = this.#clock.now();
    } else if (kind === 'read') this.#suspect(clusterId, options);
    if (raftTerm < highest)
      return `stale response in raft term ${raftTerm}; term ${highest} was already seen`;
    this.#terms.set(clusterId, raftTerm);
    if (kind !== 'read' || revision >= known) return null;
    return `stale response with revision ${revision}; revision ${known} was already seen`;
  }

  /**
   * A read got no acceptable answer from this endpoint. Once that has been so for long enough, and
   * every endpoint was given another chance after that, what was known is forgotten.
   */
  failed(endpoint: number, kind: CallKind, options: CallOptions): void {
    const doubt = this.#doubt;
    if (doubt === null || kind !== 'read' || !this.#isOver(doubt, options)) return;
    doubt.asked.add(endpoint);
    if (doubt.asked.size < this.#endpoints) return;
    if (!doubt.confirmed) {
      doubt.asked.clear();
      return;
    }
    const { clusterId } = doubt;
    this.#terms.delete(clusterId);
    this.#begun.set(clusterId, (this.#begun.get(clusterId) ?? 0) + 1);
    this.#doubt = null;
  }

  #suspect(clusterId: string, options: CallOptions): void {
    const now = this.#clock.now();
    if (this.#doubt?.clusterId !== clusterId || this.#wasAway(this.#doubt, options))
      this.#doubt = { clusterId, since: now, latest: now, asked: new Set(), confirmed: false };
    this.#doubt.latest = now;
    if (this.#isOver(this.#doubt, options)) this.#doubt.confirmed = true;
  }

  /** An outage is no time in which a member could catch up, unless it was given some after all leases were over. */
  #wasAway({ since, latest }: Doubt, { forgetAfterMs = FORGET_AFTER_MS }: CallOptions): boolean {
    const early = this.#goodAt !== null && since - this.#goodAt <= forgetAfterMs;
    return early && this.#clock.now() - latest > forgetAfterMs / 2;
  }

  /** Nothing was proven after the last good answer. A member that lags is given a moment to be better all the same. */
  #isOver({ since }: Doubt, { forgetAfterMs = FORGET_AFTER_MS }: CallOptions): boolean {
    const now = this.#clock.now();
    return now - (this.#goodAt ?? since) > forgetAfterMs && now - since > LAGGING_MS;
  }
}
