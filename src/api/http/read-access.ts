/** Access control for reads other than health checks. */
import type { IncomingMessage } from 'node:http';
import type { Operator, Reply } from '../operator.ts';
import { mayShowNames, roleOf, routeName } from '../roles.ts';
import type { Route } from '../route.ts';
import { type Gate, TOO_MANY_REQUESTS } from '../write/dispatch.ts';
import { callerOf } from './access.ts';
import { accessFor } from './default-login.ts';
import { networkOf, WRONG_PASSWORD_COST } from './limits.ts';
import { credentialsOf, lacksRole, loginOf } from './login.ts';

type Rules = Pick<Operator, 'access' | 'snapshot'>;

/** For `/metrics`, which leaves out the subjects of findings instead of refusing the caller. */
export function maySeeNames({ access: rules, snapshot }: Rules, request: IncomingMessage): boolean {
  const caller = callerOf(request);
  const access = accessFor(rules(), caller, snapshot().cluster, 'viewer');
  return !access.protectNames || lacksRole(access, 'viewer', caller.authorization) === null;
}

/** Null if the caller may read. */
export function readRefusal(
  operator: Rules,
  route: Route,
  request: IncomingMessage,
  { rate, refusals }: Gate,
): Reply | null {
  const role = roleOf(route);
  if (role === 'anyone') return null;
  const caller = callerOf(request);
  const { address, authorization } = caller;
  const access = accessFor(operator.access(), caller, operator.snapshot().cluster, role);
  const isProtected = access.protectReads || (access.protectNames && mayShowNames(route));
  const showsLogin = 'checksLogin' in route && authorization !== undefined;
  if (role === 'viewer' && !isProtected && !showsLogin) return null;
  // OPTIONS returns no body, and a browser sends its CORS preflight without credentials.
  if (request.method === 'OPTIONS') return null;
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
