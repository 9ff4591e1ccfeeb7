/**
 * A connection that is opened on demand and then kept open. A new one may be slow, or be refused when it is needed most
 * (53300). Its end is also the only event when an adopted postmaster dies.
 */

import { isIP, Socket } from 'node:net';
import { Client, type ClientConfig } from 'pg';
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { lookup } from '../../base/net/dns.ts';
import { connectionProblem, type TlsNames, tlsProblem } from '../../base/net/tls.ts';
import { CancelledError } from '../../base/progress.ts';
import { hostPort } from '../../core/model/address.ts';
import type { PostgresFacts } from '../../core/model/model.ts';
import { LoginPending, PostgresError } from '../postgres.ts';
import { connectedWithoutTls } from './ssl-request.ts';

export type Row = Readonly<Record<string, string | null>>;

/** Values stay text, because LSNs, identifiers and timestamps do not fit JavaScript's types. */
const AS_TEXT = { getTypeParser: () => (value: string) => value };

/** Returns the SQLSTATE of an error, or null if the error did not come from the server. */
export function sqlState(error: unknown): string | null {
  const code = (error as { code?: unknown } | null)?.code;
  return typeof code === 'string' && /^[0-9A-Z]{5}$/.test(code) ? code : null;
}

/** SQLSTATEs of a server that can serve no client: corruption, I/O errors, a full disk, or no memory. */
const BROKEN = /^(XX|58|53100|53200)/;

/** Any error from the server, even "too many clients", is a sign of life, unless it shows that the server is broken. */
export function readiness(error: unknown): PostgresFacts['ready'] {
  const state = sqlState(error);
  if (state === null || error instanceof TimeoutError || error instanceof PostgresError)
    return 'no answer';
  if (BROKEN.test(state)) return 'no answer';
  return state.startsWith('57P') ? 'rejecting' : 'accepting';
}

/** Whether the error is a timeout or a refused connection, as opposed to a server error or a fault in the daemon. */
export function isUnresponsiveError(error: unknown): boolean {
  if (error instanceof TimeoutError) return true;
  const { code, message } = (error ?? {}) as { code?: unknown; message?: unknown };
  // 'timeout expired' is pg's message for a connection timeout.
  return code === 'ECONNREFUSED' || message === 'timeout expired';
}

/** Whether the credentials may be at fault. A server that is full, unresponsive or starting has not judged them. */
export function isLoginRejected(error: unknown): boolean {
  const state = sqlState(error);
  return !isUnresponsiveError(error) && (state === null || state.startsWith('28'));
}

/** Whether a login failed because its database was dropped, renamed or closed. */
export const lacksDatabase = (state: string | null): boolean =>
  state === '3D000' || state === '55000';

/** For work that needs no particular database. As a template, it cannot be dropped by mistake. */
export const FALLBACK_DATABASE = 'template1';

/** A `pg` client configuration, plus the options that this module implements itself. */
export interface Destination extends ClientConfig {
  /** The TLS setting for a second attempt, if the first fails because of its own. If absent, there is one attempt. */
  readonly otherwise?: ClientConfig['ssl'];
  /** The names of the TLS files, for messages. */
  readonly tlsNames?: TlsNames;
  /** The password is sent only with TLS channel binding (channel_binding=require). */
  readonly bound?: boolean;
  /** pg knows this option, its types do not. */
  readonly replication?: 'true' | 'database';
  readonly sslnegotiation?: 'postgres' | 'direct';
}

/** Idle time before TCP keepalives start, ms. They end a login whose server has lost power. */
const KEEPALIVE_MS = 2000;

/** libpq has no such limit either. pg's types lack the option. */
const ANY_SCRAM_ITERATIONS = { scramMaxIterations: 0 };

/** Users and servers that were admitted only with TLS. They try TLS first, or each login would log a refusal. */
const tlsRequired = new Set<string>();

/** Servers that are known to support TLS, and need no separate SSLRequest. */
const tlsAvailable = new Set<string>();

/** A connection attempt that can be abandoned at any moment. */
export class Dial {
  readonly #make: (config: ClientConfig) => Client;
  #last: Client | null = null;
  #socket: Socket | null = null;
  #abandoned = false;

  /** @param make creates an unconnected client */
  constructor(make: (config: ClientConfig) => Client) {
    this.#make = make;
  }

  /** @throws Error the connection failed; its socket is closed */
  async connect(config: Destination): Promise<Client> {
    const { otherwise, ...first } = config;
    if (otherwise === undefined) return await this.#try(first);
    const second = { ...first, ssl: otherwise, sslnegotiation: 'postgres' as const };
    const plain = otherwise === false ? await this.#withoutTls(first) : null;
    if (plain !== null) return await this.#try({ ...second, stream: () => plain });
    if (this.#abandoned) throw new Error('the connection attempt was cancelled');
    const key = `${config.user} ${config.host}:${config.port}`;
    const [one, other] =
      first.ssl === false && tlsRequired.has(key) ? [second, first] : [first, second];
    try {
      return await this.#try(one);
    } catch (error) {
      tlsRequired.delete(key);
      if (hasNoTls(error)) tlsAvailable.delete(`${config.host}:${config.port}`);
      if (this.#abandoned || !worthAnotherTry(error, one)) throw error;
      const client = await this.#try(other).catch((second: unknown) => {
        // The server's original refusal is more informative than its lack of TLS.
        throw hasNoTls(second) ? error : second;
      });
      if (other.ssl !== false) tlsRequired.add(key);
      return client;
    }
  }

  abandon(): void {
    this.#abandoned = true;
    this.#socket?.destroy();
    // Not end(): pg would leave its connect() unsettled, and wait for a server that may hang.
    this.#last?.connection.stream.destroy();
  }

  /** The server's host has not accepted the TCP connection yet. */
  get unreached(): boolean {
    const socket = this.#last?.connection.stream ?? this.#socket;
    return socket instanceof Socket && socket.connecting;
  }

  /** Returns the open socket if the server has no TLS. Returns null if it has, or if that is unknown. */
  async #withoutTls({ host = '', port = 0, sslnegotiation }: Destination): Promise<Socket | null> {
    const key = `${host}:${port}`;
    if (sslnegotiation === 'direct' || tlsAvailable.has(key)) return null;
    const socket = await connectedWithoutTls({ host, port }, (opened) => {
      this.#socket = opened.setKeepAlive(true, KEEPALIVE_MS);
    });
    if (socket === null) tlsAvailable.add(key);
    return socket;
  }

  async #try({ tlsNames: _names, bound = false, ...config }: Destination): Promise<Client> {
    const client = this.#make({ ...config, enableChannelBinding: bound });
    this.#last = client;
    const isBound = bound ? requireChannelBinding(client) : null;
    try {
      await connectClient(client);
      if (isBound?.() === false) throw new Error(NOT_BOUND);
    } catch (error) {
      abandon(client);
      throw error;
    }
    return client;
  }
}

/** Whether libpq would retry after this error, without TLS (prefer) or with it (allow). */
function worthAnotherTry(error: unknown, { tlsNames }: Destination): boolean {
  if (sqlState(error) === '28000') return true;
  return hasNoTls(error) || tlsProblem(error, tlsNames ?? { authority: '', own: '' }) !== null;
}

function hasNoTls(error: unknown): boolean {
  return error instanceof Error && /does not support SSL/.test(error.message);
}

/** Describes a connection failure, and names the TLS file at fault if there is one. */
export function refusalOf(config: Destination, error: unknown): string {
  const { host = '', port = 0, tlsNames } = config;
  const why = tlsNames === undefined ? messageOf(error) : connectionProblem(error, tlsNames);
  return `${hostPort(host, port)}: ${why}`;
}

const NOT_BOUND = 'channel_binding is require, but the server did not offer TLS channel binding';

/**
 * pg uses channel binding if the server offers it, but does not require it. This closes the connection before the
 * password is sent otherwise.
 * @returns a function that tells whether the server offered it
 */
function requireChannelBinding(client: Client): () => boolean {
  const { connection } = client as unknown as {
    readonly connection: NodeJS.EventEmitter & { readonly stream: { destroy(error: Error): void } };
  };
  let bound = false;
  const refuse = (): void => {
    if (bound) return;
    connection.removeAllListeners('authenticationCleartextPassword');
    connection.removeAllListeners('authenticationMD5Password');
    connection.removeAllListeners('authenticationSASL');
    connection.stream.destroy(new Error(NOT_BOUND));
  };
  connection.prependListener(
    'authenticationSASL',
    (message: { mechanisms?: readonly string[] }) => {
      bound = message.mechanisms?.includes('SCRAM-SHA-256-PLUS') ?? false;
      refuse();
    },
  );
  for (const other of ['CleartextPassword', 'MD5Password', 'Ok']) {
    connection.prependListener(`authentication${other}`, refuse);
  }
  return () => bound;
}

/** pg has no option for the DNS lookup. It calls connect() with a port and a host, or with a socket's path. */
function socketWithLookup(): Socket {
  const socket = new Socket();
  const connect = socket.connect.bind(socket);
  return Object.assign(socket, {
    connect: (port: number | string, host?: string): Socket =>
      typeof port === 'string' ? connect(port) : connect({ port, host, lookup }),
  });
}

/** Creates an unconnected client that throws only from calls. A `connectTimeoutMs` of 0 means no timeout. */
export function newClient(
  config: ClientConfig,
  connectTimeoutMs: number,
  onEnd: () => void,
): Client {
  const client = new Client({
    stream: socketWithLookup,
    ...config,
    ...ANY_SCRAM_ITERATIONS,
    keepAliveInitialDelayMillis: KEEPALIVE_MS,
    types: AS_TEXT as unknown as NonNullable<ClientConfig['types']>,
    connectionTimeoutMillis: connectTimeoutMs,
  });
  // Without a listener, pg_terminate_backend() would crash the daemon.
  client.on('error', onEnd);
  client.on('end', onEnd);
  return client;
}

/** Connects, and replaces the driver's SASL error for a missing password with one that names the user. */
export async function connectClient(client: Client): Promise<void> {
  try {
    await client.connect();
  } catch (error) {
    if (!messageOf(error).includes('client password must be a')) throw error;
    throw new Error(
      `no password is configured for user "${client.user}", but PostgreSQL requires one (in YAML, quote a password that starts with #)`,
      { cause: error },
    );
  }
}

/** Closes a client without waiting for the server, which may be hung. */
export function abandon(client: Client): void {
  client.end().catch(() => undefined);
}

/**
 * Runs one query with a timeout. After a timeout the client is unusable, because the result is still outstanding.
 * @throws TimeoutError, or what pg throws
 */
export async function ask(
  client: Client,
  clock: Clock,
  sql: string,
  timeoutMs: number,
): Promise<Row[]> {
  const answer = client.query<Record<string, string | null>>(sql);
  answer.catch(() => undefined);
  const { rows } = await within(clock, timeoutMs, 'PostgreSQL', answer);
  return rows;
}

/** A frequent query that costs the server more to plan than to run. Each connection prepares it once. */
export interface Prepared {
  readonly name: `tenure_${string}`;
  readonly sql: string;
}

const preparedNames = new WeakMap<Client, Set<string>>();

/** EXECUTE is one short message, which costs the daemon less than the extended protocol. */
async function rowsOf(client: Client, query: string | Prepared): Promise<Row[]> {
  if (typeof query === 'string') return (await client.query<Row>(query)).rows;
  const names = preparedNames.getOrInsertComputed(client, () => new Set());
  if (!names.has(query.name)) {
    await client.query(`PREPARE ${query.name} AS ${query.sql}`).catch((error: unknown) => {
      // An earlier PREPARE was cancelled after it had taken effect.
      if (sqlState(error) !== '42P05') throw error;
    });
    names.add(query.name);
  }
  return await rowsOf(client, `EXECUTE ${query.name}`);
}

export interface LoginWait {
  /** Wait only until the login is this old, ms. Absent: until it ends. */
  readonly patienceMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** Limit for a login where `tenure.stall_timeout` is not at hand, ms. */
export const DEFAULT_LOGIN_MS = 60_000;
/** For the TCP handshake, ms: a host that is down is not slow. A name may need several DNS servers. */
const REACH_MS = { address: 2500, name: 15_000 };
/** Between two calls of {@link SessionOptions.frozen}, ms. */
const FROZEN_CHECK_MS = 1000;

export interface SessionOptions {
  readonly clock: Clock;
  /** Returns the destination. It is called for each login. */
  readonly target: () => Promise<Destination>;
  /** Runs first on a new connection, and throws if this is the wrong server. */
  readonly welcome?: (client: Client) => Promise<void>;
  /** Called when the connection ends unexpectedly. */
  readonly onEnd?: () => void;
  /** Limit for one login, ms. */
  readonly loginMs: () => number;
  /** Default of {@link LoginWait.patienceMs} for queries. */
  readonly patienceMs?: number | undefined;
  /** Returns true if the server cannot complete a login now, so that callers stop waiting. */
  readonly frozen?: () => boolean;
  /** Called when a login fails. Returns true if {@link target} has changed and should be tried at once. */
  readonly otherwise?: (error: unknown) => boolean;
}

interface Login {
  readonly since: number;
  readonly client: Promise<Client>;
  readonly ended: AbortSignal;
}

/** Neither a login nor a query is aborted because its caller has stopped waiting (rule S11). */
export class Session {
  readonly #options: SessionOptions;
  #client: Client | null = null;
  /** Resolves when {@link #client} is free for the next query. */
  #free: Promise<unknown> = Promise.resolve();
  /** The client whose query timed out. It is reused if its result arrives before a new login completes. */
  #overdue: Client | null = null;
  #lateAnswerAt = Number.NEGATIVE_INFINITY;
  #login: Login | null = null;
  #dial: Dial | null = null;
  #redial = false;
  #lastLoginMs = 0;
  /** The error of the last login, or null if it succeeded. */
  #failure: unknown = null;
  #closed = false;

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  /**
   * @param timeoutMs for the query alone, without the login
   * @throws TimeoutError, an error of the server, or as {@link connect}
   */
  async query(
    sql: string | Prepared,
    timeoutMs: number,
    wait: LoginWait = { patienceMs: this.#options.patienceMs },
  ): Promise<Row[]> {
    const client = await this.connect(wait);
    let wanted = true;
    // Queued here and not in pg, which would still send a query that its caller has given up.
    const answer = this.#free.then(() => (wanted ? rowsOf(client, sql) : []));
    this.#free = answer.catch(() => undefined);
    try {
      return await within(this.#options.clock, timeoutMs, 'PostgreSQL', answer);
    } catch (error) {
      wanted = false;
      if (error instanceof TimeoutError) this.#setAside(client);
      else if (sqlState(error) === null) this.#forget(client);
      throw error;
    }
  }

  /** @throws LoginPending, CancelledError, or why the login failed */
  async connect({
    patienceMs = Number.POSITIVE_INFINITY,
    signal,
  }: LoginWait = {}): Promise<Client> {
    if (this.#client !== null) return this.#client;
    const { clock, frozen } = this.#options;
    this.#login ??= this.#beginLogin();
    const { since, client, ended } = this.#login;
    const wake = signal === undefined ? ended : AbortSignal.any([ended, signal]);
    for (;;) {
      const leftMs = since + patienceMs - clock.now();
      await clock.wait(Math.max(0, Math.min(FROZEN_CHECK_MS, leftMs)), wake);
      if (this.#client !== null) return this.#client;
      if (ended.aborted) return await client;
      if (signal?.aborted) throw new CancelledError('the login was cancelled');
      if (frozen?.())
        throw new TimeoutError('cannot log in: the postmaster is stopped by a signal');
      if (leftMs <= FROZEN_CHECK_MS) throw this.#whyNotYet(patienceMs);
    }
  }

  get connected(): boolean {
    return this.#client !== null;
  }

  get loggingIn(): boolean {
    return this.#login !== null;
  }

  /** Duration of the last login, successful or not. */
  get lastLoginMs(): number {
    return this.#lastLoginMs;
  }

  /** When the server last answered a query after its timeout. */
  get lateAnswerAt(): number {
    return this.#lateAnswerAt;
  }

  /** Begins the login in progress again. Its callers keep waiting. */
  restartLogin(): void {
    this.#redial = this.#dial !== null;
    this.#dial?.abandon();
  }

  /** Closes the connection. The next query opens a new one. */
  reset(): void {
    for (const client of [this.#client, this.#overdue]) if (client !== null) this.#forget(client);
    this.#failure = null;
  }

  /** Like {@link reset}, but fails no query. */
  async resetWhenIdle(): Promise<void> {
    let awaited: Promise<unknown> | undefined;
    while (awaited !== this.#free) {
      awaited = this.#free;
      await awaited;
    }
    this.reset();
  }

  close(): void {
    this.#closed = true;
    this.#dial?.abandon();
    this.reset();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #whyNotYet(patienceMs: number): unknown {
    if (this.#overdue !== null)
      return new TimeoutError('PostgreSQL: no answer to an earlier query');
    // A caller that waits less than a login takes would otherwise never see a slow rejection.
    if (this.#failure !== null && this.#lastLoginMs >= patienceMs) return this.#failure;
    return new LoginPending();
  }

  #beginLogin(): Login {
    const { clock, otherwise } = this.#options;
    const since = clock.now();
    const ended = new AbortController();
    const client = this.#open().catch((error: unknown) => {
      if (this.#closed || !(this.#redial || otherwise?.(error))) throw error;
      return this.#open();
    });
    const end = (failure: unknown): void => {
      this.#login = null;
      this.#redial = false;
      this.#failure = failure;
      this.#lastLoginMs = clock.now() - since;
      ended.abort('ended');
    };
    client.then(() => end(null), end);
    return { since, client, ended: ended.signal };
  }

  async #open(): Promise<Client> {
    const { target, welcome, onEnd, loginMs, clock } = this.#options;
    const config = await target();
    if (this.#closed) throw new Error('the session is closed');
    const dial = new Dial((one) => {
      const client: Client = newClient(one, 0, () => {
        const inUse = this.#client === client;
        if (inUse || this.#overdue === client) this.#forget(client);
        if (inUse) onEnd?.();
      });
      return client;
    });
    const logIn = async (): Promise<Client> => {
      const client = await dial.connect(config);
      await welcome?.(client);
      // The login may have been restarted after the last query of `welcome`.
      if (client.connection.stream.destroyed)
        throw new Error('the connection ended during the login');
      if (this.#closed) throw new Error('the session is closed');
      return client;
    };
    this.#dial = dial;
    const login = within(clock, loginMs(), 'login', logIn());
    try {
      const reachMs = isIP(config.host ?? '') === 0 ? REACH_MS.name : REACH_MS.address;
      const client = await within(clock, reachMs, 'TCP connection', login).catch(
        (error: unknown) => {
          if (dial.unreached) throw error;
          return login;
        },
      );
      return this.#adopt(client);
    } catch (error) {
      dial.abandon();
      const { tlsNames } = config;
      const problem = tlsNames === undefined ? null : tlsProblem(error, tlsNames);
      throw problem === null ? error : new Error(refusalOf(config, error), { cause: error });
    } finally {
      this.#dial = null;
    }
  }

  /** A new login and a late result can both provide a connection. The first one is kept. */
  #adopt(client: Client): Client {
    if (this.#client === null) {
      this.#client = client;
      this.#free = Promise.resolve();
    } else abandon(client);
    return this.#client;
  }

  #setAside(client: Client): void {
    if (this.#client !== client) return;
    if (this.#overdue !== null) {
      this.#forget(client);
      return;
    }
    this.#client = null;
    this.#overdue = client;
    void this.#free.then(() => {
      if (this.#overdue !== client) return;
      this.#overdue = null;
      this.#lateAnswerAt = this.#options.clock.now();
      this.#adopt(client);
    });
  }

  #forget(client: Client): void {
    if (this.#client === client) this.#client = null;
    if (this.#overdue === client) this.#overdue = null;
    abandon(client);
  }
}
