/**
 * Answers health checks directly on the socket (rule F6), because the HTTP server of Node.js would double their cost.
 * Only a request without a body that arrives in one chunk is parsed here. After any other request, the connection stays
 * with the HTTP server.
 */
import { type Server, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { SerializedAnswer } from './serialize.ts';

/** In bytes. The checks of load balancers are shorter. */
const LONGEST_REQUEST = 1024;
/** As in Node.js, this keeps the connection open for a client that reuses it at the last moment. */
const KEEP_ALIVE_GRACE_MS = 1000;

/** Like Patroni, accepts lines that end in a bare line feed, as scripts with `nc` send them. */
const WHOLE =
  /^(GET|HEAD|OPTIONS) (\/[!-~]*) HTTP\/1\.([01])\r?\n((?:[\w-]+:[ -~]*\r?\n)*)(?:\r?\n)+$/;
/** Header fields that announce a body or another protocol. */
const MORE_FOLLOWS = /^(?:content-length:(?! *0\r?$)|(?:transfer-encoding|upgrade|expect):)/im;
const CLOSE = /^connection:.*\bclose\b/im;
const KEEP_ALIVE = /^connection:.*\bkeep-alive\b/im;

export interface WireOptions {
  /** Null: the HTTP server must handle the request. */
  readonly answer: (method: string, url: string, socket: Socket) => SerializedAnswer | null;
  /** Added to every answer; names in lower case. */
  readonly headers: () => Readonly<Record<string, string>>;
  /** How long a connection may be idle before its first request, and between two requests. */
  readonly requestMs: number;
  readonly keepAliveMs: number;
}

interface Question {
  readonly method: string;
  readonly url: string;
  readonly keepAlive: boolean;
}

export class Wire {
  readonly #options: WireOptions;
  readonly #toServer: (socket: Socket) => void;
  /** The connections that have not been passed to the HTTP server. */
  readonly #sockets = new Set<Socket>();
  #last: { answer: SerializedAnswer; question: Question; bytes: Buffer } | null = null;
  #closed = false;

  /** Takes over the new connections of `server`. Call it before adding any other connection listener. */
  constructor(server: Server, options: WireOptions) {
    this.#options = options;
    // Otherwise Node.js closes a half-closed connection (`nc -N`) before a delayed response is sent.
    Object.assign(server, { httpAllowHalfOpen: true });
    const event = server instanceof TlsServer ? 'secureConnection' : 'connection';
    const listeners = server.listeners(event) as ((socket: Socket) => void)[];
    this.#toServer = (socket) => {
      for (const listener of listeners) listener.call(server, socket);
    };
    server.removeAllListeners(event).on(event, (socket: Socket) => this.#take(socket));
  }

  /** Closes the connections that are handled here. None of them has a pending request. */
  close(): void {
    this.#closed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #take(socket: Socket): void {
    // Set only after the TLS handshake, because a connection that ends before it would otherwise stay open.
    socket.allowHalfOpen = true;
    const drop = (): void => void socket.destroy();
    const end = (): void => socket.destroySoon();
    const read = (chunk: Buffer): void => {
      const unanswered = this.#read(socket, chunk);
      if (unanswered === null) return;
      this.#sockets.delete(socket);
      socket.off('data', read).off('end', end).off('timeout', drop).off('error', drop);
      this.#toServer(socket);
      socket.emit('data', unanswered);
    };
    this.#sockets.add(socket);
    socket.once('close', () => this.#sockets.delete(socket));
    socket.on('data', read).on('end', end).on('timeout', drop).on('error', drop);
    socket.setTimeout(this.#options.requestMs);
    if (this.#closed) drop();
  }

  /** Returns the bytes to pass to the HTTP server, or null. */
  #read(socket: Socket, chunk: Buffer): Buffer | null {
    // Responses would pile up in memory for a client that sends requests and never reads.
    if (socket.writableNeedDrain) socket.destroy();
    if (!socket.writable) return null;
    const text = chunk.length > LONGEST_REQUEST ? '' : chunk.toString('latin1');
    const question = questionOf(text);
    if (question === null) return chunk;
    const answer = this.#options.answer(question.method, question.url, socket);
    if (answer === null) return Buffer.from(text.replaceAll(/\r?\n/g, '\r\n'), 'latin1');
    socket.write(this.#bytes(question, answer));
    const idleMs = this.#options.keepAliveMs + KEEP_ALIVE_GRACE_MS;
    if (!question.keepAlive) socket.destroySoon();
    else if (socket.timeout !== idleMs) socket.setTimeout(idleMs);
    return null;
  }

  /** Reuses the bytes of a cached response, which is at most a millisecond old. */
  #bytes(question: Question, answer: SerializedAnswer): Buffer {
    const last = this.#last;
    const { method, keepAlive } = last?.question ?? {};
    if (last?.answer === answer && method === question.method && keepAlive === question.keepAlive)
      return last.bytes;
    this.#last = { answer, question, bytes: bytesOf(question, answer, this.#options) };
    return this.#last.bytes;
  }
}

function questionOf(text: string): Question | null {
  const [, method, url, minor, fields = ''] = WHOLE.exec(text) ?? [];
  if (method === undefined || url === undefined || MORE_FOLLOWS.test(fields)) return null;
  const keepAlive = !CLOSE.test(fields) && (minor === '1' || KEEP_ALIVE.test(fields));
  return { method, url, keepAlive };
}

function bytesOf(
  { method, keepAlive }: Question,
  { status, type, text = '', headers: ofAnswer }: SerializedAnswer,
  { headers, keepAliveMs }: WireOptions,
): Buffer {
  const body = Buffer.from(text);
  const fields = {
    date: new Date().toUTCString(),
    ...headers(),
    ...ofAnswer,
    ...(type !== null && { 'content-type': type }),
    ...(method !== 'HEAD' && { 'content-length': body.length }),
    connection: keepAlive ? 'keep-alive' : 'close',
    ...(keepAlive && { 'keep-alive': `timeout=${Math.floor(keepAliveMs / 1000)}` }),
  };
  const lines = Object.entries(fields).map(([name, value]) => `${name}: ${value}\r\n`);
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${lines.join('')}\r\n`;
  return Buffer.concat([Buffer.from(head, 'latin1'), body]);
}
