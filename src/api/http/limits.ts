/** Bounds on what one address may ask of the API, and on what is said about it. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP, type Server, type Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import { type ProblemName, problem } from '../errors.ts';

/** Requests that an address may make at once, and how many more each second. */
export const DEFAULT_RATE: Rate = { burst: 100, perSecond: 20 };
/** What a request with a wrong password costs more than another. */
export const WRONG_PASSWORD_COST = 10;
/** Addresses that are remembered; further ones take the place of the one that has been quiet longest. */
const MOST_ADDRESSES = 4096;
/** Of a request's header, as in Python's HTTP server: each is kept while the request waits for its turn. */
const MOST_FIELDS = 100;
/** A refusal is said once in this time for each address and reason, ms. */
const SAY_AGAIN_MS = 60_000;

export interface Rate {
  readonly burst: number;
  readonly perSecond: number;
}

/**
 * Requests that change something: a password cannot be guessed at a high rate, nor can the disk or
 * the store be kept busy. Each address has an account of its own: a stranger cannot use up an operator's.
 */
export class RateLimit {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #rate: Rate;
  readonly #accounts = new Map<string, { left: number; at: number }>();

  constructor(clock: Pick<Clock, 'now'>, rate: Rate = DEFAULT_RATE) {
    this.#clock = clock;
    this.#rate = rate;
  }

  /** Takes one from the account of `address`; false: it has none left. */
  admits(address: string): boolean {
    const left = this.#left(address);
    const admitted = left >= 1;
    this.#keep(address, admitted ? left - 1 : left);
    return admitted;
  }

  isExhausted(address: string): boolean {
    return this.#left(address) < 1;
  }

  /** Takes more for what the request turned out to be. */
  charge(address: string, cost: number): void {
    this.#keep(address, Math.max(0, this.#left(address) - cost));
  }

  #left(address: string): number {
    const { burst, perSecond } = this.#rate;
    const account = this.#accounts.get(address);
    if (account === undefined) return burst;
    const seconds = (this.#clock.now() - account.at) / 1000;
    return Math.min(burst, account.left + seconds * perSecond);
  }

  #keep(address: string, left: number): void {
    this.#accounts.delete(address);
    this.#accounts.set(address, { left, at: this.#clock.now() });
    dropOldest(this.#accounts);
  }
}

/**
 * Whom an address counts for: IPv6 gives each machine 2^64 of them, which share their first 64 bits. An IPv4
 * address counts for itself, also in IPv6 clothes.
 */
export function networkOf(address: string): string {
  if (isIP(address) !== 6 || address.includes('.')) return address;
  const [before = '', after] = address.split('::');
  const groups = before === '' ? [] : before.split(':');
  // What `::` leaves out are zeros.
  const behind = after ? after.split(':') : [];
  while (groups.length + behind.length < 8) groups.push('0');
  return `${[...groups, ...behind].slice(0, 4).join(':')}::/64`;
}

/**
 * Closes the oldest connection when there are more than `mostOfAll`, or than `mostOfOne` of one {@link networkOf}.
 * Not the new one: a check is over in a moment, and strangers that hold all the places keep nobody out.
 */
export function boundConnections(server: Server, mostOfAll: number, mostOfOne: number): void {
  const open = new Map<string, Set<Socket>>();
  const bound = (whose: string, most: number, socket: Socket): void => {
    const sockets = open.get(whose) ?? new Set();
    open.set(whose, sockets.add(socket));
    socket.once('close', () => {
      if (sockets.delete(socket) && sockets.size === 0) open.delete(whose);
    });
    const [oldest] = sockets;
    if (sockets.size <= most || oldest === undefined) return;
    sockets.delete(oldest);
    oldest.destroy();
  };
  server.on('connection', (socket: Socket) => {
    bound('all', mostOfAll, socket);
    if (socket.remoteAddress !== undefined)
      bound(networkOf(socket.remoteAddress), mostOfOne, socket);
  });
}

/**
 * A connection that the system cannot make, as where memory or descriptors are short, is one less. Node.js ends
 * the process for an error that nobody listens to.
 */
export function outliveErrors(server: Server, refusals: Refusals): void {
  // Before that it is about the port, and whoever opens it is told.
  server.once('listening', () =>
    server.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      refusals.add('an unknown address', `a connection failed (${code ?? message})`),
    ),
  );
}

/**
 * True: the request has got all that it will get. Bodies in chunks are refused, as no client of Patroni's sends
 * them: each chunk may be one byte that costs hundreds to keep. Nor does any send a request before it has the
 * answer to the one before: thousands of them come at once, and no timer has its turn until all are answered.
 */
export function isCutOff(request: IncomingMessage, response: ServerResponse): boolean {
  const { socket } = request;
  // Node.js gives an answer its socket when the one before is done.
  if (response.socket === null) {
    // Else it goes on making requests of all that has come. Undocumented: 2 is its word for "no more HTTP".
    const { parser } = socket as { readonly parser?: { onIncoming: () => number } | null };
    if (parser) parser.onIncoming = () => 2;
    socket.destroy();
  }
  if (socket.destroyed) return true;
  const found = problemIn(request);
  if (found === null) return false;
  const { status, body } = problem(found);
  response.writeHead(status, { 'content-type': 'application/json', connection: 'close' });
  response.end(JSON.stringify(body?.()));
  return true;
}

function problemIn(request: IncomingMessage): ProblemName | null {
  if (request.rawHeaders.length > 2 * MOST_FIELDS) return 'too_many_fields';
  return request.headers['transfer-encoding'] === undefined ? null : 'length_required';
}

/** Says what was refused, without letting whoever is refused fill the log. */
export class Refusals {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #say: (text: string) => void;
  readonly #said = new Map<string, { at: number; more: number }>();

  constructor(clock: Pick<Clock, 'now'>, say: (text: string) => void) {
    this.#clock = clock;
    this.#say = say;
  }

  /** @param what must hold nothing that the caller has chosen */
  add(address: string, what: string): void {
    const now = this.#clock.now();
    const key = `${address} ${what}`;
    const before = this.#said.get(key);
    if (before !== undefined && now - before.at < SAY_AGAIN_MS) {
      before.more += 1;
      return;
    }
    const more = before?.more ? ` (and ${before.more} more since the last message)` : '';
    this.#said.delete(key);
    this.#said.set(key, { at: now, more: 0 });
    dropOldest(this.#said);
    this.#say(`REST: ${what} from ${address}${more}`);
  }
}

/** Entries are in the order in which they were last used. */
function dropOldest(map: Map<string, unknown>): void {
  if (map.size <= MOST_ADDRESSES) return;
  const [oldest] = map.keys();
  if (oldest !== undefined) map.delete(oldest);
}
