/** Access control for reads other than health checks. */
import type { IncomingMessage } from 'node:http';
import type { Access, Reply } from '../operator.ts';
import { roleOf, routeName } from '../roles.ts';
import type { Route } from '../route.ts';
import { type Gate, TOO_MANY_REQUESTS } from '../write/dispatch.ts';
import { callerOf } from './access.ts';
import { networkOf, WRONG_PASSWORD_COST } from './limits.ts';
import { credentialsOf, lacksRole, loginOf } from './login.ts';

/** Null if the caller may read. */
export function readRefusal(
  access: Access,
  route: Route,
  request: IncomingMessage,
  { rate, refusals }: Gate,
): Reply | null {
  const role = roleOf(route);
  const showsLogin = 'checksLogin' in route && request.headers.authorization !== undefined;
  if (role === 'anyone' || (role === 'viewer' && !access.protectReads && !showsLogin)) return null;
  // OPTIONS returns no body, and a browser sends its CORS preflight without credentials.
  if (request.method === 'OPTIONS') return null;
  const { address, authorization } = callerOf(request);
  // Passwords can be guessed and tokens cannot. The account is separate from that of writes, so that
  // a scraper with an old password does not lock out the operators on its machine.
  const account = `${networkOf(address)} reads`;
  const isPassword =
    credentialsOf(authorization) !== null && loginOf(access, authorization)?.token === undefined;
  const refusal =
    isPassword && rate.isExhausted(account)
      ? TOO_MANY_REQUESTS
      : lacksRole(access, role, authorization);
  if (isPassword && refusal?.status === 401) rate.charge(account, 1 + WRONG_PASSWORD_COST);
  // A request without credentials is how a browser learns that it must log in.
  if (refusal !== null && authorization !== undefined) {
    const why = refusal.status === 429 ? 'too many wrong passwords' : String(refusal.body);
    refusals.add(address, `${routeName(route)} was refused: ${why}`);
  }
  return refusal;
}
