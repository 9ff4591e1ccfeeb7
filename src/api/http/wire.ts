/**
 * Health checks, answered on the socket itself (rule F6): Node's HTTP server takes as long for an empty answer as
 * the system does to carry it. Only a whole request without a body that arrives in one piece is read here. With
 * anything else the connection goes to that server, for good.
 */
import { type Server, STATUS_CODES } from 'node:http';
import type { Socket } from 'node:net';
import { Server as TlsServer } from 'node:tls';
import type { SerializedAnswer } from './serialize.ts';

/** More than any balancer sends, bytes. */
const LONGEST_REQUEST = 1024;
/** As Node's server: a client that comes back at the last moment must not find the connection closing, ms. */
const KEEP_ALIVE_GRACE_MS = 1000;

/** Lines may end in a bare line feed, as those of a script with `nc` do: Patroni takes them. */
const WHOLE =
  /^(GET|HEAD|OPTIONS) (\/[!-~]*) HTTP\/1\.([01])\r?\n((?:[\w-]+:[ -~]*\r?\n)*)(?:\r?\n)+$/;
/** Fields by which more may follow than the next request. */
const MORE_FOLLOWS = /^(?:content-length:(?! *0\r?$)|(?:transfer-encoding|upgrade|expect):)/im;
const CLOSE = /^connection:.*\bclose\b/im;
const KEEP_ALIVE = /^connection:.*\bkeep-alive\b/im;

export interface WireOptions {
  /** Null: it is for the HTTP server. */
  readonly answer: (method: string, url: string, socket: Socket) => SerializedAnswer | null;
  /** Added to every answer; names in lower case. */
  readonly headers: () => Readonly<Record<string, string>>;
  /** How long a connection may be silent before its first request, and between two, ms. */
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
  /** Connections that the HTTP server knows nothing of. */
  readonly #sockets = new Set<Socket>();
  #last: { answer: SerializedAnswer; question: Question; bytes: Buffer } | null = null;
  #closed = false;

  /** Takes the connections of `server`, on which nobody but Node's HTTP listens for them yet. */
  constructor(server: Server, options: WireOptions) {
    this.#options = options;
    // Or Node.js ends a connection whose client has closed its side (`nc -N`) before an answer that takes a moment.
    Object.assign(server, { httpAllowHalfOpen: true });
    const event = server instanceof TlsServer ? 'secureConnection' : 'connection';
    const listeners = server.listeners(event) as ((socket: Socket) => void)[];
    this.#toServer = (socket) => {
      for (const listener of listeners) listener.call(server, socket);
    };
    server.removeAllListeners(event).on(event, (socket: Socket) => this.#take(socket));
  }

  /** Ends its connections: none of them waits for an answer. */
  close(): void {
    this.#closed = true;
    for (const socket of this.#sockets) socket.destroy();
  }

  #take(socket: Socket): void {
    // With TLS not before the handshake: a connection that ends without one would stay.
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

  /** What the HTTP server has to read; null: nothing. */
  #read(socket: Socket, chunk: Buffer): Buffer | null {
    // Answers to somebody who asks on and reads none would pile up in memory.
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

  /** An answer is the same object for a millisecond at the most. */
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
