/** Checks whether the leader's daemon and PostgreSQL answer at all. No login is needed, and any byte counts. */

import { createConnection, isIP, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { succeeds } from '../base/attempt.ts';
import { addressOf, handshake, isReachable } from '../base/net/accepts.ts';
import { lookup } from '../base/net/dns.ts';
import type { PeerTls } from '../base/net/http.ts';
import type { LeaderReport } from '../core/model/takeover.ts';
import { parseReport } from '../protocol/probes.ts';

/** `unknown`: the probe failed for a local reason, such as a lack of file descriptors. */
export type Reach = 'answered' | 'refused' | 'silent' | 'unknown';

/** Called with each answer of the daemon. */
export type OnReport = (report: LeaderReport) => void;

export interface ProbeTarget {
  readonly apiUrl: string;
  /** PostgreSQL's host and port. */
  readonly host: string;
  readonly port: number;
  /** The slot name of the probing member, from which the leader learns which standbys still reach it. */
  readonly standby?: string;
}

/**
 * Calls may overlap, and never reject. `onAccepted` is called if the member's own kernel has accepted a new connection
 * and no answer follows promptly, which shows that its machine runs.
 */
export interface LeaderProbe {
  daemon(timeoutMs: number, onAccepted?: () => void): Promise<Reach>;
  postgres(timeoutMs: number, onAccepted?: () => void): Promise<Reach>;
  close(): void;
}

/** PostgreSQL answers a GSSENCRequest before authentication, and does not log it. */
const GSSENC_REQUEST = Buffer.from([0, 0, 0, 8, 4, 210, 22, 48]);
const LOCAL_ERRORS = ['EMFILE', 'ENFILE', 'ENOBUFS', 'ENOMEM', 'EADDRNOTAVAIL'];
/** A proxy for a published port closes a connection within this time if nothing listens behind it. */
const PROXY_MS = 50;
/**
 * A daemon that leaves a new connection unanswered gets the next one after this time. It may lack processor time, and
 * several TLS handshakes a second from each member would keep its listen queue full.
 */
const SPARE_DAEMON_MS = 4000;
const LATE_ANSWER_MS = 15_000;
/** No server listens here, so whatever accepts a connection to it intercepts all ports, as a service mesh does. */
export const UNUSED_PORT = 65_535;

export class SocketProbe implements LeaderProbe {
  readonly #target: ProbeTarget;
  readonly #url: URL;
  readonly #tls: () => PeerTls;
  readonly #onClosed: () => void;
  readonly #onReport: OnReport | undefined;
  readonly #sockets = new Set<Socket>();
  /** The connection to the daemon, between two probes. */
  #idle: Socket | null = null;
  /** The latest connection that answered twice. A proxy may close each connection after one answer. */
  #established: Socket | null = null;
  #sparesDaemonUntil = 0;
  /** Whether PostgreSQL's port has accepted the latest probe so far, and the one before. */
  #postgresAccepts = { latest: false, before: false };

  /** @param onClosed the daemon's connection has ended, as it does when the daemon dies */
  constructor(target: ProbeTarget, tls: () => PeerTls, onClosed: () => void, onReport?: OnReport) {
    this.#target = target;
    this.#url = new URL(target.apiUrl);
    this.#tls = tls;
    this.#onClosed = onClosed;
    this.#onReport = onReport;
  }

  async daemon(timeoutMs: number, onAccepted?: () => void): Promise<Reach> {
    const kept = this.#idle;
    this.#idle = null;
    // Only while PostgreSQL's port shows whether the machine runs.
    const isSpared = this.#postgresAccepts.before && performance.now() < this.#sparesDaemonUntil;
    if (kept === null && isSpared) return 'silent';
    const socket = kept ?? this.#open(() => this.#connectToDaemon());
    if (socket === null) return 'unknown';
    const { standby } = this.#target;
    const query = standby === undefined ? '' : `?standby=${standby}`;
    const request = `OPTIONS /health${query} HTTP/1.1\r\nhost: ${this.#url.host}\r\n\r\n`;
    const accepted = (): void => {
      this.#sparesDaemonUntil = performance.now() + SPARE_DAEMON_MS;
      onAccepted?.();
    };
    const reach = await ask(socket, request, timeoutMs, accepted, (answer) => this.#read(answer));
    if (reach !== 'silent') this.#sparesDaemonUntil = 0;
    if (reach !== 'answered' || this.#idle !== null || socket.destroyed) {
      if (this.#established === socket) this.#established = null;
      if (reach === 'silent' && kept !== null) this.#awaitLateAnswer(socket);
      else socket.destroy();
    } else [this.#idle, this.#established] = [socket, kept];
    return reach;
  }

  /**
   * A starved daemon needs seconds for an answer, and many more for a new connection. Its answer says that it is starved,
   * so the open connection is kept for it. The late answer is no sign of life, or a machine that only just answers would
   * keep its role.
   */
  #awaitLateAnswer(socket: Socket): void {
    const timer = setTimeout(() => socket.destroy(), LATE_ANSWER_MS).unref();
    socket.once('data', (answer: Buffer) => {
      clearTimeout(timer);
      if (this.#idle === null) this.#idle = socket;
      else socket.destroy();
      this.#read(answer);
    });
  }

  #read(answer: Buffer): void {
    this.#onReport?.(parseReport(answer.toString('latin1')));
  }

  async postgres(timeoutMs: number, onAccepted?: () => void): Promise<Reach> {
    const { host, port } = this.#target;
    const socket = this.#open(() => createConnection({ host, port, lookup }));
    if (socket === null) return 'unknown';
    const accepts = { latest: false, before: this.#postgresAccepts.latest };
    this.#postgresAccepts = accepts;
    const reach = await ask(socket, GSSENC_REQUEST, timeoutMs, () => {
      accepts.latest = true;
      onAccepted?.();
    });
    accepts.latest ||= reach === 'answered';
    socket.destroy();
    return reach;
  }

  close(): void {
    this.#established = null;
    for (const socket of this.#sockets) socket.destroy();
  }

  #connectToDaemon(): Socket {
    const { host, port } = addressOf(this.#url);
    if (this.#url.protocol !== 'https:') return createConnection({ host, port, lookup });
    const { names: _names, insecure: _insecure, ...material } = this.#tls();
    const address = { host, port, lookup, ...(!isIP(host) && { servername: host }) };
    // A daemon with an expired certificate is alive. Nothing secret is sent, and no content is read.
    return connectTls({ ...address, ...material, rejectUnauthorized: false });
  }

  /** Returns null if the address or the TLS files are unusable. */
  #open(connect: () => Socket): Socket | null {
    try {
      const socket = connect().setNoDelay().resume();
      this.#sockets.add(socket);
      // 'close' follows every error.
      socket.on('error', () => undefined);
      return socket.on('close', () => {
        this.#sockets.delete(socket);
        if (this.#idle === socket) this.#idle = null;
        if (this.#established === socket) this.#onClosed();
      });
    } catch {
      return null;
    }
  }
}

/** See `Peers.accepts`. */
export function acceptsConnections(target: ProbeTarget, timeoutMs: number): Promise<boolean> {
  const attempts = [target, addressOf(new URL(target.apiUrl))].map((address) =>
    handshake(address, timeoutMs).catch((error: Error) => {
      if (reachOf(error) !== 'unknown') throw error;
    }),
  );
  return succeeds(Promise.any(attempts));
}

function ask(
  socket: Socket,
  request: string | Buffer,
  timeoutMs: number,
  onAccepted?: () => void,
  onAnswer?: (answer: Buffer) => void,
): Promise<Reach> {
  return new Promise((resolve) => {
    let reach: Reach = 'silent';
    let ended = false;
    let proxyTimer: NodeJS.Timeout | undefined;
    const reportUnlessIntercepted = async (): Promise<void> => {
      const host = socket.remoteAddress;
      if (host === undefined || (await isReachable(host, UNUSED_PORT, PROXY_MS))) return;
      if (!ended) onAccepted?.();
    };
    const onConnect = (): void => {
      proxyTimer = setTimeout(() => void reportUnlessIntercepted(), PROXY_MS);
    };
    const end = (): void => {
      ended = true;
      clearTimeout(timer);
      clearTimeout(proxyTimer);
      socket
        .off('connect', onConnect)
        .off('data', onData)
        .off('secureConnect', onHandshake)
        .off('error', onError)
        .off('close', end);
      resolve(reach);
    };
    const onHandshake = (): void => {
      reach = 'answered';
    };
    const onData = (chunk: Buffer): void => {
      reach = 'answered';
      onAnswer?.(chunk);
      end();
    };
    const onError = (error: Error): void => {
      if (reach === 'silent') reach = reachOf(error);
    };
    const timer = setTimeout(end, timeoutMs);
    socket
      .on('connect', onConnect)
      .on('data', onData)
      .on('secureConnect', onHandshake)
      .on('error', onError)
      .on('close', end);
    socket.write(request);
  });
}

export function reachOf(error: Error): Reach {
  const errors: NodeJS.ErrnoException[] = error instanceof AggregateError ? error.errors : [error];
  const codes = errors.map(({ code }) => code ?? '').filter((code) => !LOCAL_ERRORS.includes(code));
  if (codes.length === 0) return 'unknown';
  if (codes.some((code) => code === 'EPROTO' || code.startsWith('ERR_SSL_'))) return 'answered';
  return codes.every((code) => code === 'ECONNREFUSED') ? 'refused' : 'silent';
}
