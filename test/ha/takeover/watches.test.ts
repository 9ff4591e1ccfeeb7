import { setImmediate } from 'node:timers/promises';
import { beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import type { ClusterView, PeerFacts } from '../../../src/core/model/model.ts';
import { IsolationWatch } from '../../../src/ha/takeover/isolation-watch.ts';
import { LeaderWatch } from '../../../src/ha/takeover/leader-watch.ts';
import { TakeoverWatches } from '../../../src/ha/takeover/watches.ts';
import type { Reach } from '../../../src/peers/leader-probe.ts';
import { peer, running, silent, standbySql } from '../../core/observations.ts';
import { cluster, settings } from '../../core/takeover/cases.ts';
import { ManualClock } from '../../store/manual-clock.ts';

class StallingClock extends ManualClock {
  /** Time that passed while no timer ran. */
  stalledMs = 0;

  override now(): number {
    return super.now() + this.stalledMs;
  }
}

let clock: StallingClock;
let etcdAnswers: boolean;
let etcdIsElecting: Promise<void>;
beforeEach(() => {
  clock = new StallingClock();
  etcdAnswers = true;
  etcdIsElecting = Promise.resolve();
});

const readEtcd = (): Promise<ClusterView> =>
  etcdAnswers ? etcdIsElecting.then(() => cluster()) : Promise.reject(new Error('no etcd'));

async function pass(ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 5) {
    await setImmediate();
    clock.advance(5);
  }
  await setImmediate();
}

describe('a standby', () => {
  let leader: { daemon: Reach; postgres: Reach; sendsWal?: true; accepts?: true };
  let watch: LeaderWatch;
  let closeConnection: () => void;
  let postgresProbes: number;
  let changes: string[];
  const SILENT = { daemon: 'silent', postgres: 'silent' } as const;

  beforeEach(async () => {
    leader = { daemon: 'answered', postgres: 'answered' };
    postgresProbes = 0;
    changes = [];
    watch = new LeaderWatch({
      clock,
      leaderRevision: 5,
      afterMs: 1000,
      hangMs: 10_000,
      readEtcd,
      connect: (onClosed) => {
        closeConnection = onClosed;
        const postgres = async (_ms: number, onAccepted?: () => void): Promise<Reach> => {
          postgresProbes += 1;
          if (leader.accepts) onAccepted?.();
          return leader.postgres;
        };
        return { daemon: async () => leader.daemon, postgres, close: () => undefined };
      },
      streamedLsn: async () => (leader.sendsWal ? clock.now() : 1),
      onChange: (why) => changes.push(why),
    });
    await pass(1000);
  });

  it('does not probe PostgreSQL while the daemon answers', () => {
    expect(postgresProbes).toBe(0);
  });

  it('finds refusals without waiting for a round, also if PostgreSQL dies second', async () => {
    leader.daemon = 'refused';
    closeConnection();
    await pass(20);
    leader.postgres = 'refused';
    await pass(30);
    expect(watch.unreachable?.how).toBe('refused');
  });

  it('finds silence after takeover_after, until the leader answers', async () => {
    leader = SILENT;
    await pass(1200);
    expect(watch.unreachable).toBeNull();
    await pass(50);
    expect(watch.unreachable?.how).toBe('silent');
    leader = { ...SILENT, postgres: 'answered' };
    await pass(250);
    expect([watch.unreachable, changes.length]).toEqual([null, 2]);
  });

  it('waits hang_timeout for a machine that accepts connections', async () => {
    leader = { ...SILENT, accepts: true };
    await pass(10_200);
    expect(changes).toEqual([]);
    await pass(50);
    expect(watch.unreachable?.how).toBe('hung');
  });

  it('waits only takeover_after once a slow machine falls silent', async () => {
    leader = { ...SILENT, accepts: true };
    await pass(4000);
    leader = SILENT;
    await pass(950);
    expect(changes).toEqual([]);
    await pass(50);
    expect(watch.unreachable?.how).toBe('silent');
  });

  it('finds refusals at once when the programs of a slow machine die', async () => {
    leader = { ...SILENT, accepts: true };
    await pass(4000);
    leader = { daemon: 'refused', postgres: 'refused' };
    await pass(255);
    expect(watch.unreachable?.how).toBe('refused');
  });

  it.each<typeof leader>([
    { daemon: 'refused', postgres: 'answered' },
    { daemon: 'silent', postgres: 'answered' },
    { daemon: 'answered', postgres: 'refused' },
    { daemon: 'unknown', postgres: 'unknown' },
    { ...SILENT, sendsWal: true },
  ])('keeps a leader with %j', async (state) => {
    leader = state;
    await pass(5000);
    expect(changes).toEqual([]);
  });

  it('confirms the silence in one round from when etcd has elected a leader', async () => {
    leader = SILENT;
    const election = Promise.withResolvers<void>();
    etcdIsElecting = election.promise;
    await pass(1510);
    election.resolve();
    await pass(245);
    expect(watch.unreachable).toBeNull();
    await pass(5);
    expect(watch.unreachable?.how).toBe('silent');
  });

  it('needs no probes while those of the other daemon arrive', async () => {
    leader = SILENT;
    for (let round = 0; round < 10; round += 1) {
      watch.heard();
      await pass(250);
    }
    expect([postgresProbes, changes]).toEqual([0, []]);
    await pass(1150);
    expect(watch.unreachable?.how).toBe('silent');
  });

  it('does not count rounds in which it was stalled', async () => {
    leader = SILENT;
    for (let round = 0; round < 10; round += 1) {
      clock.stalledMs += 200;
      await pass(250);
    }
    expect(changes).toEqual([]);
  });

  it('drops a verdict from before a long stall', async () => {
    leader = SILENT;
    await pass(1250);
    clock.stalledMs += 5000;
    expect([watch.unreachable, changes.length]).toEqual([null, 1]);
  });

  it.each(['silent', 'refused'] as const)(
    'keeps the leader after its own network was down (%s)',
    async (reach) => {
      leader = { daemon: reach, postgres: reach };
      etcdAnswers = false;
      await pass(5000);
      etcdAnswers = true;
      await pass(200);
      leader = { daemon: 'answered', postgres: 'answered' };
      await pass(1000);
      expect(changes).toEqual([]);
    },
  );
});

it.each<[string, boolean, boolean, PeerFacts[]]>([
  ['without etcd and both standbys', true, false, [silent('n2'), silent('n3')]],
  [
    'whose standbys know a later election',
    true,
    false,
    [peer('n2', 1, { claimed: 2 }), silent('n3')],
  ],
  ['with one standby', false, false, [peer('n2', 1), silent('n3')]],
  ['with etcd', false, true, [silent('n2'), silent('n3')]],
])('a leader %s is isolated: %s', async (_name, isolated, etcd, answers) => {
  etcdAnswers = etcd;
  let readAt: number | null = clock.now();
  const watch = new IsolationWatch({
    clock,
    afterMs: 1000,
    readEtcd,
    peers: { ask: async () => answers },
    accepts: async () => true,
    onCutOff: () => undefined,
    lastRead: () => ({ cluster: cluster(), at: readAt ?? clock.now() }),
    onChange: () => undefined,
  });
  await pass(1500);
  expect(watch.isolated).toBe(isolated);
  readAt = null;
  await pass(600);
  expect(watch.isolated).toBe(false);
});

it('a leader asks etcd only when too few standbys probe it, and stale probes end no isolation', async () => {
  let reads = 0;
  const read = { cluster: cluster(), at: clock.now() };
  const watch = new IsolationWatch({
    clock,
    afterMs: 1000,
    readEtcd: () => {
      reads += 1;
      return Promise.reject(new Error('no etcd'));
    },
    peers: { ask: async () => [silent('n2'), silent('n3')] },
    accepts: async () => true,
    onCutOff: () => undefined,
    lastRead: () => read,
    onChange: () => undefined,
  });
  const probedBy = async (standby: string): Promise<void> => {
    for (let round = 0; round < 8; round += 1) {
      watch.probedBy(standby);
      await pass(250);
    }
  };
  await probedBy('n2');
  expect([reads, watch.isolated]).toEqual([0, false]);
  await probedBy('stranger');
  expect(watch.isolated).toBe(true);
  await probedBy('n2');
  expect(watch.isolated).toBe(true);
});

it.each([
  ['the leader', [], undefined],
  ['another voter', ['n2'], 'silent'],
])(
  'takes WAL for a sign of life only if the leader can be its sender: %s',
  async (_, voted, how) => {
    const unanswered = async (): Promise<Reach> => 'silent';
    const probe = { daemon: unanswered, postgres: unanswered, close: () => undefined };
    const watches = new TakeoverWatches({
      name: 'n2',
      clock,
      peers: { probe: () => probe } as never,
      store: { read: readEtcd, sendLargeRequest: () => expect.unreachable() },
      holdsLeaderKey: () => false,
      needsSuspension: () => false,
      postgres: { observe: async () => running(standbySql('n3', { receiveLsn: clock.now() })) },
      onChange: () => undefined,
      log: () => undefined,
    });
    const vote = { leaderRevision: 5, lsn: 1, priority: 1, leaseId: 'lease-n2', modRevision: 50 };
    watches.see(cluster({ votes: voted.map((name) => ({ ...vote, name })) }), settings());
    await pass(3000);
    expect(watches.unreachable?.how).toBe(how);
    watches.stop();
  },
);

it.each([
  ['warns if it has not released the key', true, ['warning']],
  ['logs nothing after a switchover', false, []],
])('a leader that finds a successor while its HA loop is busy %s', async (_, holds, expected) => {
  const levels: string[] = [];
  const leader = { name: 'n2', leaseId: 'lease-n2', createRevision: 60, modRevision: 60 };
  const unanswered = async (): Promise<Reach> => 'silent';
  const probe = { daemon: unanswered, postgres: unanswered, close: () => undefined };
  const watches = new TakeoverWatches({
    name: 'n1',
    clock,
    peers: { probe: () => probe, ask: async () => [] } as never,
    store: { read: async () => cluster({ leader }), sendLargeRequest: () => expect.unreachable() },
    postgres: { observe: async () => running(standbySql('n2')) },
    holdsLeaderKey: () => holds,
    needsSuspension: () => false,
    onChange: () => undefined,
    log: (level) => levels.push(level),
  });
  watches.see(cluster(), settings());
  await pass(1000);
  watches.stop();
  expect(levels).toEqual(expected);
});

describe('the suspension of a primary', () => {
  const never = <T>(): Promise<T> => new Promise(() => undefined);

  function watched({
    accepting = [] as string[],
    told = [] as PeerFacts[],
    needed = true,
    held = false,
    starvation = (): number | undefined => undefined,
    runsJob = false,
    view = cluster(),
  } = {}) {
    const suspension = {
      active: false,
      begin: () => {
        suspension.active = true;
      },
      adopt: () => undefined,
      end: () => undefined,
    };
    const probe = { daemon: never, postgres: never, close: () => undefined };
    const urls = cluster()
      .members.filter(({ name }) => accepting.includes(name))
      .map(({ apiUrl }) => apiUrl);
    const accepts = async ({ apiUrl }: { apiUrl: string }) => urls.includes(apiUrl) || never();
    const watches = new TakeoverWatches({
      name: 'n1',
      clock,
      peers: { probe: () => probe, ask: async () => told, accepts } as never,
      store: { read: readEtcd, sendLargeRequest: () => expect.unreachable() },
      postgres: { observe: never, suspension, commitsWereHeld: () => held },
      holdsLeaderKey: () => true,
      needsSuspension: () => needed,
      starvation,
      runsJob: () => runsJob,
      onChange: () => undefined,
      log: () => undefined,
    });
    onTestFinished(() => watches.stop());
    watches.see(view, settings());
    return { watches, suspension };
  }

  beforeEach(() => {
    etcdAnswers = false;
  });

  it("begins takeover_after after the standbys' last probe, and fails the health checks", async () => {
    const { watches, suspension } = watched();
    await pass(990);
    expect(suspension.active).toBe(false);
    await pass(20);
    expect([suspension.active, watches.isolated, watches.reachesStandbys]).toEqual([
      true,
      true,
      false,
    ]);
  });

  it('precedes the report of a starvation, which lasts until the votes are due', async () => {
    etcdAnswers = true;
    let ratio: number | undefined = 80;
    const { watches, suspension } = watched({ starvation: () => ratio });
    const probed = () => [
      watches.probedBy('n2').cpuWaitRatio,
      suspension.active,
      watches.awaitsVotes,
    ];
    expect(probed()).toEqual([80, true, true]);
    ratio = undefined;
    await pass(4900);
    expect(probed()).toEqual([80, true, true]);
    await pass(100);
    suspension.active = false;
    expect(probed()).toEqual([undefined, false, false]);
    ratio = 90;
    expect(probed()).toEqual([90, false, false]);
  });

  it.each([
    ['no takeover is possible', { view: cluster({ sync: null }) }],
    ['a switchover has begun', { runsJob: true }],
  ])('spares a starved leader if %s', (_if, options) => {
    const { watches, suspension } = watched({ starvation: () => 80, ...options });
    expect([watches.probedBy('n2').cpuWaitRatio, suspension.active]).toEqual([80, false]);
  });

  it('begins when a standby knows a successor', async () => {
    const { suspension } = watched({ accepting: ['n2'], told: [peer('n2', 1, { claimed: 2 })] });
    await pass(1000);
    expect(suspension.active).toBe(true);
  });

  it.each([
    ['the standbys are starved', { accepting: ['n2', 'n3'], told: [silent('n2'), silent('n3')] }],
    ['too few standbys for a takeover are lost', { accepting: ['n3'] }],
    ['the leader relies on failsafe mode', { needed: false }],
  ])('does not begin if %s', async (_, options) => {
    const { suspension } = watched(options);
    await pass(5000);
    expect(suspension.active).toBe(false);
  });

  it.each([
    ['begins', 'were held up', true],
    ['does not begin', 'were not held up', false],
  ])(
    '%s when the probes stop on a network that passes handshakes, and commits %s',
    async (_, __, held) => {
      const { watches, suspension } = watched({ accepting: ['n2', 'n3'], held });
      for (let round = 0; round < 12; round += 1) {
        await pass(250);
        for (const standby of ['n2', 'n3']) watches.probedBy(standby);
      }
      expect(suspension.active).toBe(false);
      await pass(1010);
      expect(suspension.active).toBe(held);
    },
  );

  it('does not begin if etcd answers', async () => {
    etcdAnswers = true;
    const { suspension } = watched();
    await pass(5000);
    expect(suspension.active).toBe(false);
  });

  it('does not count a stall of this daemon', async () => {
    const { suspension } = watched();
    await pass(505);
    clock.advance(5000);
    await pass(200);
    expect(suspension.active).toBe(false);
  });
});
