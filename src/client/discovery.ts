/** Learns the members of a cluster from `GET /cluster` of its daemons. */
import http from 'node:http';
import https from 'node:https';
import { addressOf, clusterUrl, type Member } from './addresses.ts';
import { describe } from './errors.ts';
import type { Settings } from './options.ts';
import type { ClusterStatus } from './types.ts';
import { isObject, PORT } from './validation.ts';

const MAX_BODY_LENGTH = 2 ** 20;

interface ListedMember extends Member {
  readonly url: URL | undefined;
}

interface Endpoint {
  readonly url: URL;
  members?: readonly ListedMember[];
  error?: string | undefined;
  request?: http.ClientRequest | undefined;
}

function parseMembers(text: string): ListedMember[] {
  const body: unknown = text.trimStart().startsWith('{') ? JSON.parse(text) : undefined;
  if (!isObject(body) || !Array.isArray(body.members))
    throw new Error('the response is not a member list');
  return body.members
    .filter(isObject)
    .flatMap(({ name, host, port = 5432, role, timeline, tags, api_url }) => {
      if (typeof host !== 'string' || host === '' || !PORT[1](port)) return [];
      return {
        name: String(name),
        host,
        port: Number(port),
        leader: role === 'leader',
        timeline: typeof timeline === 'number' ? timeline : null,
        noloadbalance: isObject(tags) && /^(?:true|on|yes|1)$/i.test(String(tags.noloadbalance)),
        url: clusterUrl(api_url),
      };
    });
}

async function readBody(request: http.ClientRequest): Promise<string> {
  const response = await new Promise<http.IncomingMessage>((resolve, reject) => {
    request.on('response', resolve).on('error', reject);
  });
  let text = '';
  for await (const chunk of response.setEncoding('utf8')) {
    text += chunk;
    if (text.length > MAX_BODY_LENGTH) throw new Error('the response is too large');
  }
  if (response.statusCode === 401)
    throw new Error('HTTP status 401: endpointToken is missing, unknown or revoked');
  if (response.statusCode !== 200) throw new Error(`HTTP status ${response.statusCode}`);
  return text;
}

/** Leaves out the credentials and the query. */
function displayed(url: URL): string {
  return url.origin + url.pathname;
}

export class Discovery {
  readonly #settings: Settings;
  readonly #endpoints: Map<string, Endpoint>;
  readonly #httpAgent = new http.Agent({ keepAlive: true });
  readonly #httpsAgent: https.Agent;

  constructor(settings: Settings) {
    this.#settings = settings;
    this.#endpoints = new Map(settings.endpoints.map((url) => [displayed(url), { url }]));
    // pg makes `key` non-enumerable when the same object is also passed as `ssl`.
    const { endpointTls } = settings;
    this.#httpsAgent = new https.Agent({ ...endpointTls, key: endpointTls.key, keepAlive: true });
  }

  /** Whether every known daemon has answered or failed at least once. */
  get checked(): boolean {
    return [...this.#endpoints.values()].every(({ members }) => members !== undefined);
  }

  status(): ClusterStatus['endpoints'] {
    return [...this.#endpoints].map(([url, { error }]) => ({ url, error: error ?? null }));
  }

  /** The union of all answers, by address. A daemon that is cut off from etcd may name a former leader. */
  members(): Map<string, Member> {
    const merged = new Map<string, Member>();
    for (const member of [...this.#settings.hosts, ...this.#listed()]) {
      const other = merged.get(addressOf(member)) ?? member;
      merged.set(addressOf(member), {
        ...member,
        leader: member.leader || other.leader,
        noloadbalance: member.noloadbalance || other.noloadbalance,
        timeline: Math.max(member.timeline ?? 0, other.timeline ?? 0) || null,
      });
    }
    return merged;
  }

  check(onResult: () => void): void {
    for (const endpoint of this.#endpoints.values()) {
      if (endpoint.request === undefined) void this.#ask(endpoint).then(onResult);
    }
  }

  close(): void {
    this.#httpAgent.destroy();
    this.#httpsAgent.destroy();
  }

  #listed(): ListedMember[] {
    return [...this.#endpoints.values()].flatMap(({ members }) => members ?? []);
  }

  async #ask(endpoint: Endpoint): Promise<void> {
    const { checkTimeoutMillis, endpointToken, pool } = this.#settings;
    const signal = AbortSignal.timeout(checkTimeoutMillis);
    const headers = endpointToken === undefined ? {} : { authorization: `Bearer ${endpointToken}` };
    try {
      endpoint.request =
        endpoint.url.protocol === 'https:'
          ? https.get(endpoint.url, { agent: this.#httpsAgent, headers, signal })
          : http.get(endpoint.url, { agent: this.#httpAgent, headers, signal });
      if (pool.allowExitOnIdle) endpoint.request.on('socket', (socket) => socket.unref());
      endpoint.members = parseMembers(await readBody(endpoint.request));
      endpoint.error = undefined;
      this.#followMembers();
    } catch (error) {
      endpoint.members = [];
      endpoint.error = signal.aborted
        ? `no answer within ${checkTimeoutMillis} ms`
        : describe(error);
    }
    endpoint.request = undefined;
  }

  /** Adds the members' own URLs, so that discovery outlives the configured daemons. Never downgrades https. */
  #followMembers(): void {
    const configured = this.#settings.endpoints;
    const learned = this.#listed().flatMap(({ url }) =>
      url && configured.some(({ protocol }) => protocol === url.protocol) ? [url] : [],
    );
    const wanted = new Map([...learned, ...configured].map((url) => [displayed(url), url]));
    for (const [key, url] of wanted) {
      if (!this.#endpoints.has(key)) this.#endpoints.set(key, { url });
    }
    for (const key of this.#endpoints.keys()) {
      if (!wanted.has(key)) this.#endpoints.delete(key);
    }
  }
}
