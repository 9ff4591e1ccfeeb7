/** Limits on the requests, connections and log lines that one address can cause. */
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isIP, type Server, type Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import { ipv6Groups } from '../../base/net/networks.ts';
import { type ProblemName, problem } from '../errors.ts';

/** Requests that an address may make at once, and how many more each second. */
export const DEFAULT_RATE: Rate = { burst: 100, perSecond: 20 };
/** The extra cost of a wrong password, in requests. */
export const WRONG_PASSWORD_COST = 10;
/** Beyond this number, the least recently used address is forgotten. */
const MOST_ADDRESSES = 4096;
/** Header fields per request, as in Python's HTTP server. They stay in memory while the request is queued. */
const MOST_FIELDS = 100;
/** A refusal is logged once per interval for each address and reason. */
const LOG_AGAIN_MS = 60_000;

export interface Rate {
  readonly burst: number;
  readonly perSecond: number;
}

/**
 * Slows down password guessing, and bounds the load that writes put on the disk and etcd. Each address has its own
 * account, so that an attacker cannot exhaust an operator's.
 */
export class RateLimit {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #rate: Rate;
  readonly #accounts = new Map<string, { left: number; at: number }>();

  constructor(clock: Pick<Clock, 'now'>, rate: Rate = DEFAULT_RATE) {
    this.#clock = clock;
    this.#rate = rate;
  }

  /** Charges one request to `address`. Returns false if its account is empty. */
  admits(address: string): boolean {
    const left = this.#left(address);
    const admitted = left >= 1;
    this.#keep(address, admitted ? left - 1 : left);
    return admitted;
  }

  isExhausted(address: string): boolean {
    return this.#left(address) < 1;
  }

  /** Charges an extra cost, as for a wrong password. */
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
 * The key under which an address is limited. An IPv6 address counts as its /64, because one machine may own all of
 * that. IPv4 and IPv4-mapped addresses count individually.
 */
export function networkOf(address: string): string {
  if (isIP(address) !== 6 || address.includes('.')) return address;
  return `${ipv6Groups(address).slice(0, 4).join(':')}::/64`;
}

/**
 * Closes the oldest connection when there are more than `mostOfAll` in total, or more than `mostOfOne` from one
 * {@link networkOf}. Refusing the new one instead would let idle connections block the health checks.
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
 * Logs a failure to accept a connection, as when memory or file descriptors run out. Without a listener, that error
 * would terminate the process.
 */
export function outliveErrors(server: Server, refusals: Refusals): void {
  // Earlier errors concern the port, and go to the caller of `listen`.
  server.once('listening', () =>
    server.on('error', ({ code, message }: NodeJS.ErrnoException) =>
      refusals.add('an unknown address', `a connection failed (${code ?? message})`),
    ),
  );
}

/**
 * Returns true if the request was refused or its connection closed. Patroni's clients use neither chunked bodies nor
 * pipelining. Both are refused: a one-byte chunk takes hundreds of bytes of memory, and thousands of pipelined requests
 * would delay every timer.
 */
export function isCutOff(request: IncomingMessage, response: ServerResponse): boolean {
  const { socket } = request;
  // The request is pipelined: Node.js assigns the socket only when the previous response is finished.
  if (response.socket === null) {
    // Keeps the parser from creating requests for the buffered data. The undocumented value 2 means "no more HTTP".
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

/** Logs refusals at a bounded rate, so that a caller cannot fill the log. */
export class Refusals {
  readonly #clock: Pick<Clock, 'now'>;
  readonly #logLine: (text: string) => void;
  readonly #logged = new Map<string, { at: number; more: number }>();

  constructor(clock: Pick<Clock, 'now'>, logLine: (text: string) => void) {
    this.#clock = clock;
    this.#logLine = logLine;
  }

  /** @param what must not contain text from the caller */
  add(address: string, what: string): void {
    const now = this.#clock.now();
    const key = `${address} ${what}`;
    const before = this.#logged.get(key);
    if (before !== undefined && now - before.at < LOG_AGAIN_MS) {
      before.more += 1;
      return;
    }
    const more = before?.more ? ` (and ${before.more} more since the last message)` : '';
    this.#logged.delete(key);
    this.#logged.set(key, { at: now, more: 0 });
    dropOldest(this.#logged);
    this.#logLine(`REST: ${what} from ${address}${more}`);
  }
}

/** Entries are in the order in which they were last used. */
function dropOldest(map: Map<string, unknown>): void {
  if (map.size <= MOST_ADDRESSES) return;
  const [oldest] = map.keys();
  if (oldest !== undefined) map.delete(oldest);
}
