/**
 * Serves the frequent health checks of load balancers without Fastify (rule F6). While this member may become the
 * primary at any moment, the response is held, so that the load balancer learns of the promotion without another check.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import type { Clock } from '../../base/clock.ts';
import type { LeaderReport } from '../../core/model/takeover.ts';
import { TRIAL_BYTES } from '../../core/takeover/links.ts';
import { PADDING_PATH, reportHeaders } from '../../protocol/probes.ts';
import type { StatusSource } from '../../status/status.ts';
import type { View } from '../answer.ts';
import { comesBack, maySoonLead, servingPostgres, withLastHeard } from '../facts.ts';
import { asksForPrimary } from '../health.ts';
import { healthCheck, ROUTES } from '../routes.ts';
import type { LoginHold } from './login-hold.ts';
import { Answers, type SerializedAnswer } from './serialize.ts';

/**
 * The default hold, which is below the common check timeout of one second. A shorter timeout does no harm, because that
 * load balancer already regards this member as down.
 */
const HOLD_MS = 900;
/** Further checks are answered at once. */
const MOST_HELD = 100;
/** The limit on remembered load balancer addresses. */
const MOST_BALANCERS = 1000;

/** A URL that is short and needs no decoding. */
const PLAIN = /^\/([a-z_-]{0,40})(?:\?[\w=&.-]{0,80})?$/;

/** With this parameter, a failing primary check is always held, and a passing one reports the timeline. */
const WATCH = /[?&]watch(?:[=&]|$)/;

/** With this parameter, an answer that HAProxy already has is held for up to that many ms. */
const HOLD = /[?&]hold=(\d{1,9})(?:&|$)/;
const LONGEST_HOLD_MS = 2000;
/** Some answers change without an event, as at the end of the lease. */
const RECHECK_MS = 1000;
/** The state that HAProxy reaches after enough checks with a status. */
const STATES: Readonly<Record<number, string>> = { 200: 'UP', 404: 'NOLB', 503: 'DOWN' };
const REFUSAL: SerializedAnswer = { status: 503, type: null, text: undefined };

/** A standby's probe of its leader (peers/leader-probe.ts). It asks only whether the daemon answers. */
const STANDBY_PROBE = '/health?standby=';
/** For another member's trial of its link to this one (peers/link-trial.ts). */
const PADDING: SerializedAnswer = {
  status: 200,
  type: 'text/plain',
  text: ' '.repeat(TRIAL_BYTES),
};

/**
 * The timeline lets a load balancer tell the new primary from a replaced one whose lease has not ended. The settings
 * for reads and for the log reach every HAProxy in the same way, also one that no tenure-machine maintains.
 */
const checkWithTimeline: View = (snapshot, question) => {
  const answer = healthCheck(snapshot, question);
  if (answer.status !== 200 || !question.query.has('watch')) return answer;
  const timeline = servingPostgres(withLastHeard(snapshot))?.timeline;
  const { spreadReads, readsOnPrimary, logConnections } = snapshot.settings;
  const reads = [
    spreadReads && 'spread_reads',
    readsOnPrimary && 'reads_on_primary',
    logConnections && 'log_connections',
  ].filter(Boolean);
  const headers = {
    ...(timeline && { 'tenure-timeline': String(timeline) }),
    ...(reads.length > 0 && { 'tenure-reads': reads.join(' ') }),
  };
  return { ...answer, headers };
};

/** Paths that have their own GET handler, without the leading slash. */
const ROUTED: ReadonlySet<string> = new Set(
  ROUTES.filter(({ kind }) => kind === 'view' || kind === 'read').map(({ path }) => path.slice(1)),
);

export interface ChecksOptions {
  readonly status: StatusSource;
  readonly clock: Clock;
  /** Subscribes to changes of the status, and returns a function that unsubscribes. Undefined: no check is held. */
  readonly onChange: ((listener: () => void) => () => void) | undefined;
  readonly onProbe?: ((standby: string) => LeaderReport) | undefined;
  readonly loginHold?: LoginHold | undefined;
  /** Added to every answer. */
  readonly headers: () => Readonly<Record<string, string>>;
}

export class HealthChecks {
  readonly #options: ChecksOptions;
  readonly #answers: Answers;
  /** Each function releases one held check. */
  readonly #held = new Set<() => void>();
  /** Each function releases one passing primary check. */
  readonly #passing = new Set<() => void>();
  /** The addresses whose last primary check failed. */
  readonly #refused = new Set<string>();

  constructor(options: ChecksOptions) {
    this.#options = options;
    this.#answers = new Answers(options.status, checkWithTimeline);
  }

  /** Returns false if the request is not a plain health check. @throws the view's error, before anything is sent */
  answer(request: IncomingMessage, response: ServerResponse): boolean {
    const { method = '', url = '', socket } = request;
    const path = pathOf(method, url);
    if (path === null) return false;
    const holdMs = HOLD.exec(url)?.[1];
    if (holdMs !== undefined) {
      this.#answerOnChange(request, response, path, Math.min(Number(holdMs), LONGEST_HOLD_MS));
      return true;
    }
    const answer = this.#unlessHeld(method, url, path, socket);
    if (answer === null && !isRoutedTo(request)) this.#hold(request, response, path);
    else this.#send(response, answer ?? this.#answers.to(method, url));
    return true;
  }

  #unlessHeld(method: string, url: string, path: string, socket: Socket): SerializedAnswer | null {
    if (method === 'OPTIONS' && url.startsWith(STANDBY_PROBE)) {
      const report = this.#options.onProbe?.(url.slice(STANDBY_PROBE.length));
      const headers = report && reportHeaders(report);
      return { status: 200, type: null, text: undefined, headers };
    }
    if (method === 'GET' && url === PADDING_PATH) return PADDING;
    const answer = this.#answers.to(method, url);
    const mayWait = answer.status !== 200 && this.#held.size < MOST_HELD;
    const held = mayWait && this.#isForLater(url, path, socket);
    const news = answer.status !== 200 || this.#refused.size > 0;
    if (news && asksForPrimary(path)) this.#remember(socket, answer.status);
    return held ? null : answer;
  }

  /** Answers all held checks with the current status. */
  close(): void {
    for (const end of [...this.#held]) end();
  }

  /**
   * A load balancer that still routes to a crashed leader gets its 503 at once, because each connection costs the
   * recovering server a process. Its next check is held until the server is back.
   */
  #isForLater(url: string, path: string, socket: Socket): boolean {
    const { status, onChange } = this.#options;
    if (onChange === undefined || !asksForPrimary(path)) return false;
    if (WATCH.test(url)) return this.#answers.to('OPTIONS', url).status !== 200;
    const snapshot = status.snapshot();
    return maySoonLead(snapshot) || (comesBack(snapshot) && this.#refused.has(addressOf(socket)));
  }

  #remember(socket: Socket, status: number): void {
    if (this.#refused.size > MOST_BALANCERS) this.#refused.clear();
    if (status === 200) this.#refused.delete(addressOf(socket));
    else this.#refused.add(addressOf(socket));
  }

  #hold(request: IncomingMessage, response: ServerResponse, path: string): void {
    const { method, url = '', socket } = request;
    const isOver = (): boolean => !this.#isForLater(url, path, socket);
    this.#wait(response, HOLD_MS, isOver, () => {
      const answer = this.#answers.to(method, url);
      this.#remember(socket, answer.status);
      this.#send(response, answer);
    });
  }

  #answerOnChange(
    request: IncomingMessage,
    response: ServerResponse,
    path: string,
    holdMs: number,
  ): void {
    const { method, url = '' } = request;
    const primary = asksForPrimary(path);
    const logins = primary ? this.#options.loginHold : undefined;
    const current = (): SerializedAnswer =>
      logins?.active ? REFUSAL : this.#answers.to(method, url);
    const state = stateOf(request);
    const send = (): void => {
      const answer = current();
      // "UP 1/3" is the last state before DOWN.
      if (answer.status === 200 || /^UP(?! 1\/)/.test(state))
        logins?.answered(holdMs > 0, addressOf(request.socket));
      this.#send(response, answer);
    };
    if (isRoutedTo(request)) logins?.arrived();
    const { status } = current();
    const ms = holdMs || (status === 503 && WATCH.test(url) ? HOLD_MS : 0);
    const isOver = (): boolean => current().status !== status;
    if (ms === 0 || state !== STATES[status] || this.#held.size >= MOST_HELD) send();
    else if (status === 503) this.#wait(response, ms, isOver, send);
    // Failed checks close a replica's sessions, so a brief failure or stall must not count more than without the hold.
    else if (!primary) this.#wait(response, Math.min(ms, RECHECK_MS), () => false, send);
    else {
      // All holds end together, so that the proxies' next checks overlap and a login hold reaches them at once.
      const end = this.#wait(response, ms, isOver, () => {
        send();
        for (const other of this.#passing) other();
      });
      this.#passing.add(end);
      response.once('close', () => this.#passing.delete(end));
    }
  }

  /** Calls `send` after `ms`, or earlier when `isOver` or when the returned function is called. */
  #wait(response: ServerResponse, ms: number, isOver: () => boolean, send: () => void): () => void {
    const { clock, onChange, loginHold } = this.#options;
    const end = (): void => {
      if (!this.#held.delete(end)) return;
      for (const cancel of subscriptions) cancel?.();
      if (response.destroyed) return;
      try {
        send();
      } catch {
        response.destroy();
      }
    };
    const recheck = (): void => {
      if (isOver()) end();
    };
    const subscriptions = [
      onChange?.(recheck),
      loginHold?.onChange(recheck),
      clock.after(ms, end),
      ms > RECHECK_MS ? clock.after(RECHECK_MS, recheck) : undefined,
    ];
    this.#held.add(end);
    response.once('close', end);
    return end;
  }

  #send(response: ServerResponse, { status, type, text, headers }: SerializedAnswer): void {
    const own = { ...this.#options.headers(), ...headers };
    for (const name in own) response.setHeader(name, own[name] as string);
    response.statusCode = status;
    if (type !== null) response.setHeader('content-type', type);
    response.end(text);
  }
}

/** Null: the request is not a plain health check. */
function pathOf(method: string, url: string): string | null {
  if (method !== 'GET' && method !== 'OPTIONS' && method !== 'HEAD') return null;
  const segment = PLAIN.exec(url)?.[1];
  return segment === undefined || ROUTED.has(segment) ? null : `/${segment}`;
}

/** HAProxy (`http-check send-state`) still sends clients here, and needs `fall` prompt refusals to stop. */
function isRoutedTo(request: IncomingMessage): boolean {
  return stateOf(request).startsWith('UP');
}

function stateOf({ headers }: IncomingMessage): string {
  return String(headers['x-haproxy-server-state']).split(';')[0] ?? '';
}

function addressOf(socket: Socket): string {
  return socket.remoteAddress ?? '';
}
