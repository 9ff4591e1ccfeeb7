import { describe, expect, it, vi } from 'vitest';
import { World } from './world.ts';

type Setup = (world: World) => unknown;

const want = (settings: Record<string, number>) => (world: World) => {
  Object.assign(world.wanted, settings);
};
const RAISED = want({ max_connections: 200 });
const LOWERED = want({ max_connections: 50 });
const MIXED = want({ max_connections: 50, max_worker_processes: 16 });
const drain = (world: World, name: string) => world.scene.put(`tenure/drained/${name}`, '{}');
const USUAL = 'restart n2, restart n3, switchover n2';
const TWICE = 'restart n2, restart n3, restart n1, restart n2, restart n3';

async function worldWith(...setups: Setup[]): Promise<World> {
  const world = await World.of();
  for (const setup of setups) await setup(world);
  return world;
}

/** A transaction that began `ageMs` ago, and never ends. */
function transaction(world: World, name: string, ageMs: number): void {
  const began = world.scene.clock.now() - ageMs;
  const oldest = { pid: 7, application: 'report', state: 'active', startedAt: 'noon' };
  world.server(name).clients = () => ({
    count: 1,
    oldest: { ...oldest, ageMs: world.scene.clock.now() - began },
  });
}

const ORDERS: [string, Setup[], string][] = [
  ['a raised limit', [RAISED], USUAL],
  ['a lowered limit', [LOWERED], 'restart n1, restart n2, restart n3'],
  ['one limit raised and one lowered', [MIXED], TWICE],
  [
    'a lowered limit and another setting',
    [want({ max_connections: 50, shared_buffers: 8 })],
    TWICE,
  ],
  ['another lowered setting', [want({ shared_buffers: 8 })], USUAL],
  ['nothing', [], ''],
  [
    'a new binary on one standby',
    [(w) => Object.assign(w.server('n3').binaries, { installed: '17.5' })],
    'restart n3',
  ],
  [
    'a replaced library on the leader',
    [(w) => Object.assign(w.server('n1').binaries, { replaced: ['libssl.so.3'] })],
    'switchover n2',
  ],
  [
    'a synchronous standby',
    [RAISED, (w) => Object.assign(w, { synchronous: ['n2'] })],
    'restart n3, restart n2, switchover n2',
  ],
  [
    'a cascade',
    [RAISED, (w) => Object.assign(w.server('n3').tags, { replicatefrom: 'n2' })],
    'restart n3, restart n2, switchover n2',
  ],
  [
    'a nofailover standby',
    [RAISED, (w) => Object.assign(w.server('n2').tags, { nofailover: true })],
    'restart n2, restart n3, switchover n3',
  ],
  [
    'no possible candidate',
    [
      RAISED,
      (w) => Object.assign(w.server('n2').tags, { nofailover: true }),
      (w) => Object.assign(w.server('n3'), { replay: 'delayed' }),
    ],
    'restart n2, restart n3, restart n1',
  ],
  [
    'a standby cluster',
    [want({ shared_buffers: 8 }), (w) => Object.assign(w, { standbyCluster: true })],
    `${USUAL}, restart n1`,
  ],
  [
    'a drained member that is switched off',
    [RAISED, (w) => drain(w, 'n2'), (w) => Object.assign(w.server('n2'), { up: false })],
    'restart n3!, switchover n3!',
  ],
  ['a Patroni member', [RAISED, (w) => Object.assign(w.server('n3'), { patroni: true })], USUAL],
];

describe('the order of restart --rolling --pending', () => {
  it.each(ORDERS)('%s', async (_name, setups, actions) => {
    const world = await worldWith(...setups);
    expect(await world.run('--pending')).toBe('ok');
    expect(world.actions.join(', ')).toBe(actions);
    for (const { up, running } of Object.values(world.servers))
      if (up) expect(running).toEqual(world.wanted);
    expect(await world.scene.value('tenure/procedure')).toBeUndefined();
  });

  it.each([
    [[], USUAL],
    [[LOWERED], 'restart n1, restart n2, restart n3'],
  ])('restarts every member once without --pending (%#)', async (setups, actions) => {
    const world = await worldWith(...setups);
    expect(await world.run()).toBe('ok');
    expect(world.actions.join(', ')).toBe(actions);
    expect(world.output).toContain('pending; n1 runs 17.4, n2 runs 17.4, n3 runs 17.4\n');
  });

  it('records how many members are done', async () => {
    const world = await worldWith();
    const writes = vi.spyOn(world.scene.session.store, 'writeProcedure');
    await world.run();
    const steps = writes.mock.calls.map(
      ([{ record }]) => `${record?.progress} ${record?.members?.done}/${record?.members?.total}`,
    );
    expect(steps.filter((step) => /^(Restarting|Switching)/.test(step))).toEqual([
      'Restarting n2 0/3',
      'Restarting n3 1/3',
      'Switching over from n1 to n2 2/3',
    ]);
  });

  it('restarts a single member in place, with a warning', async () => {
    const world = await World.of(['n1']);
    expect(await world.run()).toBe('ok');
    expect(world.actions).toEqual(['restart n1']);
    expect(world.output).toContain('Warning: n1 has no standby');
  });

  it('does not warn of failing reads if the primary takes them', async () => {
    const world = await World.of(['n1', 'n2']);
    MIXED(world);
    await world.scene.change('config', { tenure: { reads_on_primary: true } });
    expect(await world.run('--dry-run')).toBe('ok');
    expect(world.output).toContain('Restart n2');
    expect(world.output).not.toContain('serves reads');
  });

  it('shows the plan and its warnings in a dry run', async () => {
    const world = await World.of(['n1', 'n2']);
    MIXED(world);
    world.synchronous = ['n2'];
    await world.scene.change('config', { synchronous_mode_strict: true });
    expect(await world.run('--dry-run')).toBe('ok');
    expect(world.output.split('\n')).toEqual([
      '1. Restart n2 (max_worker_processes: 8->16)',
      '2. Restart the leader n1 without a switchover, because a limit is lowered (max_connections: 100->50; max_worker_processes: 8->16)',
      '3. Restart n2 (a lowered limit)',
      'Warning: n2 is the only standby that serves reads; they fail while it restarts.',
      'Warning: commits wait while n2 restarts, because of synchronous_mode_strict.',
      'Dry run, nothing was changed.',
      '',
    ]);
    expect(world.scene.requests).toEqual([]);
  });

  it('waits until the members have noticed a new setting', async () => {
    const world = await worldWith(RAISED);
    const { clock } = world.scene;
    const noticedAt = clock.now() + 4000;
    world.before = () => {
      for (const server of Object.values(world.servers))
        server.uninformed = clock.now() < noticedAt;
      return undefined;
    };
    await world.scene.change('config', { ttl: 30 });
    expect(await world.run('--pending')).toBe('ok');
    expect(world.actions.join(', ')).toBe(USUAL);
  });
});

describe('refusals', () => {
  const binaries = (installed: string | null) => (w: World) =>
    Object.assign(w.server('n3').binaries, { installed });
  it.each<[Setup, string]>([
    [(w) => w.scene.change('config', { pause: true }), 'the cluster is paused'],
    [(w) => Object.assign(w, { leader: 'gone' }), 'the cluster has no leader'],
    [(w) => w.scene.put('failover', '{"leader":"n1"}'), 'a switchover or failover is in progress'],
    [
      (w) => w.scene.put('failover', '{"leader":"n1","scheduled_at":"2030-01-01T00:00:00+00:00"}'),
      'a switchover is scheduled for 2030',
    ],
    [(w) => Object.assign(w.server('n3'), { up: false }), 'PostgreSQL is not running on n3'],
    [
      (w) => [w.server('n1'), w.server('n2')].map((one) => Object.assign(one, { lsn: 2 ** 30 })),
      'n3 is catching up',
    ],
    [binaries(null), 'PostgreSQL would not start again on n3'],
    [binaries('18.0'), 'PostgreSQL would not start again on n3'],
  ])('change nothing (%#)', async (setup, cause) => {
    const world = await worldWith(setup);
    if (world.leader === 'gone') world.scene.reply = () => new Error('no answer');
    const error = await world.run();
    expect([error?.slice(0, cause.length), error]).toEqual([
      cause,
      expect.stringMatching(/Nothing was changed.$/),
    ]);
    expect([world.actions, await world.scene.value('tenure/procedure')]).toEqual([[], undefined]);
  });

  it.each([
    [['restart'], "missing required argument 'cluster'"],
    [['restart', 'bench', '--dry-run', '--force'], '--dry-run requires --rolling'],
    [['restart', 'bench', '--cancel', '--force'], '--cancel requires --rolling'],
    [['restart', '--rolling', 'bench', 'n2'], 'leave out the member names'],
    [['restart', '--rolling', '--timeout', '2min'], 'a positive number of seconds'],
    [['restart', '--rolling', '--role', 'replica'], 'cannot be used with'],
    [['restart', '--rolling', '--cancel'], 'there is no unfinished rolling restart'],
  ])('%j', async (args, error) => {
    const { scene } = await World.of();
    await expect(scene.run(...args)).rejects.toThrow(error);
    expect(scene.requests).toEqual([]);
  });
});

describe('surprises', () => {
  it.each([[RAISED], [MIXED]])('touch no other member after a failed start (%#)', async (setup) => {
    const world = await worldWith(setup, (w) => drain(w, 'n2'));
    world.server('n2').broken = true;
    expect(await world.run()).toMatch(/^the restart of n2 failed, so no further member/);
    expect(await world.run('--timeout', '20')).toMatch(/^no progress.*not running on n2/);
    expect(world.actions).toEqual(['restart n2']);
    world.server('n2').broken = false;
    world.start('n2');
    expect(await world.run()).toBe('ok');
    expect(world.actions[1]).toBe('restart n3');
  });

  it('stop the procedure at a failover, and it continues with the new leader', async () => {
    const world = await worldWith(RAISED);
    world.before = () => {
      if (world.actions.length !== 1 || world.leader !== 'n1') return undefined;
      world.leader = 'n3';
      return world.publish();
    };
    expect(await world.run()).toMatch(/^n3 has become the leader unexpectedly. To continue/);
    world.before = () => undefined;
    expect(await world.run()).toBe('ok');
    expect(world.actions).toEqual(['restart n2', 'restart n1', 'switchover n1']);
  });

  it('stop the procedure at a pause, and --cancel discards it', async () => {
    const world = await worldWith();
    world.before = (request) =>
      request === 'n2 POST restart' ? world.scene.change('config', { pause: true }) : undefined;
    expect(await world.run()).toMatch(/^the cluster is paused.*To continue/);
    expect(await world.run('--cancel')).toBe('ok');
    expect(world.actions).toEqual(['restart n2']);
    expect(await world.scene.value('tenure/procedure')).toBeUndefined();
  });

  it('stop the procedure when the leader is elected again, instead of a second switchover', async () => {
    const world = await worldWith();
    const { reply } = world.scene;
    world.scene.reply = (name, request) =>
      request === 'POST switchover' ? {} : reply(name, request);
    expect(await world.run()).toMatch(/^n1 leads although a switchover was requested/);
    expect(world.scene.requests.filter((one) => one.includes('POST switchover'))).toHaveLength(1);
  });

  it('report what is still pending instead of restarting again and again', async () => {
    const world = await worldWith(want({ shared_buffers: 8 }));
    world.server('n3').stubborn = true;
    expect(await world.run()).toBe(
      'n3 needs a restart (shared_buffers: 16->8), although it was restarted',
    );
    expect(world.actions.join(', ')).toBe(USUAL);
  });

  it('restart a standby for a lowered limit only once it has replayed the change', async () => {
    const world = await worldWith(LOWERED);
    world.server('n2').lsn = 999;
    Object.assign(world.server('n3'), { lsn: 999, replay: 'delayed' });
    expect(await world.run('--timeout', '20')).toContain('n2 has not replayed the lowered limit');
    world.server('n2').lsn = 1000;
    expect(await world.run()).toMatch(
      /^n3 needs a restart .*once it has replayed the WAL up to now$/,
    );
    expect(world.actions).toEqual(['restart n1', 'restart n2']);
  });
});

describe('clients', () => {
  it.each([
    ['n2', []],
    ['n1', ['restart n2', 'restart n3']],
  ])('keep a report on %s until --terminate', async (name, actions) => {
    const world = await worldWith((w) => transaction(w, name, 5000));
    const withdrawn = new Set<unknown>();
    world.before = async () =>
      withdrawn.add((await world.scene.session.store.read()).procedure?.withoutReads);
    expect(await world.run('--timeout', '30')).toContain(
      `still running on ${name} (pid 7, application "report", since noon)`,
    );
    expect(world.actions).toEqual(actions);
    expect(withdrawn).not.toContain(name);
    expect(await world.run('--terminate')).toBe('ok');
    expect(world.actions.join(', ')).toBe(USUAL);
  });

  it('keep a transaction whose reported age is that of an older sample', async () => {
    const world = await worldWith();
    const oldest = { pid: 7, application: '', state: 'active', startedAt: '', ageMs: 1500 };
    world.server('n1').clients = () => ({ count: 1, oldest });
    expect(await world.run('--timeout', '30')).toMatch(/^a transaction is still running on n1/);
  });

  it('stop after --timeout although one long query follows another', async () => {
    const world = await worldWith();
    let pid = 0;
    const oldest = { application: '', state: 'active', startedAt: '', ageMs: 1500 };
    world.server('n2').clients = () => ({ count: 1, oldest: { ...oldest, pid: pid++ } });
    expect(await world.run('--timeout', '30')).toMatch(/^a transaction is still running on n2/);
  });

  it('with idle connections or short transactions do not hold it up', async () => {
    const world = await worldWith();
    let pid = 0;
    const another = (ageMs: number) => () => ({
      count: 9,
      oldest: { pid: pid++, application: '', state: 'active', startedAt: '', ageMs },
    });
    world.server('n2').clients = () => ({ count: 9, oldest: null });
    world.server('n3').clients = another(20);
    world.server('n1').clients = another(1200);
    expect(await world.run('--timeout', '5')).toBe('ok');
  });

  it('include a backup', async () => {
    const world = await worldWith();
    world.backup = { kind: 'full backup', member: 'n3' };
    expect(await world.run('--timeout', '20')).toContain('Waiting for the backup on n3');
    expect(world.actions).toEqual(['restart n2']);
    world.backup = { kind: 'verification', member: 'n3' };
    expect(await world.run()).toBe('ok');
  });
});

describe('another command continues', () => {
  it.each([
    [RAISED, USUAL],
    [MIXED, TWICE],
  ])(
    'from every record that a killed one leaves (%#)',
    async (setup, actions) => {
      const first = await worldWith(setup);
      const moments = new Map<string, () => Promise<World>>();
      first.before = async () => {
        const record = await first.scene.value('tenure/procedure');
        if (record === undefined) return;
        const { leader } = first;
        const done = [...first.actions];
        const servers = Object.entries(first.servers).map(
          ([name, one]) => [name, { ...one }] as const,
        );
        moments.set(`${done.length} ${record}`, async () => {
          const world = await worldWith(setup, (w) => w.scene.put('tenure/procedure', record));
          for (const [name, server] of servers) Object.assign(world.server(name), server);
          world.actions.push(...done);
          return Object.assign(world, { leader });
        });
      };
      expect(await first.run()).toBe('ok');
      expect(moments.size).toBeGreaterThan(15);
      for (const restore of moments.values()) {
        const world = await restore();
        expect(await world.run()).toBe('ok');
        expect(world.actions.join(', ')).toBe(actions);
      }
    },
    60_000,
  );
});

describe('a leader that is slow now and then', () => {
  it('is not switched over, nor called stopped', async () => {
    const world = await worldWith(RAISED);
    world.before = () => {
      world.server('n1').slow = world.actions.length === 2 && world.scene.clock.now() % 8000 < 1000;
      return undefined;
    };
    expect(await world.run('--timeout', '60')).toMatch(/^n1 keeps failing to answer in time/);
    expect(world.actions).toEqual(['restart n2', 'restart n3']);
    expect(world.output).toContain('PostgreSQL on n1 is slow');
  });

  it('is switched over 15 s after the last timeout that its daemon reports', async () => {
    const world = await worldWith(RAISED);
    const [{ clock }, leader] = [world.scene, world.server('n1')];
    let steadyMs = 0;
    world.before = (request) => {
      if (request === 'n3 POST restart') leader.timedOutAt = clock.now();
      if (request === 'n1 POST switchover') steadyMs = clock.now() - (leader.timedOutAt ?? 0);
      return undefined;
    };
    expect(await world.run()).toBe('ok');
    expect(steadyMs).toBeGreaterThanOrEqual(15_000);
  });
});
