/**
 * One request to the REST API of a member, on a connection of its own: bounded in time and size, with
 * what went wrong in words.
 */
import { request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest } from 'node:https';
import { sharedLookup } from './dns.ts';
import { connectionProblem, isTlsFailure, TlsError, type TlsNames } from './tls.ts';

const lookup = sharedLookup();

/** Largest answer that is read, bytes. A cluster of hundreds of members stays far below. */
const MAX_ANSWER_BYTES = 1024 * 1024;

/** For the Basic header of requests that change something; null: none. */
export type Credentials = { readonly username: string; readonly password: string } | null;

/** With what other members are asked (C-3.8); PEM. */
export interface PeerTls {
  readonly cert?: Buffer;
  readonly key?: Buffer;
  readonly passphrase?: string;
  /** Absent: the authorities that Node.js trusts. */
  readonly ca?: Buffer;
  /** Their certificates are not verified. */
  readonly insecure: boolean;
  readonly names: TlsNames;
}

/** Of a request that changes something. */
export interface Sent {
  readonly method: string;
  readonly body: string;
  readonly credentials: Credentials;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface Question {
  readonly url: URL;
  readonly tls: PeerTls;
  /** So long the answer is waited for, ms: the other side says by then what it knows. */
  readonly patienceMs?: number;
  /** Absent: GET. */
  readonly sent?: Sent;
  readonly signal?: AbortSignal;
  /** The other side has answered the TLS handshake. */
  readonly onSecured?: () => void;
}

/**
 * One request on a connection of its own. Each ask is far from the next, and a kept connection that
 * the other side has just closed would need the second try that there is no time for.
 * @throws Error what went wrong, in words; the connection is gone in any case
 */
export function exchange<T>(
  question: Question,
  timeoutMs: number,
  read: (response: IncomingMessage) => Promise<T>,
): Promise<T> {
  const { tls, sent, onSecured } = question;
  return new Promise((resolve, reject) => {
    const request = open(question);
    // One timer over name look-up, connection and body: a drip of bytes does not extend it.
    const timer = setTimeout(
      () => fail(new Error(`no answer in ${Math.round(timeoutMs)} ms`)),
      timeoutMs,
    );
    const end = (): void => {
      clearTimeout(timer);
      request.destroy();
    };
    const fail = (error: Error): void => {
      reject(error);
      end();
    };
    let answered = false;
    let secured = false;
    request.on('socket', (socket) => {
      socket.once('secureConnect', () => {
        secured = true;
        onSecured?.();
      });
    });
    request.on('error', (error) => fail(explained(error, tls, secured && !answered)));
    // A connection can end with neither an answer nor an error: after a 101, for one.
    request.on('close', () => {
      if (!answered) fail(new Error('the connection ended without an answer'));
    });
    request.on('response', (response) => {
      answered = true;
      read(response).then(resolve, fail).finally(end);
    });
    request.end(sent?.body);
  });
}

/** Node.js turns clients without a good certificate away by hanging up, without a word. */
function explained(error: Error, { names }: PeerTls, hungUp: boolean): Error {
  const { code } = error as NodeJS.ErrnoException;
  if (hungUp && (code === 'ECONNRESET' || code === 'EPIPE')) {
    const text = `the server closed the connection after the TLS handshake: it may not accept ${names.own} as a client certificate`;
    return new TlsError(text, { cause: error });
  }
  const Failure = isTlsFailure(error) ? TlsError : Error;
  return new Failure(connectionProblem(error, names), { cause: error });
}

/** Says how long the other side may take, ms. */
export const PATIENCE_HEADER = 'tenure-patience-ms';

function open({ url, tls, sent, patienceMs, signal }: Question): ReturnType<typeof httpRequest> {
  const options = {
    agent: false,
    lookup,
    signal,
    method: sent?.method ?? 'GET',
    headers: {
      accept: 'application/json',
      ...(patienceMs !== undefined && { [PATIENCE_HEADER]: Math.floor(patienceMs) }),
      ...sent?.headers,
      ...(sent && headersOf(sent)),
    },
  };
  if (url.protocol === 'http:') return httpRequest(url, options);
  if (url.protocol !== 'https:') throw new Error(`${url.protocol} is neither http: nor https:`);
  const { names: _names, insecure, ...material } = tls;
  return httpsRequest(url, { ...options, ...material, rejectUnauthorized: !insecure });
}

function headersOf({ body, credentials }: Sent): Readonly<Record<string, string | number>> {
  const length = { 'content-length': Buffer.byteLength(body) };
  if (credentials === null) return length;
  const pair = Buffer.from(`${credentials.username}:${credentials.password}`).toString('base64');
  return { ...length, authorization: `Basic ${pair}` };
}

/** @throws Error it is too large */
export async function bodyOf(response: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = [];
  let size = 0;
  for await (const chunk of response as AsyncIterable<Buffer>) {
    size += chunk.length;
    if (size > MAX_ANSWER_BYTES) throw new Error(`answer is larger than ${MAX_ANSWER_BYTES} bytes`);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString('utf8');
}
