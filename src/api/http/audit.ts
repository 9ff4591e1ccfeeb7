/** Logs each write request with its user, address and outcome. Bodies and query strings may hold secrets and are not logged. */
import type { IncomingMessage } from 'node:http';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import type { Access, Reply } from '../operator.ts';
import { callerOf } from './access.ts';
import { networkOf, RateLimit } from './limits.ts';
import { bearerOf, credentialsOf, type Login, loginOf } from './login.ts';

const MAX_TEXT = 300;

export class AuditLog {
  readonly #log: Log;
  readonly #access: () => Access | undefined;
  readonly #refusalsOfClient: RateLimit;
  readonly #refusalsOfAll: RateLimit;
  readonly #repeats: RateLimit;
  /** Refusals that were not logged since the last line. */
  #omitted = 0;

  constructor(clock: Pick<Clock, 'now'>, log: Log, access: () => Access | undefined) {
    this.#log = log;
    this.#access = access;
    this.#refusalsOfClient = new RateLimit(clock, { burst: 20, perSecond: 0.1 });
    this.#refusalsOfAll = new RateLimit(clock, { burst: 100, perSecond: 1 });
    this.#repeats = new RateLimit(clock, { burst: 1, perSecond: 1 / 60 });
  }

  /**
   * A request that reached its handler.
   * @param periodic daemons repeat it, so it is logged once a minute per address and status
   * @param login as it was when the request arrived; its token may have been revoked since
   */
  handled(
    request: IncomingMessage,
    answer: Reply,
    periodic = false,
    login: Login | null = null,
  ): void {
    if (periodic && !this.#repeats.admits(`${callerOf(request).address} ${answer.status}`)) return;
    const outcome = answer.status < 300 ? 'succeeded' : 'failed';
    this.#write(request, answer, answer.refused ? 'refused' : outcome, login);
  }

  /** A request that was refused before its handler. Any client can cause these, so their rate is bounded. */
  refused(request: IncomingMessage, answer: Reply): void {
    if (['GET', 'HEAD', 'OPTIONS'].includes(request.method ?? '')) return;
    const client = networkOf(callerOf(request).address);
    if (this.#refusalsOfClient.admits(client) && this.#refusalsOfAll.admits(''))
      this.#write(request, answer, 'refused');
    else this.#omitted += 1;
  }

  #write(
    request: IncomingMessage,
    answer: Reply,
    outcome: string,
    login: Login | null = null,
  ): void {
    const { method, url = '' } = request;
    const { status } = answer;
    const { address, authorization, forwardedFor } = callerOf(request);
    const path = printable(url.split('?')[0] ?? '', '/');
    const user = login?.token === undefined ? this.#userOf(authorization) : login.user;
    const result = printable(resultOf(answer));
    const reason = answer.auditReason && printable(answer.auditReason);
    const omitted = this.#omitted;
    this.#omitted = 0;
    const parts = [
      `REST: ${method} ${path} from ${address}`,
      forwardedFor && ` for ${forwardedFor}`,
      ` user ${user === null ? '-' : `"${user}"`} ${outcome}: ${status}`,
      result && ` ${result}`,
      reason && ` (reason: ${reason})`,
      omitted > 0 && ` (${omitted} earlier refusals were not logged)`,
    ];
    this.#log('info', parts.filter(Boolean).join(''), {
      event: 'api.request',
      method,
      path,
      address,
      user,
      outcome,
      status,
      ...(forwardedFor && { forwarded_for: forwardedFor }),
      ...(reason && { reason }),
      ...(omitted > 0 && { omitted }),
    });
  }

  /** A name other than the configured one is withheld: it may be a password typed in the wrong field. */
  #userOf(authorization: string | undefined): string | null {
    const access = this.#access();
    const login = access && loginOf(access, authorization);
    if (login?.token !== undefined) return login.user;
    const given = credentialsOf(authorization)?.username;
    if (given === undefined) return bearerOf(authorization) === undefined ? null : '(unknown)';
    // An open API logs any name. Where tokens exist, the name may be one.
    const expected = access?.credentials?.username ?? (access?.tokens ? null : given);
    return given === expected ? printable(given).replaceAll('"', "'") : '(unknown)';
  }
}

/** Of a JSON body only the error code is used, because `/config` returns the whole configuration. */
function resultOf({ status, body, auditResult }: Reply): string {
  if (auditResult !== undefined) return auditResult;
  if (typeof body === 'string') return body;
  return status >= 400 && typeof body.error === 'string' ? body.error : '';
}

/** One line without control characters. A long text is cut between words: the logger could not mask half a password. */
function printable(text: string, separator = ' '): string {
  const line = text.slice(0, MAX_TEXT).replace(/[\p{C}\u2028\u2029]/gu, ' ');
  return text.length > MAX_TEXT ? `${line.slice(0, line.lastIndexOf(separator) + 1)}...` : line;
}
