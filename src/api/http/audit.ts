/** Logs each write request with its user, address and outcome. Bodies and query strings may hold secrets and are not logged. */
import type { IncomingMessage } from 'node:http';
import type { Clock } from '../../base/clock.ts';
import type { Log } from '../../base/log/log.ts';
import type { Credentials } from '../../base/net/http.ts';
import type { Reply } from '../operator.ts';
import { callerOf, credentialsOf } from './access.ts';
import { networkOf, RateLimit } from './limits.ts';

const MAX_TEXT = 300;

export class AuditLog {
  readonly #log: Log;
  readonly #credentials: () => Credentials;
  readonly #refusalsOfClient: RateLimit;
  readonly #refusalsOfAll: RateLimit;
  readonly #repeats: RateLimit;
  /** Refusals that were not logged since the last line. */
  #omitted = 0;

  /** @param credentials those of `restapi.authentication` */
  constructor(clock: Pick<Clock, 'now'>, log: Log, credentials: () => Credentials) {
    this.#log = log;
    this.#credentials = credentials;
    this.#refusalsOfClient = new RateLimit(clock, { burst: 20, perSecond: 0.1 });
    this.#refusalsOfAll = new RateLimit(clock, { burst: 100, perSecond: 1 });
    this.#repeats = new RateLimit(clock, { burst: 1, perSecond: 1 / 60 });
  }

  /**
   * A request that reached its handler.
   * @param periodic daemons repeat it, so it is logged once a minute per address and status
   */
  handled(request: IncomingMessage, answer: Reply, periodic = false): void {
    if (periodic && !this.#repeats.admits(`${callerOf(request).address} ${answer.status}`)) return;
    this.#write(request, answer, answer.status < 300 ? 'succeeded' : 'failed');
  }

  /** A request that was turned away earlier. Anyone can cause these, so their rate is bounded. */
  refused(request: IncomingMessage, answer: Reply): void {
    if (['GET', 'HEAD', 'OPTIONS'].includes(request.method ?? '')) return;
    const client = networkOf(callerOf(request).address);
    if (this.#refusalsOfClient.admits(client) && this.#refusalsOfAll.admits(''))
      this.#write(request, answer, 'refused');
    else this.#omitted += 1;
  }

  #write(request: IncomingMessage, answer: Reply, outcome: string): void {
    const { method, url = '' } = request;
    const { status } = answer;
    const { address, authorization, forwardedFor } = callerOf(request);
    const path = printable(url.split('?')[0] ?? '', '/');
    const user = this.#userOf(authorization);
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
    const given = credentialsOf(authorization)?.username;
    if (given === undefined) return null;
    const expected = this.#credentials()?.username ?? given;
    return given === expected ? printable(given).replaceAll('"', "'") : '(unknown)';
  }
}

/** Of a JSON body only the error code is used, because `/config` returns the whole configuration. */
function resultOf({ status, body }: Reply): string {
  if (typeof body === 'string') return body;
  return status >= 400 && typeof body.error === 'string' ? body.error : '';
}

/** One line without control characters. A long text is cut between words: the logger could not mask half a password. */
function printable(text: string, separator = ' '): string {
  const line = text.slice(0, MAX_TEXT).replace(/[\p{C}\u2028\u2029]/gu, ' ');
  return text.length > MAX_TEXT ? `${line.slice(0, line.lastIndexOf(separator) + 1)}...` : line;
}
