/** An operator's side for tests: a store that holds one view, peers that answer, requests that are noted. */
import { expect } from 'vitest';
import { type ApiOptions, startApi } from '../../src/api/http/server.ts';
import type { Operator } from '../../src/api/operator.ts';
import { RealClock } from '../../src/base/clock.ts';
import type { PeerTls } from '../../src/base/net/http.ts';
import { tlsName } from '../../src/base/net/tls.ts';
import { plainly } from '../../src/config/index.ts';
import type { ClusterView, PeerFacts, RequestAnswer } from '../../src/core/model/model.ts';
import { synchronousModeOf } from '../../src/core/model/settings.ts';
import { Requests } from '../../src/ha/requests.ts';
import { ActionLog } from '../../src/status/actions.ts';
import type { Snapshot } from '../../src/status/status.ts';
import type { NewFailover } from '../../src/store/store.ts';
import * as given from '../core/observations.ts';
import { clusterStatus } from './monitoring/statuses.ts';
import { opened } from './serving.ts';
import { primary, view } from './snapshots.ts';

/** Of a view: its `/config`. */
export function configured(values: Record<string, unknown>): Pick<ClusterView, 'config'> {
  return { config: { kind: 'valid', values, modRevision: 4 } };
}

export class Scene {
  view: ClusterView = view({ failover: null, sync: null, ...configured({}) });
  snapshot: Snapshot = primary({ settings: { ...primary().settings, synchronousMode: 'off' } });
  answers: PeerFacts[] = ['n2', 'n3'].map((name) => given.peer(name, 67508992));
  status = clusterStatus();
  /** How many collections were forced. */
  freshChecks = 0;
  peerTls: PeerTls = {
    insecure: false,
    names: { authority: tlsName('ctl.cacert', undefined), own: tlsName('ctl.certfile', undefined) },
  };
  readonly written: NewFailover[] = [];
  readonly configs: Readonly<Record<string, unknown>>[] = [];
  /** What becomes of a request once it is written. */
  onFailover: (request: NewFailover) => void = () => undefined;
  answer: RequestAnswer = { status: 200, text: 'restarted successfully', why: null };
  faults: readonly string[] = [];
  lastConfig: ReturnType<Operator['lastConfig']> = null;
  free = true;
  /** The store answers no read. */
  away = false;
  /** Why the store takes no configuration; null: it does. */
  unwritable: string | null = null;
  reloads = 0;
  access: ReturnType<Operator['access']> = {
    credentials: null,
    allowlist: null,
    includeMembers: false,
    clientCertificates: false,
  };
  readonly requests = new Requests(() => {
    const { waiting } = this.requests;
    if (waiting !== null) this.requests.settle(waiting.id, this.answer);
  });
  readonly actions = new ActionLog('n1', new RealClock());
  readonly promises: unknown[] = [];
  /** What is said to a leader that asks to go on; null: it may. */
  refusal: { status: number; text: string } | null = null;
  readonly #listeners = new Set<() => void>();
  /** How often somebody has begun to listen for changes. */
  listened = 0;

  /** Who listens for changes now. */
  get listeners(): number {
    return this.#listeners.size;
  }

  change(view: Partial<ClusterView>): void {
    this.view = { ...this.view, ...view };
    for (const listener of [...this.#listeners]) listener();
  }

  get operator(): Operator {
    const absent = (): Promise<never> => Promise.reject(new Error('the scene does not have it'));
    const record = { check: absent, replace: absent };
    return {
      scanner: { scan: absent, answer: absent },
      damage: { checkNow: absent, checkOn: async () => undefined },
      pools: () => undefined,
      tokensKey: { read: absent, replace: absent },
      writeProcedure: absent,
      drains: { write: absent, etcdVoters: absent, moveEtcdLeader: absent },
      upgrade: record,
      restore: record,
      expected: record,
      silences: record,
      publicKeys: absent,
      configHistory: absent,
      configChecks: { here: absent, everywhere: async () => ({ problems: [], warnings: [] }) },
      configWarnings: () => [],
      inventory: async () => ({
        known: true,
        value: { missing: [], unknown: [], unlogged: { count: 0, names: [] } },
      }),
      diagnose: absent,
      diagnosticsFor: async () => null,
      notifications: { peerState: () => undefined, test: async () => ({ results: [] }) },
      clock: new RealClock(),
      store: {
        read: async () => (this.away ? new Promise(() => undefined) : this.view),
        writeFailover: async (request) => {
          if (!this.free) return false;
          this.written.push(request);
          this.view = { ...this.view, failover: { ...request, modRevision: 20 } };
          setImmediate(() => this.onFailover(request));
          return true;
        },
        deleteFailover: async () => this.free,
        replaceConfig: async (config) => {
          if (this.unwritable !== null) throw new Error(this.unwritable);
          if (this.free) this.configs.push(config);
          return this.free;
        },
      },
      peers: {
        ask: async (members) =>
          members.map(
            ({ name }) =>
              this.answers.find((answer) => answer.name === name) ??
              (name === this.view.leader?.name
                ? given.peer(name, 67508992, { inRecovery: false })
                : given.silent(name)),
          ),
      },
      peerTls: () => this.peerTls,
      monitor: {
        clusterStatus: async (options) => {
          if (options?.fresh) this.freshChecks += 1;
          return this.status;
        },
        nodeReport: async () => ({}),
      },
      requests: this.requests,
      actions: this.actions,
      snapshot: () => this.snapshot,
      onChange: (listener) => {
        this.#listeners.add(listener);
        this.listened += 1;
        return () => this.#listeners.delete(listener);
      },
      hint: () => undefined,
      checkConfig: () => this.faults,
      settingsBy: (config) => ({
        ...this.snapshot.settings,
        paused: config.pause === true,
        synchronousMode: synchronousModeOf(config.synchronous_mode),
      }),
      plainConfig: plainly,
      lastConfig: () => this.lastConfig,
      agree: async (request) => {
        this.promises.push(request);
        return this.refusal;
      },
      reload: () => {
        this.reloads += 1;
      },
      access: () => this.access,
    };
  }

  /** `name` leads and takes writes. */
  lead(name: string): void {
    const members = this.view.members.map((member) => ({
      ...member,
      role: member.name === name ? 'primary' : 'replica',
    }));
    const leader = { name, leaseId: '2', createRevision: 30, modRevision: 30 };
    this.change({ leader, members, failover: null });
  }
}

export const FUTURE = '2099-12-01T03:00:00+00:00';

export interface Got {
  readonly status: number;
  readonly text: string;
  readonly headers: Headers;
}

export type Ask = (
  method: string,
  path: string,
  body?: unknown,
  headers?: Readonly<Record<string, string>>,
) => Promise<Got>;

export const said = ({ status, text }: Got): [number, string] => [status, text];

/** The API over a scene. */
export async function listen(
  scene: Scene,
  options: Pick<ApiOptions, 'headers' | 'auditLog' | 'tls' | 'loginHold'> = {},
): Promise<{ readonly port: number; readonly ask: Ask }> {
  const api = await startApi({
    status: { snapshot: () => scene.snapshot },
    host: '127.0.0.1',
    port: 0,
    operator: scene.operator,
    onError: (error) => expect.fail(String(error)),
    ...options,
  });
  opened.push(api);
  const ask: Ask = async (method, path, body, headers = {}) => {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    const response = await fetch(`http://127.0.0.1:${api.port}${path}`, {
      method,
      headers,
      redirect: 'manual',
      ...(body === undefined ? {} : { body: text }),
    });
    return { status: response.status, text: await response.text(), headers: response.headers };
  };
  return { port: api.port, ask };
}

export const basic = (pair: string): Record<string, string> => ({
  authorization: `Basic ${Buffer.from(pair).toString('base64')}`,
});
