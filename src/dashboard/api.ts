/** Requests to the daemon that served the page. Paths are relative, to work below a proxy's prefix. */
import type { ClusterStatus } from '../protocol/cluster-status.ts';
import type { Identity } from '../protocol/identity.ts';
import type { SwitchoverPlan } from '../protocol/switchover-plan.ts';

const STATUS_TIMEOUT_MS = 5000;
const SESSION_PATH = 'api/db/session';
const PLAN_TIMEOUT_MS = 20_000;

export interface Credentials {
  readonly username: string;
  readonly password: string;
}

export interface Login {
  readonly credentials?: Credentials;
  readonly session?: string | null;
}

export interface Change {
  readonly method: 'POST' | 'PATCH';
  readonly path: string;
  readonly body: Readonly<Record<string, unknown>>;
}

export interface Outcome {
  /** `unknown`: the request may have been carried out. `login-ended`: it was not, and needs a new login. */
  readonly kind: 'done' | 'failed' | 'unknown' | 'login-ended';
  readonly text: string;
}

/** The login is missing or wrong. */
export class LoginRequired extends Error {}

export function fetchStatus(login: Login | null): Promise<ClusterStatus> {
  return read('api/db/status', 'collectedAt', STATUS_TIMEOUT_MS, login);
}

export function fetchIdentity(login: Login | null): Promise<Identity> {
  return read(SESSION_PATH, 'via', STATUS_TIMEOUT_MS, login);
}

/** @throws Error the daemon does not answer */
async function isStillLoggedIn(login: Login | null): Promise<boolean> {
  try {
    return isLoggedIn(await fetchIdentity(login));
  } catch (error) {
    if (error instanceof LoginRequired) return false;
    throw error;
  }
}

export function isLoggedIn({ via }: Identity): boolean {
  return via === 'password' || via === 'token';
}

/** Returns the session of `login` if the daemon still knows it. */
export async function openSession(login: Login): Promise<string> {
  return (
    await read<{ session: string }>(SESSION_PATH, 'session', STATUS_TIMEOUT_MS, login, 'POST')
  ).session;
}

export async function closeSession(session: string): Promise<void> {
  await fetch(SESSION_PATH, {
    method: 'DELETE',
    headers: headersFor({ session }),
    keepalive: true,
  });
}

/** @param candidate empty for the best one */
export function fetchPlan(candidate: string, login: Login | null): Promise<SwitchoverPlan> {
  const query = candidate === '' ? '' : `?${new URLSearchParams({ candidate })}`;
  return read(`api/db/switchover/plan${query}`, 'possible', PLAN_TIMEOUT_MS, login);
}

/** @param field tells the answer from the health check with which a daemon answers a path that it does not know */
async function read<Body>(
  path: string,
  field: keyof Body,
  timeoutMs: number,
  login: Login | null,
  method = 'GET',
): Promise<Body> {
  const signal = AbortSignal.timeout(timeoutMs);
  const unanswered = (): never => {
    throw new Error(
      signal.aborted ? `no answer within ${timeoutMs / 1000} s` : 'the connection failed',
    );
  };
  const response = await fetch(path, { method, signal, headers: headersFor(login) }).catch(
    unanswered,
  );
  const text = await response.text().catch(unanswered);
  if (response.status === 401) throw new LoginRequired(refusal(response, text));
  if (!response.ok) throw new Error(refusal(response, text));
  const body = jsonObject(text);
  if (!(field in body)) throw new Error('unexpected answer; the daemon does not know this request');
  return body as Body;
}

/** Never retries, and has no timeout: a restart takes as long as its checkpoint. */
export async function send({ method, path, body }: Change, login: Login | null): Promise<Outcome> {
  const headers = { 'content-type': 'application/json', ...headersFor(login) };
  try {
    const response = await fetch(path, { method, headers, body: JSON.stringify(body) });
    const text = await response.text();
    if (response.ok) return { kind: 'done', text };
    // A member with another password also answers a forwarded request with 401.
    if (response.status === 401 && !(await isStillLoggedIn(login)))
      return { kind: 'login-ended', text: 'Your login has ended, so nothing was done.' };
    const isOpen =
      response.status === 502 || response.status === 504 || text.includes('status unknown');
    return { kind: isOpen ? 'unknown' : 'failed', text: refusal(response, text) };
  } catch {
    return {
      kind: 'unknown',
      text: 'The connection to the daemon failed, so the outcome is unknown. Check the cluster before you try again.',
    };
  }
}

function headersFor(login: Login | null): Record<string, string> {
  return {
    // The daemon then sends no challenge, so the browser neither asks for the password nor caches it.
    'tenure-dashboard': '1',
    ...(login?.credentials && { authorization: basic(login.credentials) }),
    ...(login?.session && { 'tenure-session': login.session }),
  };
}

/** The daemon accepts a token as the password of any user. */
function basic({ username, password }: Credentials): string {
  const utf8 = new TextEncoder().encode(`${username}:${password}`);
  return `Basic ${btoa(String.fromCharCode(...utf8))}`;
}

function refusal({ status, statusText, headers }: Response, text: string): string {
  const { message } = jsonObject(text);
  const plain = headers.get('content-type')?.startsWith('text/plain') ? text : statusText;
  const said = typeof message === 'string' ? message : plain;
  const reason = headers.get('tenure-why') ?? '';
  return `${said.includes(reason) ? said : `${said}: ${reason}`} (HTTP ${status})`;
}

function jsonObject(text: string): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(text));
  } catch {
    return {};
  }
}
