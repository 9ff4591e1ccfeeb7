/** `/api/db/session`: who the caller is, and the dashboard's login and logout. */
import { z } from 'zod';
import type { ClusterView } from '../../core/model/model.ts';
import { type Identity, identitySchema } from '../../protocol/identity.ts';
import { TOKEN_ROLES } from '../../protocol/tokens.ts';
import { type Caller, denied } from '../http/access.ts';
import { accessFor } from '../http/default-login.ts';
import { lacksRole, loginOf } from '../http/login.ts';
import { type Access, type Reply, reply } from '../operator.ts';
import { ROUTE_ROLES } from '../roles.ts';
import type { Route, WriteContext } from '../route.ts';

const ACTION_ROUTES = {
  switchover: 'POST /switchover',
  pause: 'PATCH /config',
  restart: 'POST /api/db/members/:name/restart',
  reinitialize: 'POST /api/db/members/:name/reinitialize',
} as const;

const headers = { 'cache-control': 'no-store' };

export const SESSION_ROUTES: readonly Route[] = [
  {
    kind: 'read',
    path: '/api/db/session',
    summary: "Show the caller's name, role and permitted actions",
    checksLogin: true,
    handle: ({ operator, status, caller }) => {
      if (operator === undefined) return reply(501, 'this API is read-only');
      const body = identityOf(operator.access(), caller, status.snapshot().cluster);
      return { status: 200, body, headers };
    },
    responses: { 200: ['The caller.', identitySchema], 501: 'The API is read-only.' },
  },
  {
    kind: 'write',
    method: 'POST',
    path: '/api/db/session',
    summary: 'Open a session on this member',
    forReaders: true,
    handle: open,
    responses: {
      201: [
        'The header Tenure-Session with this value replaces the login.',
        () => z.object({ session: z.string() }),
      ],
      409: 'The API has no password or tokens.',
    },
  },
  {
    kind: 'write',
    method: 'DELETE',
    path: '/api/db/session',
    summary: 'End the session that the header Tenure-Session names',
    forReaders: true,
    handle: ({ sessions, caller }) => {
      sessions.close(caller.session ?? '');
      return reply(200, 'logged out');
    },
    responses: { 200: 'The session has ended.' },
  },
];

function open({ sessions, login, caller: { authorization, session } }: WriteContext): Reply {
  if (login === null || authorization === undefined)
    return reply(409, 'this API has no password or tokens, so there is no login');
  // A session must not open another one, which would outlast its logout.
  const isOpen = session !== undefined && sessions.authorizationOf(session) === authorization;
  const id = isOpen ? session : sessions.open(login.user, authorization);
  return { status: 201, body: { session: id }, headers, auditResult: 'logged in' };
}

export function identityOf(rules: Access, caller: Caller, view: ClusterView | null): Identity {
  const access = accessFor(rules, caller, view, 'admin');
  const hasRole = (role: Identity['role']): boolean =>
    lacksRole(access, role, caller.authorization) === null;
  return {
    ...nameOf(access, caller),
    role: TOKEN_ROLES.findLast(hasRole) ?? 'viewer',
    acceptsLogin: lacksRole(access, 'viewer') !== null,
    readOnly: whyReadOnly(access, caller, view),
    actions: Object.entries(ACTION_ROUTES)
      .filter(([, route]) => denied(access, caller, view, ROUTE_ROLES[route]) === null)
      .map(([action]) => action),
  };
}

function nameOf(access: Access, caller: Caller): Pick<Identity, 'via' | 'name'> {
  const login = loginOf(access, caller.authorization);
  if (login?.token !== undefined) return { via: 'token', name: login.token };
  if (login !== null) return { via: 'password', name: login.user };
  return { via: caller.certified ? 'certificate' : 'none', name: caller.commonName ?? null };
}

function whyReadOnly(access: Access, caller: Caller, view: ClusterView | null): string | null {
  if (denied(access, caller, view, 'anyone') === null) return null;
  return access.clientCertificates && !caller.certified
    ? 'changes need a client certificate'
    : 'restapi.allowlist does not list your address';
}
