/**
 * Discovers the etcd members that the configuration does not list, as Patroni does. Many configurations list only one
 * of three members, and its failure would otherwise cost the primary its lease.
 */
import type { Etcd3, IMemberListResponse } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';

/** The interval between requests for the member list, as in Patroni with its default ttl. */
const REFRESH_MS = 300_000;
/** The time limit for that request. No call waits for it. */
const LIST_TIMEOUT_MS = 10_000;

export interface DiscoveredMembers {
  /** The id of the members' etcd cluster. */
  readonly clusterId: string;
  /** The number of reachable etcd members, including the configured ones. */
  readonly count: number;
  /** The client URLs of the discovered members, such as `http://10.0.0.1:2379`. */
  readonly urls: readonly string[];
}

/** Saves discovered members for the next run of the daemon. Both methods return immediately. */
export interface SavedEtcdMembers {
  /** The members that were saved for these configured URLs. */
  savedFor(named: readonly string[]): SavedMemberList | null;
  keep(named: readonly string[], found: SavedMemberList): void;
}

export type SavedMemberList = Pick<DiscoveredMembers, 'clusterId' | 'urls'>;

/**
 * Whether that etcd cluster is reachable at `url` from this machine. An advertised URL may be a container name, an
 * address behind a load balancer, or `localhost`, where a different etcd may run.
 */
export type IsMember = (url: string, clusterId: string) => Promise<boolean>;

export class EtcdMembers {
  readonly #clock: Clock;
  readonly #configured: readonly string[];
  readonly #isMember: IsMember;
  readonly #onFound: (found: DiscoveredMembers) => void;
  readonly #kept: SavedEtcdMembers | undefined;
  #recalled = false;
  /** The member id behind each configured URL, which may differ from the URL that the member advertises. */
  readonly #memberAt = new Map<string, string>();
  #urls: readonly string[] = [];
  #askedAt = Number.NEGATIVE_INFINITY;

  /** @param configured all http or all https */
  constructor(
    clock: Clock,
    configured: readonly string[],
    isMember: IsMember,
    onFound: (found: DiscoveredMembers) => void,
    kept?: SavedEtcdMembers,
  ) {
    this.#kept = kept;
    this.#clock = clock;
    this.#configured = configured;
    this.#isMember = isMember;
    this.#onFound = onFound;
  }

  /** Loads the members that the previous run discovered. Called before the first request. */
  recall(): void {
    if (this.#recalled) return;
    this.#recalled = true;
    const kept = this.#kept?.savedFor(this.#configured) ?? null;
    if (kept === null) return;
    this.#urls = kept.urls;
    this.#onFound({ ...kept, count: this.#configured.length + kept.urls.length });
  }

  /** Records that `member` responded at `url`, and periodically refreshes the member list in the background. */
  answered(url: string, member: string, client: Etcd3): void {
    if (this.#configured.includes(url)) this.#memberAt.set(url, member);
    const now = this.#clock.now();
    if (now - this.#askedAt < REFRESH_MS) return;
    this.#askedAt = now;
    const request = client.cluster.memberList(
      {},
      { deadline: new Date(Date.now() + LIST_TIMEOUT_MS) },
    );
    within(this.#clock, 2 * LIST_TIMEOUT_MS, 'members of etcd', request)
      .then((answer) => this.#learn(answer))
      // Keep the known members. The etcd user may lack permission to list them.
      .catch(() => undefined);
  }

  async #learn({ members, header }: IMemberListResponse): Promise<void> {
    const protocol = this.#configured[0]?.split('//')[0] ?? '';
    const named = [...this.#memberAt.values()];
    const advertised = members
      // A learner refuses most requests.
      .filter(({ isLearner }) => !isLearner)
      .flatMap(({ ID, clientURLs }) =>
        clientURLs
          .map((url) => url.replace(/\/+$/, ''))
          .filter((url) => url.startsWith(`${protocol}//`) && !this.#configured.includes(url))
          .filter((url) => this.#urls.includes(url) || !named.includes(ID)),
      );
    const tried = [...new Set(advertised)].map(async (url) => {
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
