/** The HTTP client, with limits on time and size, and readable errors. */
import { type Agent, request as httpRequest, type IncomingMessage } from 'node:http';
import { request as httpsRequest, type RequestOptions } from 'node:https';
import { createSecureContext, type SecureContext } from 'node:tls';
import { urlToHttpOptions } from 'node:url';
import { lookup } from './dns.ts';
import { connectionProblem, isTlsFailure, TlsError, type TlsNames } from './tls.ts';

/** Loading the certificates costs about half as much as the handshake itself. */
const contexts = new WeakMap<PeerTls, SecureContext>();

/** Largest answer that is read, bytes. A cluster of hundreds of members stays far below. */
const MAX_ANSWER_BYTES = 1024 * 1024;

/** A request may wait for an hour. Ten failed probes after this time end it, if the server's machine is lost. */
const KEEPALIVE_MS = 20_000;

/** Basic authentication for requests that change something, or null for none. */
export type Credentials = { readonly username: string; readonly password: string } | null;

/** The TLS settings for requests to other members. Certificates and keys are in PEM. */
export interface PeerTls {
  readonly cert?: Buffer;
  readonly key?: Buffer;
  readonly passphrase?: string;
  /** Absent: the authorities that Node.js trusts. */
  readonly ca?: Buffer;
  /** If true, the server's certificate is not verified. */
  readonly insecure: boolean;
  readonly names: TlsNames;
}

/** The method, body and credentials of a request that changes something. */
export interface RequestPayload {
  readonly method: string;
  readonly body: string;
  readonly credentials: Credentials;
  readonly headers?: Readonly<Record<string, string>>;
}

export interface MemberRequest {
  readonly url: URL;
  readonly tls: PeerTls;
  /** How long the caller waits. The server replies within that time with what it knows. */
  readonly patienceMs?: number;
  /** Absent: GET. */
  readonly sent?: RequestPayload;
  readonly signal?: AbortSignal;
  /** Absent: a direct connection. */
  readonly agent?: Agent;
  /** Called when the TLS handshake has completed. */
  readonly onSecured?: () => void;
}

/**
 * Sends one request on a new connection, and always closes it. Requests are rare, and a reused connection
 * that the server has just closed would need a retry for which there is no time.
 * @throws Error with a readable cause
 */
export async function exchange<T>(
  question: MemberRequest,
  timeoutMs: number,
  read: (response: IncomingMessage) => Promise<T>,
): Promise<T> {
  const { tls, sent, onSecured } = question;
  const explain = (error: Error, hungUp: boolean): Error => explained(error, tls, hungUp);
  const options = optionsOf(question);
  return await sendRequest({ options, body: sent?.body, timeoutMs, onSecured, explain }, read);
}

export interface HttpRequest {
  /** `protocol` selects HTTPS. Without `agent`, the request gets a connection of its own. */
  readonly options: RequestOptions;
  readonly body?: string | undefined;
  /** Absent: only `options.signal` limits the request. */
  readonly timeoutMs?: number;
  readonly onSecured?: (() => void) | undefined;
  /** Rewords a connection error. `hungUp`: it came between the TLS handshake and the response. */
  readonly explain?: (error: Error, hungUp: boolean) => Error;
}

/** Sends one request to any server, and releases the connection when `read` has ended. */
export function sendRequest<T>(
  { options, body, timeoutMs, onSecured, explain = (error) => error }: HttpRequest,
  read: (response: IncomingMessage) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const open = options.protocol === 'https:' ? httpsRequest : httpRequest;
    const request = open({ agent: false, ...options });
    request.setSocketKeepAlive(true, KEEPALIVE_MS);
    // One timer covers the DNS lookup, the connection and the body, so a slow response cannot extend it.
    const timer =
      timeoutMs === undefined
        ? undefined
        : setTimeout(() => fail(new Error(`no answer in ${Math.round(timeoutMs)} ms`)), timeoutMs);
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
      if (request.reusedSocket) return;
      socket.once('secureConnect', () => {
        secured = true;
        onSecured?.();
      });
    });
    request.on('error', (error) => fail(explain(error, secured && !answered)));
    // A connection can close without a response or an error, for example after status 101.
    request.on('close', () => {
      if (!answered) fail(new Error('the connection ended without an answer'));
    });
    request.on('response', (response) => {
      answered = true;
      read(response).then(resolve, fail).finally(end);
    });
    request.end(body);
  });
}

/** A Node.js server rejects a client certificate by closing the connection, without a TLS alert. */
function explained(error: Error, { names }: PeerTls, hungUp: boolean): Error {
  const { code } = error as NodeJS.ErrnoException;
  if (hungUp && (code === 'ECONNRESET' || code === 'EPIPE')) {
    const text = `the server closed the connection after the TLS handshake: it may not accept ${names.own} as a client certificate`;
    return new TlsError(text, { cause: error });
  }
  const Failure = isTlsFailure(error) ? TlsError : Error;
  return new Failure(connectionProblem(error, names), { cause: error });
}

/** Tells the server how long the client waits, in ms. */
export const PATIENCE_HEADER = 'tenure-patience-ms';

function optionsOf({
  url,
  tls,
  sent,
  patienceMs,
  signal,
  agent,
}: MemberRequest): RequestOptions & { secureContext?: SecureContext } {
  const options = {
    ...urlToHttpOptions(url),
    agent: agent ?? false,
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
  if (url.protocol === 'http:') return options;
  if (url.protocol !== 'https:') throw new Error(`${url.protocol} is neither http: nor https:`);
  const { names: _names, insecure, ...material } = tls;
  const secureContext = contexts.getOrInsertComputed(tls, () => createSecureContext(material));
  return { ...options, secureContext, rejectUnauthorized: !insecure };
}

function headersOf({
  body,
  credentials,
}: RequestPayload): Readonly<Record<string, string | number>> {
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
