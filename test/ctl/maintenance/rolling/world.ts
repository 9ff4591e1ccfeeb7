/** A model of a cluster whose members answer `tenurectl restart --rolling` as daemons do. */
import type { Binaries } from '../../../../src/core/model/binaries.ts';
import type { Answer } from '../../../../src/peers/member-api.ts';
import type { Statistics } from '../../../../src/protocol/statistics.ts';
import { Scene } from '../../scene.ts';
import { drive } from '../drive.ts';

type Settings = Record<string, number>;
const LIMITS = ['max_connections', 'max_worker_processes'];
const INITIAL: Settings = { max_connections: 100, max_worker_processes: 8, shared_buffers: 16 };

export class Server {
  running: Settings = { ...INITIAL };
  starts = 0;
  up = true;
  /** PostgreSQL runs, and does not answer its daemon. */
  slow = false;
  timedOutAt: number | undefined;
  /** PostgreSQL cannot start. */
  broken = false;
  /** A restart changes none of its settings. */
  stubborn = false;
  patroni = false;
  /** Its daemon has not applied the latest `/config`. */
  uninformed = false;
  lsn = 1000;
  tags: Record<string, unknown> = {};
  replay: string | undefined;
  binaries: Binaries = { running: '17.4', installed: '17.4', replaced: [] };
  clients: () => Statistics['clients'] = () => ({ count: 0, oldest: null });
}

export class World {
  readonly scene: Scene;
  readonly servers: Record<string, Server>;
  wanted: Settings = { ...INITIAL };
  leader = 'n1';
  /** Null: no synchronous mode. */
  synchronous: string[] | null = null;
  standbyCluster = false;
  backup: { kind: string; member: string } | null = null;
  /** Such as `restart n2`, with `!` if the standby was in the load balancer. */
  readonly actions: string[] = [];
  /** Runs before each request is answered. */
  before: (request: string) => Promise<unknown> | undefined = () => undefined;

  private constructor(scene: Scene, names: readonly string[]) {
    this.scene = scene;
    this.servers = Object.fromEntries(names.map((name) => [name, new Server()]));
    scene.reply = (name, request) => this.#answer(name, request);
  }

  static async of(names = ['n1', 'n2', 'n3']): Promise<World> {
    const scene = new Scene();
    await scene.put('config', '{"loop_wait":2}');
    return new World(scene, names);
  }

  server(name: string): Server {
    const server = this.servers[name];
    if (server === undefined) throw new Error(`there is no ${name}`);
    return server;
  }

  /** Writes the keys that the daemons would. */
  async publish(): Promise<void> {
    const { scene, leader, synchronous } = this;
    await scene.put('leader', leader);
    const sync_standby = synchronous?.filter((name) => name !== leader).join(',');
    if (synchronous !== null) await scene.put('sync', JSON.stringify({ leader, sync_standby }));
    for (const [name, { up, tags, patroni, replay }] of Object.entries(this.servers)) {
      const tenure = patroni ? undefined : { version: '1', replay };
      const [state, role] = [up ? 'running' : 'start failed', this.#role(name)];
      const key = { api_url: `http://${name}/patroni`, state, role, tags, tenure };
      await scene.put(`members/${name}`, JSON.stringify(key));
    }
  }

  /** @returns `ok`, or the error */
  async run(...args: string[]): Promise<string | undefined> {
    await this.publish();
    return await drive(this.scene, this.scene.run('restart', '--rolling', '--force', ...args));
  }

  get output(): string {
    return this.scene.person.output;
  }

  start(name: string): void {
    const server = this.server(name);
    server.up = !server.broken;
    server.starts += 1;
    if (server.stubborn) return;
    server.running = this.#next(name);
    const { installed } = server.binaries;
    server.binaries = { running: installed ?? '', installed, replaced: [] };
  }

  /** A standby keeps the limits of its primary. */
  #next(name: string): Settings {
    const primary = name === this.leader ? {} : this.server(this.leader).running;
    const least = (setting: string) => (LIMITS.includes(setting) ? (primary[setting] ?? 0) : 0);
    return Object.fromEntries(
      Object.entries(this.wanted).map(([key, value]) => [key, Math.max(value, least(key))]),
    );
  }

  #role(name: string): string {
    if (name !== this.leader) return 'replica';
    return this.standbyCluster ? 'standby_leader' : 'primary';
  }

  async #answer(name: string, request: string): Promise<Partial<Answer>> {
    await this.before(`${name} ${request}`);
    const view = await this.scene.session.store.read();
    const server = this.server(name);
    const serves = (one: string) =>
      one !== this.leader &&
      view.procedure?.withoutReads !== one &&
      !this.server(one).tags.noloadbalance;
    if (request === 'GET replica') return { status: serves(name) ? 200 : 503 };
    if (request === 'GET api/db/node')
      return { text: JSON.stringify({ monitor: { statistics: { clients: server.clients() } } }) };
    if (request === 'GET api/db/status') {
      const status = { scope: 'bench', members: [], backup: { running: this.backup } };
      return { text: JSON.stringify(status) };
    }
    if (request === 'GET patroni') {
      const revision = view.config.kind === 'valid' ? view.config.modRevision : 0;
      return { text: JSON.stringify(this.#state(name, revision)) };
    }
    if (request === 'POST switchover') {
      const [, candidate = ''] = /"candidate":"(\w+)"/.exec(this.scene.requests.at(-1) ?? '') ?? [];
      this.actions.push(`switchover ${candidate}${serves(candidate) ? '!' : ''}`);
      this.leader = candidate;
      if (!this.standbyCluster) this.start(name);
    } else {
      this.actions.push(`restart ${name}${serves(name) ? '!' : ''}`);
      this.start(name);
    }
    await this.publish();
    return server.up || request === 'POST switchover'
      ? {}
      : { status: 503, text: 'restart failed' };
  }

  #state(name: string, revision: number): object {
    const server = this.server(name);
    const patroni = { scope: 'bench', name };
    const role = this.#role(name);
    if (!server.up) return { patroni, role, state: 'start failed' };
    if (server.slow) return { patroni, role, state: 'unknown' };
    const { timedOutAt } = server;
    const timeout = timedOutAt !== undefined && {
      last_timeout_ms: this.scene.clock.now() - timedOutAt,
    };
    const pending = Object.entries(server.uninformed ? {} : this.#next(name))
      .filter(([key, value]) => server.running[key] !== value)
      .map(([key, value]) => [key, { old_value: `${server.running[key]}`, new_value: `${value}` }]);
    const { lsn, tags, binaries } = server;
    return {
      ...{ patroni, role, tags, state: 'running', postmaster_start_time: `${server.starts}` },
      ...(role === 'primary'
        ? { xlog: { location: lsn } }
        : {
            xlog: { received_location: this.server(this.leader).lsn, replayed_location: lsn },
            replication_state: 'streaming',
          }),
      ...(pending.length > 0 && {
        pending_restart: true,
        pending_restart_reason: Object.fromEntries(pending),
      }),
      ...(!server.patroni && {
        tenure: { ...timeout, binaries, config_revision: server.uninformed ? 1 : revision },
      }),
    };
  }
}
