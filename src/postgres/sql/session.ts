/**
 * A connection to a server that is opened on demand and then kept: a new one may be slow, or refused
 * when it is needed most (53300), and its end is the only event when an adopted postmaster dies.
 */
import { isIP, Socket } from 'node:net';
import { Client, type ClientConfig } from 'pg';
import { type Clock, TimeoutError, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import { connectionProblem, type TlsNames, tlsProblem } from '../../base/net/tls.ts';
import { CancelledError } from '../../base/progress.ts';
import type { PostgresFacts } from '../../core/model/model.ts';
import { LoginPending, PostgresError } from '../postgres.ts';
import { connectedWithoutTls } from './ssl-request.ts';

export type Row = Readonly<Record<string, string | null>>;

/** Values stay text: positions, identifiers and times do not fit JavaScript's types. */
const AS_TEXT = { getTypeParser: () => (value: string) => value };

/** SQLSTATE of an answer of the server; null when it was no answer of the server. */
export function sqlState(error: unknown): string | null {
  const code = (error as { code?: unknown } | null)?.code;
  return typeof code === 'string' && /^[0-9A-Z]{5}$/.test(code) ? code : null;
}

/** Catalogue or files are damaged or cannot be read, no room on the disk, no memory: nobody is served. */
const BROKEN = /^(XX|58|53100|53200)/;

/**
 * Any answer of the server is a sign of life, even "too many clients" (protocol 5.9); but one that is too
 * broken to answer anything else is as good as none.
 */
export function readiness(error: unknown): PostgresFacts['ready'] {
  const state = sqlState(error);
  if (state === null || error instanceof TimeoutError || error instanceof PostgresError)
    return 'no answer';
  if (BROKEN.test(state)) return 'no answer';
  return state.startsWith('57P') ? 'rejecting' : 'accepting';
}

/** Nothing was heard in time, or nobody listens: unlike any answer, and unlike a fault of our own. */
export function isSilence(error: unknown): boolean {
  if (error instanceof TimeoutError) return true;
  const { code, message } = (error ?? {}) as { code?: unknown; message?: unknown };
  // The second is pg's own word for it.
  return code === 'ECONNREFUSED' || message === 'timeout expired';
}

/** It is about who asks: a server that is full, silent or only starting has said nothing about that. */
export function isTurnedAway(error: unknown): boolean {
  const state = sqlState(error);
  return !isSilence(error) && (state === null || state.startsWith('28'));
}

/** Where and how to connect: what pg is told, and what is ours to decide. */
export interface Destination extends ClientConfig {
  /** TLS, or none, of the second try where the first fails for that reason; absent: one try. */
  readonly otherwise?: ClientConfig['ssl'];
  /** For messages. */
  readonly tlsNames?: TlsNames;
  /** The password is sent only where it is bound to the TLS connection (channel_binding=require). */
  readonly bound?: boolean;
  /** pg knows this option, its types do not. */
  readonly replication?: 'true' | 'database';
  readonly sslnegotiation?: 'postgres' | 'direct';
}

/** Idle time before TCP keepalives start, ms. They end a login whose server has lost power. */
const KEEPALIVE_MS = 2000;

/** libpq has no such limit either. pg's types lack the option. */
const ANY_SCRAM_ITERATIONS = { scramMaxIterations: 0 };

/** Who let us in with TLS alone: tried so first from then on, or every session would leave a refusal in the log. */
const insistent = new Set<string>();

/** Who has TLS: need not be asked first. */
const encrypted = new Set<string>();

/** A try to connect that can be given up at any moment. */
export class Dial {
  readonly #make: (config: ClientConfig) => Client;
  #last: Client | null = null;
  #socket: Socket | null = null;
  #givenUp = false;

  /** @param make a client of this configuration, not yet connected */
  constructor(make: (config: ClientConfig) => Client) {
    this.#make = make;
  }

  /** @throws Error why there is no connection; nothing of it is left */
  async connect(config: Destination): Promise<Client> {
    const { otherwise, ...first } = config;
    if (otherwise === undefined) return await this.#try(first);
    const second = { ...first, ssl: otherwise, sslnegotiation: 'postgres' as const };
    const plain = otherwise === false ? await this.#withoutTls(first) : null;
    if (plain !== null) return await this.#try({ ...second, stream: () => plain });
    if (this.#givenUp) throw new Error('the connection attempt was cancelled');
    const key = `${config.user} ${config.host}:${config.port}`;
    const [one, other] =
      first.ssl === false && insistent.has(key) ? [second, first] : [first, second];
    try {
      return await this.#try(one);
    } catch (error) {
      insistent.delete(key);
      if (hasNoTls(error)) encrypted.delete(`${config.host}:${config.port}`);
      if (this.#givenUp || !worthAnotherTry(error, one)) throw error;
      const client = await this.#try(other).catch((second: unknown) => {
        // The server's own refusal says more than that there is no other way.
        throw hasNoTls(second) ? error : second;
      });
      if (other.ssl !== false) insistent.add(key);
      return client;
    }
  }

  abandon(): void {
    this.#givenUp = true;
    this.#socket?.destroy();
    // Not end(): pg would leave its connect() unsettled, and wait for a server that may hang.
    this.#last?.connection.stream.destroy();
  }

  /** The server's host has not accepted the TCP connection yet. */
  get unreached(): boolean {
    const socket = this.#last?.connection.stream ?? this.#socket;
    return socket instanceof Socket && socket.connecting;
  }

  /** The connection over which the server said that it has no TLS; null: it has, or that is not known. */
  async #withoutTls({ host = '', port = 0, sslnegotiation }: Destination): Promise<Socket | null> {
    const key = `${host}:${port}`;
    if (sslnegotiation === 'direct' || encrypted.has(key)) return null;
    const socket = await connectedWithoutTls({ host, port }, (opened) => {
      this.#socket = opened.setKeepAlive(true, KEEPALIVE_MS);
    });
    if (socket === null) encrypted.add(key);
    return socket;
  }

  async #try({ tlsNames: _names, bound = false, ...config }: Destination): Promise<Client> {
    const client = this.#make({ ...config, enableChannelBinding: bound });
    this.#last = client;
    const isBound = bound ? insistOnBinding(client) : null;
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

/** libpq goes on without TLS (prefer), or with it (allow), after what says that the other would do. */
function worthAnotherTry(error: unknown, { tlsNames }: Destination): boolean {
  if (sqlState(error) === '28000') return true;
  return hasNoTls(error) || tlsProblem(error, tlsNames ?? { authority: '', own: '' }) !== null;
}

function hasNoTls(error: unknown): boolean {
  return error instanceof Error && /does not support SSL/.test(error.message);
}

/** Why there is no connection, in words that name the file that matters. */
export function refusalOf(config: Destination, error: unknown): string {
  const { host, port, tlsNames } = config;
  const why = tlsNames === undefined ? messageOf(error) : connectionProblem(error, tlsNames);
  return `${host}:${port}: ${why}`;
}

const NOT_BOUND = 'channel_binding is require, but the server did not offer TLS channel binding';

/**
 * pg binds where the server offers it; that it does is for us to see to, before it hears the password.
 * @returns whether it has
 */
function insistOnBinding(client: Client): () => boolean {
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

/** A client that never throws outside of a call and whose connect has a deadline (0: none). Not yet connected. */
export function newClient(
  config: ClientConfig,
  connectTimeoutMs: number,
  onEnd: () => void,
): Client {
  const client = new Client({
    ...config,
    ...ANY_SCRAM_ITERATIONS,
    keepAliveInitialDelayMillis: KEEPALIVE_MS,
    types: AS_TEXT as unknown as NonNullable<ClientConfig['types']>,
    connectionTimeoutMillis: connectTimeoutMs,
  });
  // Without a listener an administrator's kill would end this process.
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

/** Gives a client up without waiting for the server, which may be hung. */
export function abandon(client: Client): void {
  client.end().catch(() => undefined);
}

/**
 * One query with a deadline. After a timeout the client is of no use: the answer would come to the
 * next question.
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
  /** Where to connect to; asked at each connect. */
  readonly target: () => Promise<Destination>;
  /** The first question on a new connection; throws when it is not the server that was meant. */
  readonly welcome?: (client: Client) => Promise<void>;
  /** The connection ended, and not because of us. */
  readonly onEnd?: () => void;
  /** Limit for one login, ms. */
  readonly loginMs: () => number;
  /** Default of {@link LoginWait.patienceMs} for queries. */
  readonly patienceMs?: number | undefined;
  /** The server cannot complete a login now, so nobody should wait for one. */
  readonly frozen?: () => boolean;
  /** There is no connection, and why. True: {@link target} is another one now, to be tried at once. */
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
  /** Owes the answer to a query that timed out. Used again if that comes before a new login does. */
  #overdue: Client | null = null;
  #lateAnswerAt = Number.NEGATIVE_INFINITY;
  #login: Login | null = null;
  #dial: Dial | null = null;
  #redial = false;
  #lastLoginMs = 0;
  /** Why the last login failed; null: it did not. */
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
    sql: string,
    timeoutMs: number,
    wait: LoginWait = { patienceMs: this.#options.patienceMs },
  ): Promise<Row[]> {
    const client = await this.connect(wait);
    let wanted = true;
    // Queued here and not in pg, which would still send a query that its caller has given up.
    const answer = this.#free.then(async () => (wanted ? (await client.query<Row>(sql)).rows : []));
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

  /** Ends the connection; the next question opens a new one. */
  reset(): void {
    for (const client of [this.#client, this.#overdue]) if (client !== null) this.#forget(client);
    this.#failure = null;
  }

  close(): void {
    this.#closed = true;
    this.#dial?.abandon();
    this.reset();
  }

  #whyNotYet(patienceMs: number): unknown {
    if (this.#overdue !== null)
      return new TimeoutError('PostgreSQL: no answer to an earlier query');
    // A caller with so little patience would otherwise never hear of a slow rejection.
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

  /** Of a new login and a late answer, the first to arrive provides the connection. */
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
