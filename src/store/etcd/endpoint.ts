/**
 * One etcd endpoint and the client for it. A client is thrown away whenever the endpoint failed,
 * and a new one is made only after a cheap question was answered: gRPC has no connect time-out,
 * keeps dead connections in back-off, and leaks a socket with each peer that accepts but never
 * speaks.
 */
import { isIP } from 'node:net';
import { getCACertificates } from 'node:tls';
import { logVerbosity, setLogVerbosity } from '@grpc/grpc-js';
import { noop } from 'cockatiel';
import { Etcd3, type IOptions } from 'etcd3';
import { type Clock, within } from '../../base/clock.ts';
import { connectionProblem, type TlsNames } from '../../base/net/tls.ts';
import { failureOf, isTimeout, ProbeFailed } from './failures.ts';
import { Latency, withinLimit } from './latency.ts';
import { probe } from './probe.ts';

export interface Tls {
  /** PEM. Without it the authorities that Node.js trusts are trusted. */
  readonly ca?: Buffer;
  readonly cert?: Buffer;
  readonly key?: Buffer;
  /** For messages. */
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
 * etcd answers pings closer than 5 s, or without an open stream, with GOAWAY. Retries are ours. The
 * local pool keeps a new client from sharing a connection that hangs.
 */
const CHANNEL = {
  'grpc.keepalive_time_ms': 6000,
  'grpc.keepalive_timeout_ms': 2000,
  'grpc.keepalive_permit_without_calls': 0,
  'grpc.enable_retries': 0,
  // Of the environment: it is for the outside, and would be one more thing that the lease depends on.
  'grpc.enable_http_proxy': 0,
  'grpc.use_local_subchannel_pool': 1,
  'grpc.initial_reconnect_backoff_ms': 200,
  'grpc.min_reconnect_backoff_ms': 200,
  'grpc.max_reconnect_backoff_ms': 1000,
};
/**
 * Over TLS no two clients share a connection anyway, as each has credentials of its own. The parts of one client do:
 * with a connection for each, that for leases would still have to be made in the time of one call.
 */
const SECURE_CHANNEL = { ...CHANNEL, 'grpc.use_local_subchannel_pool': 0 };

/** For an endpoint to answer a probe, and for a caller to wait for a new client, ms. */
export const PROBE_MS = 500;
/** First limits for a secure connection and for a login, ms; they double after each timeout, up to `most`. */
const INTRODUCTION_MS = { secure: 1000, login: 5000, most: 30_000 };
/** Where certificates or logins are needed, probe and connection get twice as long each time, up to this many times. */
const MOST_PATIENCE = 8;
/** A probe begun in a cut must not hold up the next one for long when that is over, ms. */
const LONGEST_PROBE_MS = 2000;
/** A probe that was given up is listened to for this long, ms: a late answer lengthens the next limit. */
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
  /** Of its last accepted answer. */
  raftTerm = 0;
  readonly #probes = new Latency();
  readonly #introductions = new Latency();
  /** Ends the one probe that is still listened to. */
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

  /** @param patience of the first try, see {@link MOST_PATIENCE} */
  constructor(url: string, tls: Tls, login: Login | null, clock: Clock, patience = 1) {
    this.#patience = patience;
    this.#clock = clock;
    this.url = url.replace(/\/+$/, '');
    this.#tls = tls;
    this.#login = login;
  }

  /** True until it answered a probe, and again after each failure. */
  get suspect(): boolean {
    return this.#client === null;
  }

  /**
   * The client; a suspect endpoint is probed first, by one caller for all. What is begun goes on when its caller has
   * given up: certificates and a login take a busy etcd longer than a call may, and begun anew for each call they
   * would keep it busy for ever.
   * @throws ProbeFailed, TimeoutError after `timeoutMs`
   */
  async client(timeoutMs: number): Promise<Etcd3> {
    if (this.#client) return this.#client;
    this.#opening ??= this.#open().finally(() => {
      this.#opening = null;
    });
    return within(this.#clock, timeoutMs, this.url, this.#opening);
  }

  /**
   * Throws the client away. A caller names the client that it used, so that a late failure does not
   * take away a newer one.
   */
  suspectNow(used: Etcd3 | null, why: string): void {
    if (used !== this.#client || this.#client === null) return;
    this.#client.close();
    this.#client = null;
    for (const listener of [...this.#listeners]) listener(why);
  }

  /** Calls back when the endpoint becomes suspect; the returned function ends that. */
  onSuspect(listener: (why: string) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** A new client without a login, or with a new one. */
  renewLogin(used: Etcd3, withLogin: boolean): void {
    if (used === this.#client) this.#loginUsed = withLogin;
    this.suspectNow(used, 'logging in again');
  }

  /**
   * Another certificate or password, from the next call on. Returns the client that was in use: what
   * it has begun may end, and then it is for the caller to close.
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
    const introduced = this.#isSecure || login !== null;
    if (introduced) this.#patience = Math.min(2 * patience, MOST_PATIENCE);
    const probeMs = await this.#probe(Math.min(patience * PROBE_MS, LONGEST_PROBE_MS));
    // Without TLS each service connects within its first request: three round trips, where the probe took two.
    if (!this.#isSecure) this.reads.took(1.5 * probeMs);
    const client = new Etcd3(this.#options());
    if (login !== null) loginAsItself(client);
    if (this.#isSecure) sendNoAddressAsName(client);
    const leastMs = login === null ? 0 : INTRODUCTION_MS.login;
    if (introduced)
      await this.#introduce(
        client,
        Math.max(leastMs, patience * INTRODUCTION_MS.secure, 3 * probeMs),
      );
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
  async #introduce(client: Etcd3, leastMs: number): Promise<void> {
    const limitMs = Math.min(this.#introductions.limit(leastMs), INTRODUCTION_MS.most);
    const from = this.#clock.now();
    try {
      await within(this.#clock, limitMs, this.url, introduce(client));
    } catch (error) {
      client.close();
      throw new ProbeFailed(failureOf(error).message, { cause: error });
    } finally {
      this.#introductions.took(this.#clock.now() - from);
    }
  }

  get #isSecure(): boolean {
    return this.url.startsWith('https:');
  }

  #options(): IOptions {
    const { ca, cert, key } = this.#tls;
    return {
      hosts: [this.url],
      grpcOptions: this.#isSecure ? SECURE_CHANNEL : CHANNEL,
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
              callOptions: () => ({ deadline: new Date(Date.now() + INTRODUCTION_MS.most) }),
            },
          }
        : {}),
    };
  }

  /** @returns how long the answer took, ms @throws ProbeFailed */
  async #probe(leastMs: number): Promise<number> {
    const limit = (): number => Math.ceil(this.#probes.limit(leastMs));
    const { names = NO_NAMES, ...material } = this.#tls;
    const from = this.#clock.now();
    const stop = new AbortController();
    const answered = probe(this.url, material, stop.signal).then(() => {
      const ms = this.#clock.now() - from;
      this.#probes.took(ms);
      return ms;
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
 * The library logs in over a connection of its own, which all clients without TLS share, and which nobody closes: it
 * lasts for half an hour. Where it is dead, as where etcd's address leads elsewhere now, every later client would wait
 * for it; and where an etcd answers late, clients are made again and again, and their connections add up.
 * So each client logs in as it does everything else, and what it has opened is closed with it.
 */
function loginAsItself(client: Etcd3): void {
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

/** Any answer will do: what is refused, the caller's own request finds out. */
async function introduce(client: Etcd3): Promise<void> {
  const question = { key: Buffer.from('/'), limit: 1, keys_only: true, serializable: true };
  try {
    await client.kv.range(question);
  } catch (error) {
    if (failureOf(error).kind === 'elsewhere') throw error;
  }
}
