import { describe, expect, it } from 'vitest';
import type {
  MachineReport,
  MachineServices,
  Obstacle,
  RestartRequest,
  ServiceName,
} from '../../../../src/protocol/machine-services.ts';
import { World } from './world.ts';

const START_MS = 2000;
const ALL =
  'n2 machine, n2 etcd, n2 haproxy, n2 daemon, restart n2, n3 machine, n3 etcd, n3 haproxy, n3 daemon, restart n3, ' +
  'w machine, w etcd, n1 machine, n1 etcd, n1 haproxy, switchover n2, n1 daemon, n1 haproxy-sessions, n2 haproxy-sessions, n3 haproxy-sessions';

/** The services of the world's members and of the witness `w`, keyed as `n1 etcd`. */
class Services implements MachineServices {
  readonly outdated = new Set<string>();
  readonly obstacles = new Map<string, Obstacle>();
  readonly failures = new Map<string, Partial<MachineReport>>();
  /** Does not come back. */
  broken = '';
  afterRestart = (): void => undefined;
  readonly #restartedAt = new Map<string, number>();
  readonly #world: World;

  constructor(world: World) {
    this.#world = world;
    const value = { ...world.scene.session, services: async () => this };
    Object.defineProperty(world.scene, 'session', { value });
  }

  #isReady(key: string): boolean {
    const at = this.#restartedAt.get(key);
    return (
      at === undefined || (key !== this.broken && this.#world.scene.clock.now() >= at + START_MS)
    );
  }

  async list(): Promise<MachineReport[]> {
    return ['n1', 'n2', 'n3', 'w'].map((name) => {
      const names: ServiceName[] = ['machine', 'etcd'];
      if (name !== 'w') names.push('haproxy', 'pgbouncer', 'daemon');
      if (this.outdated.has(`${name} haproxy-sessions`)) names.push('haproxy-sessions');
      const services = names.map((service) => {
        const key = `${name} ${service}`;
        const outdated = this.outdated.has(key) ? 'replaced' : null;
        return {
          service,
          instance: String(this.#restartedAt.get(key)),
          ready: this.#isReady(key),
          outdated,
        };
      });
      const failure = this.#isReady(`${name} machine`)
        ? this.failures.get(name)
        : { error: 'no answer' };
      return {
        name,
        address: name,
        onlyVoter: false,
        services: failure ? [] : services,
        ...failure,
      };
    });
  }

  async restart(name: string, { service, dryRun }: RestartRequest): Promise<Obstacle | null> {
    const key = `${name} ${service}`;
    if (dryRun || this.obstacles.has(key)) return this.obstacles.get(key) ?? null;
    const { scene, actions, leader } = this.#world;
    const { procedure } = await scene.session.store.read();
    const cutsReads = service === 'daemon' && name !== leader && procedure?.withoutReads !== name;
    const overlaps = [...this.#restartedAt.keys()].some((one) => !this.#isReady(one));
    actions.push(`${key}${cutsReads || overlaps ? '!' : ''}`);
    if (service !== 'haproxy-sessions') this.#restartedAt.set(key, scene.clock.now());
    this.outdated.delete(key);
    if (service === 'haproxy') this.outdated.add(`${name} haproxy-sessions`);
    this.afterRestart();
    return null;
  }
}

async function setUp(...outdated: string[]) {
  const world = await World.of();
  const services = new Services(world);
  for (const key of outdated) services.outdated.add(key);
  return { world, services, actions: () => world.actions.join(', ') };
}

describe('a rolling restart on the machines of init and join', () => {
  it('renews one service at a time, and drains a standby once for its daemon and PostgreSQL', async () => {
    const { world, actions } = await setUp();
    expect([await world.run(), actions()]).toEqual(['ok', ALL]);
    expect(world.output).toMatch(
      /Renewed the daemon on n3\nNext is n3.*\n(Draining.*\n)?Restarting n3/,
    );
  });

  it('continues after it has ended at each renewal, and repeats none', async () => {
    const { world, services, actions } = await setUp();
    services.afterRestart = () => {
      throw new Error('killed');
    };
    let outcome = await world.run();
    for (let runs = 0; runs < 30 && outcome?.startsWith('killed'); runs++)
      outcome = await world.run();
    expect([outcome, actions()]).toEqual(['ok', ALL]);
  });

  it("with --pending, renews the leader's daemon last and restarts no server", async () => {
    const { world, actions } = await setUp('n1 daemon', 'n3 daemon', 'n2 pgbouncer');
    expect([await world.run('--pending'), actions()]).toEqual([
      'ok',
      'n2 pgbouncer, n3 daemon, n1 daemon',
    ]);
  });

  it('stops when a service does not come back', async () => {
    const { world, services, actions } = await setUp('n2 etcd', 'n3 etcd');
    services.broken = 'n2 etcd';
    expect(await world.run('--pending', '--timeout', '10')).toContain('etcd on n2 is not ready');
    expect(actions()).toBe('n2 etcd');
  });

  it('does the rest while a voter is lost, and reports what is left', async () => {
    const { world, services, actions } = await setUp('n2 etcd', 'n3 daemon');
    services.failures.set('w', { error: 'no answer' });
    services.obstacles.set('n2 etcd', { why: 'no quorum', temporary: true });
    expect(await world.run('--pending')).toMatch(/etcd on n2 needs a restart.*no quorum/);
    expect(actions()).toBe('n3 daemon');
  });

  it("does not restart a daemon during its member's backup", async () => {
    const { world, actions } = await setUp('n2 etcd', 'n2 daemon');
    world.backup = { kind: 'full backup', member: 'n2' };
    expect(await world.run('--pending', '--timeout', '10')).toContain('the backup on n2');
    expect(actions()).toBe('n2 etcd');
  });
});
