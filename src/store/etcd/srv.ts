/** Finds etcd's client URLs in DNS SRV records (`etcd3.srv`). */
import { Resolver } from 'node:dns/promises';
import * as z from 'zod';
import type { Clock } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { bodyOf, exchange } from '../../base/net/http.ts';
import { NO_NAMES, type Tls } from './endpoint.ts';

export interface SrvOptions {
  readonly domain: string;
  readonly suffix?: string;
  /** DNS is not authenticated, so it must not be able to turn TLS off. */
  readonly httpsOnly: boolean;
  /** Defaults to the system's name servers. */
  readonly nameServers?: readonly string[];
}

/** In Patroni's order of preference. The `server` records name peer ports. */
const SERVICES = [
  'etcd-client-ssl',
  'etcd-client',
  'etcd-ssl',
  'etcd',
  'etcd-server-ssl',
  'etcd-server',
];
const DNS_LIMITS = { timeout: 1000, tries: 2 };
const PEER_MS = 2000;
/** Minimum time between two lookups. */
const INTERVAL_MS = 2000;

const peerMembers = z.array(z.object({ clientURLs: z.array(z.string()).nullish() }));

/**
 * The URLs of the first service that has any; all http or all https. Sorted, because the saved etcd cluster id is
 * looked up by this list.
 * @throws Error there is none, with the reasons
 */
export async function resolveEtcd(srv: SrvOptions, tls: Tls): Promise<readonly string[]> {
  const resolver = new Resolver(DNS_LIMITS);
  if (srv.nameServers !== undefined) resolver.setServers(srv.nameServers);
  const services = SERVICES.filter((service) => !srv.httpsOnly || service.endsWith('-ssl'));
  const nameOf = (service: string): string =>
    `_${service}${srv.suffix === undefined ? '' : `-${srv.suffix}`}._tcp.${srv.domain}`;
  const problems = new Set<string>();
  // In parallel, so that a silent name server costs one timeout.
  const lookups = services.map((service) => ({
    service,
    records: resolver.resolveSrv(nameOf(service)).catch((error: NodeJS.ErrnoException) => {
      problems.add(`DNS: ${error.code}`);
      return [];
    }),
  }));
  try {
    for (const { service, records } of lookups) {
      const scheme = service.endsWith('-ssl') ? 'https' : 'http';
      // An empty target says that the service is not offered (RFC 2782).
      const targets = (await records)
        .filter(({ name }) => name !== '')
        .map(({ name, port }) => `${scheme}://${name}:${port}`);
      const found = service.includes('server') ? await askPeers(targets, tls, problems) : targets;
      const secure = found.filter((url) => url.startsWith('https://'));
      const urls = secure.length > 0 || srv.httpsOnly ? secure : found;
      if (urls.length > 0) return [...new Set(urls)].sort();
    }
  } finally {
    resolver.cancel();
  }
  const example = nameOf(srv.httpsOnly ? 'etcd-client-ssl' : 'etcd-client');
  throw new Error(
    [
      `no etcd member found in SRV records such as ${example}`,
      ...problems,
      'check etcd3.srv or set etcd3.hosts',
    ].join('; '),
  );
}

/** The client URLs that the first peer to respond reports. */
function askPeers(
  peers: readonly string[],
  tls: Tls,
  problems: Set<string>,
): Promise<readonly string[]> {
  const answers = peers.map(async (peer) => {
    try {
      const question = {
        url: new URL('/members', peer),
        tls: { names: NO_NAMES, ...tls, insecure: false },
      };
      const members = peerMembers.safeParse(JSON.parse(await exchange(question, PEER_MS, bodyOf)));
      if (!members.success) throw new Error('the response is not a list of etcd members');
      return members.data
        .flatMap(({ clientURLs }) => clientURLs ?? [])
        .filter((url) => /^https?:\/\//.test(url) && URL.canParse(url));
    } catch (error) {
      problems.add(`${peer}/members: ${messageOf(error)}`);
      throw error;
    }
  });
  return Promise.any(answers).catch(() => []);
}

/** Looks up the records in the background, so that no lease renewal waits for DNS. */
export class SrvDiscovery {
  readonly #srv: SrvOptions;
  readonly #clock: Clock;
  readonly #fallback: readonly string[];
  readonly #onChange: (urls: readonly string[]) => void;
  #urls: readonly string[] = [];
  #nextAt = Number.NEGATIVE_INFINITY;
  #problem: string | null;

  /** @param fallback used if the first lookup fails */
  constructor(
    srv: SrvOptions,
    fallback: readonly string[],
    clock: Clock,
    onChange: (urls: readonly string[]) => void,
  ) {
    this.#srv = srv;
    this.#fallback = fallback;
    this.#clock = clock;
    this.#onChange = onChange;
    this.#problem = `the SRV lookup for ${srv.domain} has not finished`;
  }

  /** Null: the last lookup succeeded. */
  get problem(): string | null {
    return this.#problem;
  }

  /** Never rejects. A failed lookup keeps the known URLs. */
  async refresh(tls: Tls): Promise<void> {
    if (this.#clock.now() < this.#nextAt) return;
    this.#nextAt = Number.POSITIVE_INFINITY;
    const before = this.#urls;
    try {
      this.#urls = await resolveEtcd(this.#srv, tls);
      this.#problem = null;
    } catch (error) {
      this.#problem = messageOf(error);
      if (before.length === 0) this.#urls = this.#fallback;
    }
    this.#nextAt = this.#clock.now() + INTERVAL_MS;
    if (this.#urls.join() !== before.join()) this.#onChange(this.#urls);
  }
}
