/** Identifies a caller by password or token, and checks the caller's role. */
import { createHash, timingSafeEqual } from 'node:crypto';
import type { Credentials } from '../../base/net/http.ts';
import { STORED_USER } from '../../protocol/identity.ts';
import { TOKEN_ROLES, type TokenRole } from '../../protocol/tokens.ts';
import type { Access, Reply } from '../operator.ts';
import { findToken } from './tokens.ts';

/**
 * - `anyone` never needs a login.
 * - A read for `viewer` needs one according to `restapi.protect_reads`.
 * - `member` accepts only the password, so that no token can affect a failover.
 */
export type Role = 'anyone' | TokenRole | 'member';

export interface Login {
  /** For the audit log: the user name, or `token:NAME`. A Basic user name cannot contain a colon. */
  readonly user: string;
  readonly role: Role;
  /** The name of the token, if one was used. */
  readonly token?: string;
}

/** In ascending order. */
const RANKS: readonly Role[] = ['anyone', ...TOKEN_ROLES, 'member'];

const CHALLENGE = { 'WWW-Authenticate': 'Basic realm="Patroni"' };

/** Null unless the header holds HTTP Basic credentials. */
export function credentialsOf(authorization = ''): Credentials {
  const encoded = /^Basic\s+(\S+)\s*$/i.exec(authorization)?.[1] ?? '';
  const pair = Buffer.from(encoded, 'base64').toString('utf8');
  const colon = pair.indexOf(':');
  return colon < 0 ? null : { username: pair.slice(0, colon), password: pair.slice(colon + 1) };
}

export function bearerOf(authorization = ''): string | undefined {
  return /^Bearer\s+(\S+)\s*$/i.exec(authorization)?.[1];
}

/** A token is also accepted as the password of any user, for clients that know only Basic authentication. */
export function loginOf(access: Access, authorization?: string): Login | null {
  const { credentials, secondPassword, tokens } = access;
  const sent = credentialsOf(authorization);
  if (sent !== null && credentials !== null) {
    const passwords = [credentials.password, ...(secondPassword ? [secondPassword] : [])];
    if (passwords.some((password) => sameCredentials(sent, { ...credentials, password })))
      return { user: credentials.username, role: 'member' };
  }
  const secret = sent?.password ?? bearerOf(authorization);
  const token = secret === undefined ? undefined : findToken(tokens ?? [], secret);
  return token ? { user: `token:${token.name}`, role: token.role, token: token.name } : null;
}

/** Null if the caller has `role`, or this API asks for no login. */
export function lacksRole(access: Access, role: Role, authorization?: string): Reply | null {
  const asksForPassword =
    (access.credentials !== null || access.hasDefaultLogin) && !access.waivesPassword;
  // Once tokens exist, a login is required even without a password. Otherwise omitting a token would grant more rights.
  const closed = asksForPassword || (access.tokens !== undefined && role !== 'member');
  if (!closed || role === 'anyone') return null;
  const login = loginOf(access, authorization);
  if (login === null)
    return { status: 401, body: whyUnauthenticated(access, authorization), headers: CHALLENGE };
  if (RANKS.indexOf(login.role) >= RANKS.indexOf(role)) return null;
  const needed = role === 'member' ? 'the login of restapi.authentication' : `the role ${role}`;
  return {
    status: 403,
    body: `token "${login.token}" has the role ${login.role}, but this request needs ${needed}`,
  };
}

function whyUnauthenticated(access: Access, authorization?: string): string {
  const { credentials, hasDefaultLogin, tokens } = access;
  if (tokens !== undefined && bearerOf(authorization) !== undefined)
    return 'the token is unknown or has been revoked';
  if (hasDefaultLogin && (credentials?.username ?? STORED_USER) !== STORED_USER)
    return "restapi.authentication is not set, so log in with the PostgreSQL superuser's password from this member's file, or with a token";
  if (hasDefaultLogin)
    return "this member's file has no password, so log in with a token of tenurectl token create, or set restapi.authentication";
  if (credentials === null)
    return 'this cluster uses API tokens; send one, or set restapi.authentication on this member';
  return authorization === undefined ? 'no auth header received' : 'not authenticated';
}

/** Compares in constant time. */
function sameCredentials(one: NonNullable<Credentials>, other: NonNullable<Credentials>): boolean {
  const digest = ({ username, password }: NonNullable<Credentials>): Buffer =>
    createHash('sha256').update(`${username}:${password}`).digest();
  return timingSafeEqual(digest(one), digest(other));
}
