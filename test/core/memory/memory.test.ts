/** What one HA cycle passes to the next, such as crashes (field D69) and failed requests (D28). */
import { describe, expect, it, test } from 'vitest';
import type { CycleObservation } from '../../../src/core/memory/cycle.ts';
import { newMemory, remember, rememberAnswer } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { LeaseFacts, PostgresFacts, WalSenderFacts } from '../../../src/core/model/model.ts';
import { after, down, ended, look, up } from '../../support/cycles.ts';
import * as given from '../observations.ts';
import { sender } from '../sync/synchronous-scenes.ts';

it('detects a reboot since the lease was recorded', () => {
  const since = (leaseBoot?: string) =>
    newMemory(0, { promotedHere: [], leaseId: '7', leaseBoot }, 'this').rebooted;
  expect([since(), since('this'), since('other')]).toEqual([false, false, true]);
});
it('recognizes a Tenure leader from tenure/elected while its member key is missing', () => {
  const leader = { name: 'n2', leaseId: '7', createRevision: 9, modRevision: 9 };
  const led = (elected: string): boolean | undefined => {
    const cluster = given.cluster({
      leader,
      members: [given.member('n1')],
      elected: { ...leader, leaseId: elected },
    });
    return after([look(1, up(10), { cluster: given.known(cluster) })]).lastLeader?.tenure;
  };
  expect([led('7'), led('6')]).toEqual([true, false]);
});

it('keeps the ttl of the last leader', () => {
  const free = { cluster: given.known(given.leaderless()), ttlMs: 5000 };
  const looks = [look(1, up(10), { ttlMs: 15_000 }), look(2, up(10), free)];
  expect(after(looks).lastLeader?.ttlMs).toBe(15_000);
});

it('detects a restored leader key of this member after another member replaced it', () => {
  const disk = {
    ...{ promotedHere: [], leaseId: '7' },
    succeeded: { name: 'n2', checkpointLsn: 4000 },
  };
  const leader = { name: 'n1', leaseId: '7', createRevision: 9, modRevision: 9 };
  const cluster = given.known(given.cluster({ leader }));
  const found = (own: LeaseFacts, checkpointLsn = 4000): Memory['store'] => {
    const control = given.known(given.control({ checkpointLsn }));
    const stopped = given.stopped('shut down', { control });
    return remember(newMemory(0, disk), look(5, stopped, { cluster, lease: own })).store;
  };
  expect(found(given.ownLease('n1'))).toMatchObject({ since: 5, leader: 'n2', leaderKey: 9 });
  expect(found(given.ownLease('n1'), 4800)).toMatchObject({ since: null });
  expect(found(given.leaderLease())).toMatchObject({ since: null });
});

it('a leader that was cut off before it proved its key may have lost it', () => {
  const lease = given.leaderLease({ deadline: null });
  const lapsed = (cluster: CycleObservation['cluster']): boolean =>
    after([look(1, up(10), { lease, cluster }), look(2, up(10), { lease })]).lapsed;
  expect(lapsed({ known: false, why: 'no answer in time' })).toBe(true);
  expect(lapsed(given.known(given.cluster()))).toBe(false);
});

it('dates standby activity from the PostgreSQL query, not from a slow etcd response', () => {
  const sql = given.primarySql({ commitsWait: true });
  const { streaming } = after([look(9000, given.running(sql), { since: 7000 })]);
  const { lookedAt, primarySince, waitingSince } = streaming;
  expect([lookedAt, primarySince, waitingSince]).toEqual([7000, 7000, 7000]);
});

it('a standby counts as missing from when that was first seen, however old the previous cycle is', () => {
  const primary = (walSenders: readonly WalSenderFacts[]): PostgresFacts =>
    given.running(given.primarySql({ walSenders }));
  const looks = [
    look(1000, primary([sender('n2')])),
    look(9000, primary([])),
    look(9250, primary([])),
  ];
  expect(after(looks).streaming.standbys.n2?.streamingAt).toBe(9000);
  // The daemon was frozen during the observation, so the answer may date from any moment of it.
  const stood = [look(1000, primary([sender('n2')])), look(9000, primary([]), { since: 1250 })];
  expect(after(stood).streaming.standbys.n2?.streamingAt).toBe(9000);
});

it('memberSince restarts at the end of an etcd outage', () => {
  const outage = { cluster: given.unknown('no answer in time') };
  const looks = [look(1000, up(10)), look(2000, up(10)), look(9000, up(10), outage)];
  expect(after(looks.slice(0, 2)).memberSince).toBe(1000);
  expect(after([...looks, look(9500, up(10)), look(9750, up(10))]).memberSince).toBe(9500);
});

it('memberSince restarts on a new lease, because the key was missing between two cycles', () => {
  const members = [given.member('n1', { leaseId: 'another' })];
  const anew = { cluster: given.known(given.cluster({ members })) };
  const looks = [look(1000, up(10)), look(3000, up(10), anew), look(3200, up(10), anew)];
  expect(after(looks).memberSince).toBe(3000);
});

describe('crashes', () => {
  it('D69: each unplanned exit of a primary counts once', () => {
    const looks = [
      look(1, up(10)),
      look(2, down),
      look(3, down),
      look(4, up(11), { ended: ended('start') }),
      look(5, down),
    ];
    expect(after(looks).crashes).toEqual([2, 5]);
  });

  it('D69: an exit before the first cycle after the start counts too', () => {
    const looks = [look(1, up(10)), look(2, down), look(3, down, { ended: ended('start') })];
    expect(after(looks).crashes).toEqual([2, 3]);
  });

  it.each<[string, Partial<CycleObservation>]>([
    ['by a job in progress', { job: { ...ended('handover'), outcome: null } }],
    ['by a job that has ended', { ended: ended('stop') }],
    ['without a lease', { lease: given.ownLease('n1') }],
    ['by the fence, after the deadline', { lease: given.leaderLease({ deadline: 1 }) }],
  ])('an exit %s does not count', (_how, change) => {
    expect(after([look(1, up(10)), look(2, down, change)]).crashes).toEqual([]);
  });

  it('a clean shutdown by an operator does not count', () => {
    expect(after([look(1, up(10)), look(2, given.stopped('shut down'))]).crashes).toEqual([]);
  });

  it('a postmaster in an unknown state does not count', () => {
    const hidden = { ...down, postmaster: { kind: 'unknown', why: 'EIO' } as const };
    expect(after([look(1, up(10)), look(2, hidden), look(3, up(10))]).crashes).toEqual([]);
  });
});

describe('the last leader', () => {
  const seenBy = (members: readonly ReturnType<typeof given.member>[]): Memory =>
    after([look(1, down, { cluster: given.known(given.leaderless({ members })) })]);
  const n3 = given.member('n3', { role: 'primary', leaseId: 'lease-n3', timeline: 2 });

  it('is, for a daemon that has just started, the member that publishes primary under a live lease', () => {
    const older = given.member('n2', { role: 'primary', leaseId: 'lease-n2', timeline: 1 });
    expect(seenBy([older, n3]).lastLeader).toEqual({
      name: 'n3',
      leaseId: 'lease-n3',
      tenure: true,
      modRevision: 0,
    });
    expect(seenBy([{ ...n3, leaseId: null }]).lastLeader).toBeNull();
    expect(seenBy([{ ...n3, role: 'replica' }]).lastLeader).toBeNull();
    expect(seenBy([{ ...n3, name: 'n1' }]).lastLeader).toBeNull();
    expect(seenBy([{ ...n3, tenure: null }]).lastLeader).toMatchObject({ tenure: false });
  });

  it('is not replaced by a member key once it has been seen', () => {
    const leaderless = given.known(given.leaderless({ members: [n3] }));
    const looks = [look(1, up(10)), look(2, up(10), { cluster: leaderless })];
    expect(after(looks).lastLeader?.name).toBe('n1');
  });

  it('is a member that won and lost the key between two cycles, which restarts leaderlessSince', () => {
    const elected = { name: 'n2', leaseId: 'lease-n2', modRevision: 9 };
    const free = given.known(given.leaderless());
    const won = given.known(given.leaderless({ elected }));
    const looks = [look(1, up(10)), look(2, up(10), { cluster: free })];
    expect(after(looks)).toMatchObject({ lastLeader: { name: 'n1' }, leaderlessSince: 2 });
    expect(after([...looks, look(3, up(10), { cluster: won })])).toMatchObject({
      lastLeader: { name: 'n2', leaseId: 'lease-n2', tenure: true, modRevision: 9 },
      leaderlessSince: 3,
    });
    const again = [...looks, look(3, up(10), { cluster: won }), look(4, up(10), { cluster: won })];
    expect(after(again).leaderlessSince).toBe(3);
    expect(after([look(1, down, { cluster: won })]).lastLeader?.name).toBe('n2');
  });

  it.each<[string, string, number, string | undefined]>([
    ['a Patroni member was promoted since', 'n3', 3, undefined],
    ['it was promoted itself', 'n2', 2, 'n2'],
    ['what was promoted before it is all that is recorded', 'n3', 1, 'n2'],
  ])(
    'is, for a daemon that has just started, not the last winner if %s',
    (_what, leader, timeline, expected) => {
      const cluster = given.leaderless({
        elected: { name: 'n2', leaseId: 'lease-n2', modRevision: 9 },
        timelines: { claims: [[3, 'n2']], modRevision: 9 },
        history: [{ timeline, switchLsn: 5000, reason: '', leader }],
      });
      const { lastLeader } = after([look(1, down, { cluster: given.known(cluster) })]);
      expect(lastLeader?.name).toBe(expected);
    },
  );

  const emptied = given.known(given.leaderless({ initialize: { kind: 'absent' } }));
  it.each([
    ['the end of a pause', { paused: true }],
    ['the return of /initialize', { cluster: emptied }],
  ])('counts as missing from %s, because no member could replace it earlier', (_when, held) => {
    const cluster = given.known(given.leaderless());
    const before = [1, 2, 3].map((now) => look(now, up(10), { cluster, ...held }));
    expect(after(before).leaderlessSince).toBe(1);
    const looks = [...before, look(4, up(10), { cluster }), look(5, up(10), { cluster })];
    expect(after(looks).leaderlessSince).toBe(4);
  });

  it('is not an earlier winner than the one that was seen', () => {
    const elected = { name: 'n2', leaseId: 'lease-n2', modRevision: 4 };
    const free = given.known(given.leaderless({ elected }));
    const looks = [look(1, up(10)), look(2, up(10), { cluster: free })];
    expect(after(looks)).toMatchObject({ lastLeader: { name: 'n1' }, leaderlessSince: 2 });
  });
});

describe('a requested switchover', () => {
  it('is remembered when it failed, until another one has succeeded', () => {
    const failed = { ...given.ended('handover', false, '', 'missed'), request: 8 };
    const looks = [look(1, up(10)), look(2, down, { ended: failed })];
    expect(after(looks).failedHandover).toEqual({ request: 8, why: 'missed' });
    const again = { ...given.ended('handover', true), request: 9 };
    expect(after([...looks, look(3, down, { ended: again })]).failedHandover).toBeNull();
  });
});

test('a rewind that never ran is remembered as such', () => {
  const job = ended('rewind', false);
  const notBegun = {
    ...job,
    outcome: { ok: false, why: 'the guard', endedAt: 2, notBegun: true },
  } as const;
  expect(after([look(2, down, { ended: notBegun })]).failures).toEqual([
    { kind: 'rewind', at: 2, why: 'the guard', notBegun: true },
  ]);
  expect(after([look(2, down, { ended: job })]).failures[0]).not.toHaveProperty('notBegun');
});

describe('promotions that failed', () => {
  const standby = given.running(given.standbySql('n1', { walReceiver: null }));
  const free = { cluster: given.known(given.leaderless()), lease: given.ownLease('n1') };
  const failed = (at: number): CycleObservation => {
    const job = { ...ended('promote', false), outcome: { ok: false, why: '', endedAt: at } };
    return look(at, standby, { ...free, job, ended: job });
  };
  const tries = { ...ended('promote'), outcome: null };
  const three = [failed(60_000), failed(120_000), failed(180_000)];

  it('count while consecutive, however long each takes', () => {
    const between = look(170_000, standby, { ...free, job: tries });
    expect(after([...three.slice(0, 2), between, failed(180_000)]).failures).toHaveLength(3);
    expect(after([...three, look(209_999, standby, free)]).failures).toHaveLength(3);
  });

  it('expire after 30 s, even without a leader to stream from', () => {
    expect(after([...three, look(210_000, standby, free)]).failures).toEqual([]);
  });

  it.each([
    ['primary', 'n3', 0],
    ['replica', 'n1', 0],
    ['replica', 'n3', 3],
  ] as const)(
    'under another leader, a %s, with a failover to %s: %i are left',
    (role, candidate, left) => {
      const leader = { name: 'n2', leaseId: '7', createRevision: 9, modRevision: 9 };
      const failover = { leader: null, candidate, scheduledAt: null, modRevision: 9 };
      const members = [given.member('n2', { role })];
      const cluster = given.known(given.cluster({ leader, members, failover }));
      const next = look(181_000, standby, { ...free, cluster });
      expect(after([...three, next]).failures).toHaveLength(left);
    },
  );
});

test('the duration of a promotion does not count as downtime of the primary', () => {
  const standby = given.running(given.standbySql('n1'));
  const silent = {
    ...up(10),
    ready: 'no answer',
    sql: given.unknown('no answer in time'),
  } as const;
  const looks = [look(1, standby), look(9_000_000, silent, { ended: ended('promote') })];
  expect(after(looks).primaryDownSince).toBe(9_000_000);
  expect(after([...looks, look(9_000_500, silent)]).primaryDownSince).toBe(9_000_000);
});

test('failed rewinds and clones from one leader do not count under the next', () => {
  const led = (name: string) =>
    given.known(
      given.cluster({ leader: { name, leaseId: 'x', createRevision: 9, modRevision: 9 } }),
    );
  const failed = look(2, down, { cluster: led('n2'), ended: ended('rewind', false) });
  const still = look(60_000, down, { cluster: led('n2') });
  const next = look(60_001, down, { cluster: led('n3') });
  expect(after([failed, still]).failures).toHaveLength(1);
  expect(after([failed, still, next]).failures).toEqual([]);
  const clones = [2, 3, 4].map((now) => ({ ...failed, now, ended: ended('clone', false) }));
  expect(after([...clones, still]).failures).toHaveLength(3);
  expect(after([...clones, still, next]).failures).toHaveLength(1);
});

test('a standby is stuck while it is behind and receives nothing, whatever its walreceiver reports', () => {
  const at = (lsn: number, status: string | null): PostgresFacts => {
    const sql = given.standbySql('n1', { receiveLsn: lsn, replayLsn: lsn });
    const walReceiver = status === null ? null : sql.walReceiver;
    return given.running({ ...sql, walReceiver });
  };
  const optime = { optime: 9000, slots: {}, retainSlots: [] };
  const cluster = given.known(given.cluster({ status: optime }));
  const looks = [
    look(1, at(4000, null), { cluster }),
    look(2, at(4000, 'streaming'), { cluster }),
    look(3, at(4000, null), { cluster }),
  ];
  expect(after(looks).stranded).toEqual({ lsn: 4000, since: 1 });
  expect(after([...looks, look(4, down, { cluster })]).stranded).toEqual({ lsn: 4000, since: 1 });
  expect(after([...looks, look(4, at(5000, null), { cluster })]).stranded?.since).toBe(4);
  expect(after([...looks, look(4, at(9000, 'streaming'), { cluster })]).stranded).toBeNull();
});

test('a standby with WAL left to replay is not stuck, even if it receives nothing', () => {
  const optime = { optime: 2 ** 40, slots: {}, retainSlots: [] };
  const cluster = given.known(given.cluster({ status: optime }));
  const looks = (change: Parameters<typeof given.standbySql>[1]) =>
    [1, 600_000].map((at) => {
      const sql = { walReceiver: null, receiveLsn: 4400, replayLsn: 4000, ...change };
      return look(at, given.running(given.standbySql('n1', sql)), { cluster });
    });
  expect(after(looks({})).stranded).toEqual({ lsn: 4400, since: 1 });
  expect(after(looks({ replayPaused: true })).stranded).toBeNull();
  expect(after(looks({ receiveLsn: 2 ** 30 })).stranded).toBeNull();
  expect(after(looks({ applyDelayMs: 3_600_000 })).stranded).toBeNull();
  expect(after(looks({ applyDelayMs: 500_000 })).stranded).toEqual({ lsn: 4400, since: 600_000 });
});

test('a connection that the primary closes at once does not count as streaming', () => {
  const standby = (streams: boolean) =>
    given.running(given.standbySql('n1', streams ? {} : { walReceiver: null }));
  const looks = [standby(false), standby(true), standby(false)].map((one, at) => look(at + 1, one));
  expect(after(looks).notStreamingSince).toBe(1);
  const goesOn = [standby(true), standby(true)].map((one, at) => look(at + 4, one));
  expect(after([...looks, ...goesOn]).notStreamingSince).toBeNull();
});

test('leaderAnswers runs from the first answer as a primary until an answer is missing', () => {
  const asked = (now: number, upstream: Parameters<typeof rememberAnswer>[1]['upstream']) =>
    given.replica({ now, upstream });
  const n1 = given.known(given.upstream());
  const looks = [
    asked(1, given.known(given.upstream({ inRecovery: true }))),
    asked(2, n1),
    asked(3, n1),
    asked(4, { known: false, why: 'no answer in time' }),
    asked(5, n1),
    asked(6, given.known(given.upstream({ name: 'n3' }))),
    asked(28_000, given.known(given.upstream({ name: 'n3' }))),
  ];
  let memory = given.memory();
  const forMs = looks.map((look) => {
    memory = rememberAnswer(memory, look);
    return memory.leaderAnswers?.forMs ?? null;
  });
  expect(forMs).toEqual([null, 0, 1, null, 0, 0, 5000]);
});

test('the last upstream and its start time are kept when the connection is lost', () => {
  const from = (host: string | null) =>
    given.running(given.standbySql(host ?? 'n1', host === null ? { walReceiver: null } : {}));
  const looks = ['n1', 'n1', null, 'n1', 'n3'].map((host, at) => look(at + 1, from(host)));
  const since = looks.map((_, index) => after(looks.slice(0, index + 1)).receiving?.since);
  expect(since).toEqual([1, 1, 1, 1, 5]);
});

it('a key that was proven again after the deadline may have been lost, even if no cycle saw that', () => {
  const down = { ...up(10), sql: { known: false, why: 'PostgreSQL does not run' } } as const;
  const seen = (
    now: number,
    revivals: number,
    postgres: CycleObservation['postgres'] = down,
  ): CycleObservation =>
    look(now, postgres, {
      lease: given.leaderLease({ revivals }),
      cluster: given.known(given.cluster()),
    });
  expect(after([seen(1, 0), seen(2, 0)]).lapsed).toBe(false);
  expect(after([seen(1, 0), seen(2, 1)]).lapsed).toBe(true);
  expect(after([seen(1, 0), seen(2, 1), seen(3, 1)]).lapsed).toBe(true);
  expect(after([seen(1, 0), seen(2, 1), seen(3, 1, up(10)), seen(4, 1)]).lapsed).toBe(false);
});
