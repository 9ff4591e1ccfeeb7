/**
 * The members of etcd that the configuration does not name, as Patroni finds them. Many a file names one of three, often
 * the one on the same machine: the loss of that one would cost a primary its lease.
 */
import type { Etcd3, IMemberListResponse } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';

/** From question to question, ms: as Patroni with its default ttl. */
const AGAIN_MS = 300_000;
/** For an answer, ms; no call waits for it. */
const ANSWER_MS = 10_000;

export interface Found {
  /** The cluster of etcd that they belong to. */
  readonly clusterId: string;
  /** Members of etcd that can be reached, those that the configuration names included. */
  readonly count: number;
  /** Where the others take requests, such as `http://10.0.0.1:2379`. */
  readonly urls: readonly string[];
}

/** For the next life of this daemon; both return at once. */
export interface KeptMembers {
  /** What was kept for these addresses of the configuration. */
  beside(named: readonly string[]): Kept | null;
  keep(named: readonly string[], found: Kept): void;
}

export type Kept = Pick<Found, 'clusterId' | 'urls'>;

/**
 * Whether that cluster of etcd answers there, from here. What members say of themselves may be `localhost`, where
 * another etcd runs on this machine, the name of a container, or an address behind a load balancer.
 */
export type IsMember = (url: string, clusterId: string) => Promise<boolean>;

export class EtcdMembers {
  readonly #clock: Clock;
  readonly #configured: readonly string[];
  readonly #isMember: IsMember;
  readonly #onFound: (found: Found) => void;
  readonly #kept: KeptMembers | undefined;
  #recalled = false;
  /** Which member answers at a configured address: that may be a name, a proxy or this machine. */
  readonly #at = new Map<string, string>();
  #urls: readonly string[] = [];
  #askedAt = Number.NEGATIVE_INFINITY;

  /** @param configured all http or all https */
  constructor(
    clock: Clock,
    configured: readonly string[],
    isMember: IsMember,
    onFound: (found: Found) => void,
    kept?: KeptMembers,
  ) {
    this.#kept = kept;
    this.#clock = clock;
    this.#configured = configured;
    this.#isMember = isMember;
    this.#onFound = onFound;
  }

  /** What an earlier life has found, before the first call. */
  recall(): void {
    if (this.#recalled) return;
    this.#recalled = true;
    const kept = this.#kept?.beside(this.#configured) ?? null;
    if (kept === null) return;
    this.#urls = kept.urls;
    this.#onFound({ ...kept, count: this.#configured.length + kept.urls.length });
  }

  /** `member` has answered a call there: now and then it is asked for the others as well. Returns at once. */
  answered(url: string, member: string, client: Etcd3): void {
    if (this.#configured.includes(url)) this.#at.set(url, member);
    const now = this.#clock.now();
    if (now - this.#askedAt < AGAIN_MS) return;
    this.#askedAt = now;
    const question = client.cluster.memberList({}, { deadline: new Date(Date.now() + ANSWER_MS) });
    within(this.#clock, 2 * ANSWER_MS, 'members of etcd', question)
      .then((answer) => this.#learn(answer))
      // What was known stays: a user may not be allowed to ask.
      .catch(() => undefined);
  }

  async #learn({ members, header }: IMemberListResponse): Promise<void> {
    const protocol = this.#configured[0]?.split('//')[0] ?? '';
    const named = [...this.#at.values()];
    const told = members
      // A learner refuses most requests.
      .filter(({ isLearner }) => !isLearner)
      .flatMap(({ ID, clientURLs }) =>
        clientURLs
          .map((url) => url.replace(/\/+$/, ''))
          .filter((url) => url.startsWith(`${protocol}//`) && !this.#configured.includes(url))
          .filter((url) => this.#urls.includes(url) || !named.includes(ID)),
      );
    const tried = [...new Set(told)].map(async (url) => {
      const known = this.#urls.includes(url) || (await this.#isMember(url, header.cluster_id));
      return known ? [url] : [];
    });
    this.#urls = (await Promise.all(tried)).flat();
    const found = { clusterId: header.cluster_id, urls: this.#urls };
    this.#kept?.keep(this.#configured, found);
    const count = Math.min(members.length, this.#configured.length + this.#urls.length);
    this.#onFound({ ...found, count });
  }
}
