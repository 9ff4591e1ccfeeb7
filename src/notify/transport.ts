/** Makes one attempt to reach a receiver. No outcome holds a URL, a host name or the command's arguments. */
import { Agent as HttpAgent } from 'node:http';
import { Agent as HttpsAgent } from 'node:https';
import { createSecureContext, getCACertificates, type SecureContext } from 'node:tls';
import type { Clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import { Redactor } from '../base/log/redact.ts';
import { Names } from '../base/net/dns.ts';
import { bodyOf, exchange } from '../base/net/http.ts';
import { isTlsFailure } from '../base/net/tls.ts';
import type { NotifySettings } from '../config/notifications.ts';
import type { Known } from '../core/model/known.ts';
import { howItEnded, lastLines, run } from '../postgres/exec/run.ts';
import { shellWords } from '../postgres/exec/tool-options.ts';
import type { Receiver } from '../protocol/notifications.ts';
import { mailText, subjectOf, webhookBody } from './format.ts';
import { clipped, type Outgoing } from './message.ts';

const HTTP_MS = 10_000;
const COMMAND_MS = 30_000;
const BAD_MESSAGE_STATUSES: readonly number[] = [400, 403, 409, 413, 422];
/** healthchecks.io ignores these calls, but answers with status 200. */
const IGNORED_CALLS: ReadonlyMap<string, string> = new Map([
  ['OK (not found)', 'answered that it does not know the check in the URL'],
  ['OK (rate limited)', 'answered that it dropped the call, because it gets too many'],
]);
const TLS = { insecure: false, names: { authority: 'notify-ca', own: 'none' } };

export interface Outcome {
  readonly ok: boolean;
  readonly text: string;
  /** The receiver may accept another message. */
  readonly refused?: boolean;
  /** The end of a failed command's output. Only an administrator's test shows it. */
  readonly output?: string;
}

/** Why the receiver's settings cannot be used, or null. */
export function settingsFault(settings: NotifySettings, receiver: Receiver): string | null {
  const { ca, proxy }: NotifySettings = receiver === 'command' ? {} : settings;
  return [settings[receiver], ca, proxy].find((one) => one?.known === false)?.why ?? null;
}

const textOf = (setting: Known<string> | undefined): string =>
  setting?.known ? setting.value : '';

export class Transport {
  readonly #clock: Clock;
  readonly #settings: () => NotifySettings;
  /** Not the shared ones, whose failures the daemon logs with the host's name. */
  readonly #names = new Names();
  #trust: { readonly ca: string; readonly context: SecureContext } | undefined;

  constructor(clock: Clock, settings: () => NotifySettings) {
    this.#clock = clock;
    this.#settings = settings;
  }

  /** The heartbeat has no message. Never rejects. */
  async send(receiver: Receiver, message: Outgoing | null, signal: AbortSignal): Promise<Outcome> {
    const fault = settingsFault(this.#settings(), receiver);
    if (fault !== null) return { ok: false, text: fault };
    const target = textOf(this.#settings()[receiver]);
    try {
      return receiver === 'command' && message
        ? await this.#run(target, message, signal)
        : await this.#request(new URL(target), message, signal);
    } catch (error) {
      return { ok: false, text: causeOf(error) };
    }
  }

  async #request(url: URL, message: Outgoing | null, signal: AbortSignal): Promise<Outcome> {
    const sent = {
      method: message ? 'POST' : 'GET',
      body: message ? webhookBody(message, url.hostname) : '',
      credentials: null,
      headers: { 'user-agent': 'tenure', ...(message && { 'content-type': 'application/json' }) },
    };
    const request = { url, tls: TLS, sent, signal, agent: this.#agent(url) };
    const { status, body } = await exchange(request, HTTP_MS, async (response) => ({
      status: response.statusCode ?? 0,
      body: message ? '' : await bodyOf(response).catch(() => ''),
    }));
    const ignored = IGNORED_CALLS.get(body.trim());
    if (ignored !== undefined) return { ok: false, text: ignored };
    return {
      ok: status >= 200 && status < 300,
      text: `answered with HTTP status ${status}`,
      refused: BAD_MESSAGE_STATUSES.includes(status),
    };
  }

  #agent({ protocol, hostname }: URL): HttpAgent {
    const proxy = textOf(this.#settings().proxy);
    const inherited = /^(localhost|127\.[\d.]+|\[::1\])$/.test(hostname) ? {} : process.env;
    const proxyEnv = proxy ? { HTTP_PROXY: proxy, HTTPS_PROXY: proxy } : inherited;
    // The timeout closes a tunnel that the proxy never completes.
    const options = { proxyEnv, timeout: HTTP_MS, lookup: this.#names.lookup };
    if (protocol === 'http:') return new HttpAgent(options);
    const ca = textOf(this.#settings().ca);
    // Parsing the public CAs blocks the event loop, so it is done once.
    if (this.#trust?.ca !== ca) {
      const all = [...getCACertificates('default'), ...getCACertificates('system'), ca];
      this.#trust = { ca, context: createSecureContext({ ca: [...new Set(all)] }) };
    }
    return new HttpsAgent({ ...options, secureContext: this.#trust.context });
  }

  async #run(command: string, message: Outgoing, signal: AbortSignal): Promise<Outcome> {
    const [file = '', ...args] = shellWords(command);
    const result = await run({
      file,
      args,
      signal,
      clock: this.#clock,
      timeoutMs: COMMAND_MS,
      own: true,
      locale: 'inherited',
      input: mailText(message),
      env: { NOTIFY_SUBJECT: subjectOf(message), NOTIFY_JSON: webhookBody(message) },
    });
    const { notStarted, exitCode, timedOut, cancelled, stderr } = result;
    if (notStarted !== null)
      return { ok: false, text: `could not be started (${/E[A-Z\d]+$/.exec(notStarted)})` };
    if (exitCode === 0 && !timedOut && !cancelled) return { ok: true, text: 'exited with code 0' };
    const redactor = new Redactor();
    redactor.add(args);
    const output = clipped(lastLines(redactor.text(stderr.replace(/:\/\/\S+/g, '://***'))), 500);
    return { ok: false, text: howItEnded(result, COMMAND_MS), refused: !timedOut, output };
  }
}

/** Node.js's messages name hosts and proxies, so only the code is used. */
function causeOf(error: unknown): string {
  if (messageOf(error).startsWith('no answer')) return `did not answer in ${HTTP_MS / 1000} s`;
  const cause = (error as Error).cause ?? error;
  const { code = 'connection closed' } = cause as NodeJS.ErrnoException;
  return isTlsFailure(cause)
    ? `failed the TLS handshake (${code}); a private CA belongs in the secret notify-ca`
    : `could not be reached (${code})`;
}
