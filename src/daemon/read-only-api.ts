/** `tenure.read_only_api`: a second address for health checks and monitoring, which refuses every change. */
import { isDeepStrictEqual } from 'node:util';
import pLimit from 'p-limit';
import type { ApiOptions } from '../api/http/server.ts';
import type { Access } from '../api/operator.ts';
import { clock } from '../base/clock.ts';
import { messageOf } from '../base/errors.ts';
import type { Log } from '../base/log/log.ts';
import { isReachable } from '../base/net/accepts.ts';
import { pollUntil } from '../base/wait.ts';
import { readProtection, restHeaders, restOptions } from '../config/component-options.ts';
import type { Config } from '../config/config.ts';
import { restTls } from '../config/tls.ts';
import { RestListener } from './rest-listener.ts';

const UNTIL_FREE = { limitMs: 45_000, everyMs: 100 };
const LATER_TRIES = { limitMs: Number.POSITIVE_INFINITY, everyMs: 2000 };

export class ReadOnlyApi {
  readonly #options: ApiOptions;
  readonly #log: Log;
  readonly #inTurn = pLimit(1);
  #superseded = new AbortController();
  #open: { readonly section: object; readonly listener: RestListener } | null = null;

  /** @param options those of the REST API */
  constructor(options: ApiOptions, log: Log) {
    this.#options = options;
    this.#log = log;
  }

  /** Keeps trying in the background, because in an adoption the address is still in use when the daemon starts. */
  configure(config: Config): void {
    this.#superseded.abort();
    this.#superseded = new AbortController();
    const { signal } = this.#superseded;
    // It rejects only when it is superseded.
    this.#inTurn(() => this.#keepTrying(config, signal)).catch(() => undefined);
  }

  async #keepTrying(config: Config, signal: AbortSignal): Promise<void> {
    const attempt = (): Promise<string | null> =>
      this.#apply(config, signal).then(() => null, messageOf);
    const problem = await attempt();
    if (problem === null || signal.aborted) return;
    this.#log('error', `tenure.read_only_api: ${problem}`);
    await pollUntil(clock, { ...LATER_TRIES, signal }, attempt, (why) => why === null);
  }

  async close(): Promise<void> {
    this.#superseded.abort();
    await this.#inTurn(() => this.#closeListener());
  }

  async #closeListener(): Promise<void> {
    const open = this.#open;
    this.#open = null;
    await open?.listener.close();
  }

  async #apply(config: Config, signal: AbortSignal): Promise<void> {
    const { read_only_api: section } = config.tenure;
    if (section === undefined) return await this.#closeListener();
    const { server_tokens, connect_address, protect_writes } = config.restapi;
    const own = {
      ...config,
      restapi: {
        server_tokens,
        connect_address,
        protect_writes,
        allowlist_include_members: false,
        ...section,
      },
    };
    const tls = restTls(own);
    if (isDeepStrictEqual(section, this.#open?.section)) {
      if (tls !== null) this.#open?.listener.renew(tls);
      return;
    }
    await this.#closeListener();
    const { host, port } = restOptions(own).listen;
    const isFree = async (): Promise<boolean> => !(await isReachable(host || 'localhost', port));
    const { operator } = this.#options;
    const restricted = (access: Access): Access => ({
      ...access,
      credentials: section.authentication ?? access.credentials,
      ...readProtection(section),
      // No client has this address. An empty list would admit /failsafe.
      allowlist: ['0.0.0.0'],
      includeMembers: false,
    });
    const headers = restHeaders(own, tls !== null);
    const listener = new RestListener({
      ...this.#options,
      host,
      port,
      ...(operator && { operator: { ...operator, access: () => restricted(operator.access()) } }),
      tls,
      headers: () => headers,
      untilFree: () => pollUntil(clock, { ...UNTIL_FREE, signal }, isFree),
    });
    await listener.open();
    this.#open = { section, listener };
  }
}
