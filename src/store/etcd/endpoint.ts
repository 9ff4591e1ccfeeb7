/**
 * One etcd endpoint and its client. The client is discarded after a failure, and a new one is created only after a
 * cheap probe succeeds. gRPC has no connect timeout, keeps dead connections in backoff, and leaks a socket for each
 * peer that accepts a connection but never responds.
 */
import { isIP, isIPv6 } from 'node:net';
import { getCACertificates } from 'node:tls';
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import { noop } from 'cockatiel';
import { Etcd3, type IOptions } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';
import { names as dns } from '../../base/net/dns.ts';
import { connectionProblem, type TlsNames } from '../../base/net/tls.ts';
import { failureOf, isTimeout, ProbeFailed } from './failures.ts';
import { Latency, withinLimit } from './latency.ts';
import { probe } from './probe.ts';

export interface Tls {
  /** PEM. Without it the authorities that Node.js trusts are trusted. */
  readonly ca?: Buffer;
  readonly cert?: Buffer;
  readonly key?: Buffer;
  /** The names of the settings, for error messages. */
  readonly names?: TlsNames;
}

export const NO_NAMES: TlsNames = { authority: 'etcd3.cacert', own: 'etcd3.cert' };

export interface Login {
  readonly username: string;
  readonly password: string;
}

// The client library must not write to stderr by itself.
if (process.env.GRPC_VERBOSITY === undefined) setLogVerbosity(logVerbosity.NONE);

/**
 * etcd sends GOAWAY if pings are less than 5 s apart or no stream is open. endpoints.ts does the retries. The local
 * pool keeps a new client from sharing a connection that hangs.
 */
const CHANNEL = {
  'grpc.keepalive_time_ms': 6000,
  'grpc.keepalive_timeout_ms': 2000,
  'grpc.keepalive_permit_without_calls': 0,
  'grpc.enable_retries': 0,
  'grpc.enable_channelz': 0,
  // A proxy from the environment is meant for external traffic, and the lease must not depend on it.
  'grpc.enable_http_proxy': 0,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.min_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 1000,
};
/**
 * TLS clients never share a connection, because each has its own credentials. The global pool lets the services of one
 * client share one, so that the first lease request need not connect within its time limit.
 */
const SECURE_CHANNEL = { ...CHANNEL, 'grpc.use_local_subchannel_pool': 0 };

/** The time limit for a probe, and for a caller that waits for a new client. */
export const PROBE_MS = 500;
/** First limits for a secure connection and for a login, ms; they double after each timeout, up to `most`. */
const HANDSHAKE_MS = { secure: 1000, login: 5000, most: 30_000 };
/** With TLS or a login, the probe and connection limits double after each failure, up to this factor. */
const MAX_PATIENCE = 8;
/** A probe that started during a network partition must not delay the next one for long. */
const LONGEST_PROBE_MS = 2000;
/** How long to keep waiting for a probe that timed out. A late response raises the next limit. */
const LATE_PROBE_MS = 10_000;

/** etcd3's default policies repeat writes and refuse calls for 5 s. The cast bridges its older cockatiel types. */
const FAULT_HANDLING = { host: () => noop, global: noop } as NonNullable<IOptions['faultHandling']>;

export class Endpoint {
  readonly url: string;
  readonly reads = new Latency();
  /** Apart from reads, because writes also wait for etcd's disks. */
  readonly writes = new Latency();
  /** A read was late here, and the member has not answered since. */
  silent = false;
  /** The raft term of the endpoint's last accepted response. */
  raftTerm = 0;
  readonly #probes = new Latency();
  readonly #handshakes = new Latency();
  /** Aborts the one timed-out probe that is still awaited. */
  #lateProbe: AbortController | null = null;
  readonly #clock: Clock;
  #tls: Tls;
  #login: Login | null;
  readonly #listeners = new Set<(why: string) => void>();
  #client: Etcd3 | null = null;
  #opening: Promise<Etcd3> | null = null;
  #loginUsed = true;
  #closed = false;
  #patience: number;
  readonly #connectMs: number;

  /**
   * @param patience the factor for the time limits of the first connection; see {@link MAX_PATIENCE}
   * @param connectMs the least time limit for every probe and handshake
   */
  constructor(
    url: string,
    tls: Tls,
    login: Login | null,
    clock: Clock,
    patience = 1,
    connectMs = 0,
  ) {
    this.#patience = patience;
    this.#connectMs = connectMs;
    this.#clock = clock;
    this.url = url.replace(/\/+$/, '');
    this.#tls = tls;
    this.#login = login;
  }

  /** Resolves the host's name, because DNS may be down when this endpoint is first needed. */
  prefetch(): void {
    const host = hostOf(this.url);
    if (host !== undefined) dns.prefetch(host);
  }

  /** True until it answered a probe, and again after each failure. */
  get suspect(): boolean {
    return this.#client === null;
  }

  /**
   * Returns the client. A suspect endpoint is probed first, once for all callers. Connecting continues after a caller
   * times out: on a busy etcd, TLS and a login take longer than one call, and restarting them for each call would keep
   * it overloaded.
   * @throws ProbeFailed, TimeoutError after `timeoutMs`
   */
  async client(timeoutMs: number): Promise<Etcd3> {
    if (this.#client) return this.#client;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = null;
    });
    return within(this.#clock, timeoutMs, this.url, this.#opening);
  }

  /** Discards the client if it is still `used`, so that a late failure cannot discard a newer one. */
  suspectNow(used: Etcd3 | null, why: string): void {
    if (used !== this.#client || this.#client === null) return;
    this.#client.close();
    this.#client = null;
    for (const listener of [...this.#listeners]) listener(why);
  }

  /** Calls `listener` when the endpoint becomes suspect. The returned function unsubscribes it. */
  onSuspect(listener: (why: string) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Discards the client, so that the next one logs in again or connects without a login. */
  renewLogin(used: Etcd3, withLogin: boolean): void {
    if (used === this.#client) this.#loginUsed = withLogin;
    this.suspectNow(used, 'logging in again');
  }

  /**
   * Uses new certificates or credentials from the next call on. Returns the old client, which the caller must close
   * after its calls have finished.
   */
  renew(tls: Tls, login: Login | null): Etcd3 | null {
    const used = this.#client;
    this.#tls = tls;
    this.#login = login;
    this.#loginUsed = true;
    this.#client = null;
    return used;
  }

  close(): void {
    this.#closed = true;
    this.#lateProbe?.abort();
    this.suspectNow(this.#client, 'closed');
  }

  async #open(): Promise<Etcd3> {
    const [tls, login, patience] = [this.#tls, this.#login, this.#patience];
    const needsHandshake = this.#isSecure || login !== null;
    if (needsHandshake) this.#patience = Math.min(2 * patience, MAX_PATIENCE);
    const { probeMs, address } = await this.#probe(Math.min(patience * PROBE_MS, LONGEST_PROBE_MS));
    // Without TLS each service connects within its first request: three round trips, where the probe took two.
    // A command has no other measure of a slow machine before its first request.
    if (!this.#isSecure || this.#connectMs > 0) this.reads.took(1.5 * probeMs);
    const client = new Etcd3(this.#options(address));
    if (login !== null) loginOnOwnConnection(client);
    if (this.#isSecure) sendNoAddressAsName(client);
    const leastMs = login === null ? 0 : HANDSHAKE_MS.login;
    if (needsHandshake)
      await this.#handshake(client, Math.max(leastMs, patience * HANDSHAKE_MS.secure, 3 * probeMs));
    this.#patience = 1;
    if (this.#closed || tls !== this.#tls || login !== this.#login) {
      client.close();
      throw new ProbeFailed(
        this.#closed ? 'closed' : 'the certificates or credentials changed while connecting',
      );
    }
    this.#client = client;
    this.silent = false;
    return client;
  }

  /** @throws ProbeFailed, with the client closed */
  async #handshake(client: Etcd3, leastMs: number): Promise<void> {
    const limitMs = Math.min(
      this.#handshakes.limit(Math.max(leastMs, this.#connectMs)),
      HANDSHAKE_MS.most,
    );
    const from = this.#clock.now();
    try {
      await within(this.#clock, limitMs, this.url, warmUp(client));
    } catch (error) {
      client.close();
      throw new ProbeFailed(failureOf(error).message, { cause: error });
    } finally {
      this.#handshakes.took(this.#clock.now() - from);
    }
  }

  get #isSecure(): boolean {
    return this.url.startsWith('https:');
  }

  /** gRPC gets the address that answered the probe, because its own resolver knows no earlier addresses. */
  #options(address: string): IOptions {
    const { ca, cert, key } = this.#tls;
    const { protocol, hostname, host, port } = new URL(this.url);
    const named = isIP(hostOf(this.url) ?? '') === 0;
    const ip = isIPv6(address) ? `[${address}]` : address;
    return {
      hosts: [named ? `${protocol}//${ip}:${port || (this.#isSecure ? 443 : 80)}` : this.url],
      grpcOptions: {
        ...(this.#isSecure ? SECURE_CHANNEL : CHANNEL),
        ...(named && { 'grpc.default_authority': host, 'grpc.ssl_target_name_override': hostname }),
      },
      faultHandling: FAULT_HANDLING,
      ...(this.#isSecure
        ? {
            credentials: {
              rootCertificate: ca ?? Buffer.from(getCACertificates('default').join('\n')),
              ...(key && cert ? { privateKey: key, certChain: cert } : {}),
            },
          }
        : {}),
      ...(this.#login && this.#loginUsed
        ? {
            auth: {
              ...this.#login,
              // Logging in has no deadline otherwise.
              callOptions: () => ({ deadline: new Date(Date.now() + HANDSHAKE_MS.most) }),
            },
          }
        : {}),
    };
  }

  /** @throws ProbeFailed */
  async #probe(leastMs: number): Promise<{ probeMs: number; address: string }> {
    const limit = (): number => Math.ceil(this.#probes.limit(Math.max(leastMs, this.#connectMs)));
    const { names = NO_NAMES, ...material } = this.#tls;
    const from = this.#clock.now();
    const stop = new AbortController();
    const answered = probe(this.url, material, stop.signal).then((address) => {
      const probeMs = this.#clock.now() - from;
      this.#probes.took(probeMs);
      return { probeMs, address };
    });
    try {
      return await withinLimit(this.#clock, limit, this.url, answered);
    } catch (error) {
      const late = isTimeout(error);
      const why = late ? `no answer in ${limit()} ms per attempt` : connectionProblem(error, names);
      if (late) void this.#listenLonger(answered, stop);
      throw new ProbeFailed(`${this.url}/version: ${why}`, { cause: error });
    }
  }

  /** Never rejects. */
  async #listenLonger(answered: Promise<unknown>, stop: AbortController): Promise<void> {
    this.#probes.forget();
    if (this.#lateProbe === null && !this.#closed) {
      this.#lateProbe = stop;
      await within(this.#clock, LATE_PROBE_MS, this.url, answered).catch(() => undefined);
      this.#lateProbe = null;
    }
    stop.abort();
  }
}

const hostOf = (url: string): string | undefined =>
  URL.parse(url)?.hostname.replace(/^\[|\]$/g, '');

/** The internals of etcd3 and grpc-js that are adjusted below. */
interface Pool {
  readonly authenticator: {
    getCredentialsFromHost: (
      address: string,
      name: string,
      password: string,
      options: object,
    ) => Promise<string>;
  };
  readonly hosts: readonly [
    {
      getServiceClient(name: 'Auth'): { readonly authenticate: Authenticate };
      readonly channelCredentials: { _createSecureConnector: (...args: unknown[]) => Connector };
    },
  ];
}

interface Connector {
  readonly connectionOptions: { servername?: string | undefined };
}

type Authenticate = (
  login: { readonly name: string; readonly password: string },
  options: object,
  answer: (error: Error | null, response?: { readonly token: string }) => void,
) => void;

/**
 * Makes the client log in over its own connection, which is closed with it. By default the library uses a separate
 * connection that all clients without TLS share and that stays open for half an hour. If that connection is dead, every
 * later client waits for it, and with a slow etcd such connections accumulate.
 */
function loginOnOwnConnection(client: Etcd3): void {
  const { pool } = client as unknown as { readonly pool: Pool };
  const [host] = pool.hosts;
  pool.authenticator.getCredentialsFromHost = (_address, name, password, options) =>
    new Promise((resolve, reject) => {
      host.getServiceClient('Auth').authenticate({ name, password }, options, (error, response) => {
        if (response === undefined) reject(error ?? new Error('etcd did not respond to the login'));
        else resolve(response.token);
      });
    });
}

/**
 * grpc-js sends the host as the TLS server name even if it is an IP address, which RFC 6066 forbids and newer Node.js
 * refuses, and has no option against that. Without a name, Node.js verifies the certificate against the host.
 */
function sendNoAddressAsName(client: Etcd3): void {
  const { pool } = client as unknown as { readonly pool: Pool };
  const [{ channelCredentials: credentials }] = pool.hosts;
  const create = credentials._createSecureConnector.bind(credentials);
  credentials._createSecureConnector = (...args): Connector => {
    const connector = create(...args);
    const { connectionOptions: options } = connector;
    if (isIP(options.servername ?? '') !== 0) options.servername = undefined;
    return connector;
  };
}

/** Connects and logs in by sending a cheap read. A refusal is ignored here, as the caller's request will report it. */
async function warmUp(client: Etcd3): Promise<void> {
  const request = { key: Buffer.from('/'), limit: 1, keys_only: true, serializable: true };
  try {
    await client.kv.range(request);
  } catch (error) {
    if (failureOf(error).kind === 'elsewhere') throw error;
  }
}
