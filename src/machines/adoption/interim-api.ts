/**
 * Repeats the former daemon's last answers at its address while the new daemon starts, so that no load balancer drops the
 * member. Both managers are paused, so the member's role cannot change meanwhile.
 */
import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { restOptions } from '../../config/component-options.ts';
import { restTls } from '../../config/tls.ts';
import type { Answer } from '../../peers/member-api.ts';
import { meetsConditions, type Standing } from './check-conditions.ts';
import { askDaemon, type FormerDaemon } from './former.ts';

/** The paths of a group have the same answer. */
const CHECKS = [
  ['primary', '', 'master', 'leader', 'read-write'],
  ['replica'],
  ['read-only'],
  ['health', 'patroni', 'liveness', 'readiness'],
  ['sync', 'synchronous'],
  ['async', 'asynchronous'],
  ['quorum'],
  ['read-only-sync', 'read-only-synchronous'],
  ['read-only-quorum'],
] as const;

const RECEIVER = `SELECT status, greatest(latest_end_lsn - pg_last_wal_replay_lsn(), 0)::float8
  FROM pg_stat_wal_receiver WHERE latest_end_lsn IS NOT NULL`;

export class InterimApi {
  readonly #former: FormerDaemon;
  readonly #answers = new Map<string, Answer>();
  #standing: Standing;
  #server: Server | null = null;

  constructor(former: FormerDaemon) {
    this.#former = former;
    this.#standing = { leads: false, tags: former.config.tags, receiver: null };
  }

  async recordAnswers(): Promise<void> {
    const asked = CHECKS.map(async (paths) => {
      const answer = await askDaemon(this.#former.config, paths[0]);
      for (const path of paths) this.#answers.set(`/${path}`, answer);
    });
    const [row] = await this.#former
      .sql()
      .then((sql) => sql(RECEIVER))
      .catch(() => []);
    await Promise.allSettled(asked);
    this.#standing = {
      ...this.#standing,
      leads: this.#answers.get('/primary')?.status === 200,
      receiver: row === undefined ? null : { state: String(row[0]), lagBytes: Number(row[1]) },
    };
  }

  /** Can be repeated. The adoption goes on if the address cannot be opened. */
  async open(): Promise<void> {
    if (this.#answers.size === 0 || this.#server?.listening) return;
    const { host, port } = restOptions(this.#former.config).listen;
    this.#server ??= this.#newServer();
    this.#server.listen({ port, ...(host !== '' && { host }) });
    await once(this.#server, 'listening').catch(() => undefined);
  }

  #newServer(): Server {
    const tls = restTls(this.#former.config);
    const server =
      tls === null
        ? createServer({ requireHostHeader: false })
        : createSecureServer({
            ...tls,
            requireHostHeader: false,
            requestCert: tls.verifyClient === 'required',
          });
    return server.on('request', this.#answer).on('error', () => undefined);
  }

  close(): void {
    this.#server?.close().closeAllConnections();
    this.#server = null;
  }

  readonly #answer: RequestListener = ({ method = '', url = '' }, response) => {
    const [path = '', query] = url.split('?');
    const known = ['GET', 'HEAD', 'OPTIONS'].includes(method) ? this.#answers.get(path) : undefined;
    const passes = meetsConditions(path, new URLSearchParams(query), this.#standing);
    const { status, text } = (passes ? known : undefined) ?? { status: 503, text: '' };
    response
      .writeHead(status, { 'content-type': 'application/json', connection: 'close' })
      .end(text);
  };
}
