/** Which servers an observation queries: only those that matter, and each once (rules F3, F4). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { NO_MEMBERS, rememberMembers } from '../../../src/core/memory/former-members.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type {
  ClusterView,
  JobState,
  PeerFacts,
  PostgresFacts,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import {
  beginObservation,
  completeObservation,
  type Sources,
} from '../../../src/ha/observe/observe.ts';
import type { LeaseLife } from '../../../src/store/store.ts';
import * as given from '../../core/observations.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const history = async () => ({ entries: [], writtenAt: null });

const handover = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 9 };
const failover = { leader: 'n2', candidate: 'n3', scheduledAt: null, modRevision: 9 };
const leading = { name: 'n2', leaseId: 'lease-n2', createRevision: 5, modRevision: 5 };
const standby = given.running(given.standbySql());
const EMPTIED = { initialize: { kind: 'absent' }, history: null, timelines: null } as const;

type Mode = Settings['synchronousMode'];

/** Names of the members that n2 asks. */
async function asked(
  cluster: ClusterView,
  postgres: PostgresFacts = standby,
  job: JobState | null = null,
  leaderlessMs = 0,
  synchronousMode: Mode = 'off',
  leaseRemaining = async (_leaseId: string): Promise<LeaseLife> => ({ leftMs: 0, ttlMs: 0 }),
  members: Memory['members'] = NO_MEMBERS,
): Promise<readonly string[]> {
  const names: string[] = [];
  const clock = new ManualClock();
  const sources = {
    clock,
    store: { leaseRemaining },
    postgres: { observe: async () => postgres, askUpstream: async () => given.upstream(), history },
    peers: {
      ask: async (members: readonly { readonly name: string }[]) => {
        names.push(...members.map(({ name }) => name));
        return [];
      },
    },
  } as unknown as Sources;
  const now = clock.now();
  const seen = { since: now, now, cluster: given.known(cluster), postgres };
  await completeObservation(sources, seen, {
    name: 'n2',
    settings: given.settings({ synchronousMode }),
    lease: given.ownLease('n2'),
    job,
    request: null,
    scheduledRestart: null,
    promise: null,
    stopping: false,
    watchdogFailure: null,
    memory: given.memory({ members, lastRole: 'replica', leaderlessSince: now - leaderlessMs }),
  });
  return names;
}

const seen = (before: Memory['members'], now: number, cluster: ClusterView) =>
  rememberMembers(before, given.known(cluster), now, 30_000);

describe('peers', () => {
  it('are not asked while there is a leader', async () => {
    expect(await asked(given.cluster())).toEqual([]);
  });

  it('are asked in a race', async () => {
    expect(await asked(given.leaderless())).toEqual(['n3']);
  });

  it('are asked also where all keys were deleted, and they have written none yet', async () => {
    const members = seen(
      seen(NO_MEMBERS, 0, given.leaderless()),
      1000,
      given.leaderless({ ...EMPTIED, members: [] }),
    );
    const cluster = given.leaderless({ ...EMPTIED, members: [given.member('n2')] });
    expect(await asked(cluster, standby, null, 0, 'off', undefined, members)).toContain('n3');
    const primary = given.running(given.primarySql());
    expect(await asked(cluster, primary, null, 0, 'off', undefined, members)).toEqual([]);
    // A member whose key has expired is down, and would only delay the race.
    const gone = given.leaderless({ members: [given.member('n2')] });
    expect(Object.keys(seen(members, 2000, gone).urls)).toEqual(['n2']);
  });

  it('are asked without a key where that is the last leader, whose lease may have been revoked while it leads', async () => {
    const gone = { members: [given.member('n2'), given.member('n3')] };
    const led = seen(NO_MEMBERS, 0, given.cluster());
    const members = seen(led, 1000, given.leaderless(gone));
    const named = (change: Partial<ClusterView>) =>
      asked(given.leaderless({ ...gone, ...change }), standby, null, 0, 'off', undefined, members);
    expect(await named({})).toEqual(['n3', 'n1']);
    expect(await named({ handover: { ...handover, candidate: null } })).toEqual(['n3']);
  });

  it('are asked without a key by a member that could not read etcd for half a ttl', () => {
    const alone = given.leaderless({ members: [given.member('n2')] });
    const before = seen(NO_MEMBERS, 0, given.leaderless());
    const names = (at: number, then = before) => Object.keys(seen(then, at, alone).urls);
    expect(names(14_999)).toEqual(['n2']);
    expect(names(15_000)).toEqual(['n2', 'n3']);
    const back = seen(before, 30_000, alone);
    expect(names(44_000, back)).toHaveLength(2);
    const later = seen(seen(back, 44_000, alone), 58_000, alone);
    expect(names(60_000, later)).toEqual(['n2']);
  });

  it('are asked by a member that is named in the leader key but runs no primary', async () => {
    const cluster = given.cluster({ leader: leading });
    expect(await asked(cluster)).toContain('n3');
    expect(await asked(cluster, given.running(given.primarySql()))).toEqual([]);
  });

  it('are asked by a leader before a switchover, and by no other member', async () => {
    const primary = given.running(given.primarySql());
    const members = given.cluster().members.filter(({ name }) => name !== 'n1');
    expect(await asked(given.cluster({ leader: leading, members, failover }), primary)).toEqual([
      'n3',
    ]);
    expect(await asked(given.cluster({ failover }))).toEqual([]);
  });

  it('are asked for a scheduled switchover only when its time is near', async () => {
    const primary = given.running(given.primarySql());
    const wall = new ManualClock().wall().getTime();
    const scheduled = (inMs: number): Promise<readonly string[]> => {
      const scheduledAt = new Date(wall + inMs).toISOString();
      const cluster = given.cluster({ leader: leading, failover: { ...failover, scheduledAt } });
      return asked(cluster, primary);
    };
    expect(await scheduled(3_600_000)).toEqual([]);
    expect(await scheduled(10_000)).toContain('n3');
    expect(await scheduled(-1000)).toContain('n3');
  });

  it('are not asked by the named candidate if it has all WAL', async () => {
    expect(await asked(given.leaderless({ handover }))).toEqual([]);
    const short = { ...handover, floorLsn: 5001 };
    expect(await asked(given.leaderless({ handover: short }))).toEqual(['n3']);
    const blind = { ...handover, floorLsn: null };
    expect(await asked(given.leaderless({ handover: blind }))).toEqual(['n3']);
    const former = { ...handover, leader: 'n9' };
    expect(await asked(given.leaderless({ handover: former }))).toEqual(['n3']);
  });

  it('are not asked by the named candidate if /sync guarantees that it has every commit', async () => {
    const blind = { ...handover, floorLsn: null };
    const sync = { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 };
    const named = (mode: Mode, change: Partial<ClusterView> = {}): Promise<readonly string[]> =>
      asked(given.leaderless({ handover: blind, sync, ...change }), standby, null, 0, mode);
    expect(await named('on')).toEqual([]);
    expect(await named('off')).toEqual(['n3']);
    expect(await named('on', { sync: null })).toEqual(['n3']);
    expect(await named('on', { sync: { ...sync, standbys: ['n3'] } })).toEqual(['n3']);
    expect(await named('on', { failover })).toEqual(['n3']);
    expect(await named('on', { handover: { ...blind, candidate: null } })).toEqual(['n3']);
    const votes = { ...sync, standbys: ['n2', 'n3'], quorum: 1 };
    expect(await named('quorum', { sync: votes })).toEqual(['n3']);
  });

  it('are left alone for the first second when one of them was named', async () => {
    const other = { ...handover, candidate: 'n3' };
    const since = (ms: number): Promise<readonly string[]> =>
      asked(given.leaderless({ handover: other }), standby, null, ms);
    expect(await since(999)).toEqual([]);
    expect(await since(1000)).toEqual(['n3']);
    const requested = given.leaderless({
      handover: other,
      failover: { ...failover, leader: 'n1' },
    });
    expect(await asked(requested)).toEqual([]);
    const gone = given.leaderless({ handover: { ...other, candidate: 'n9' } });
    expect(await asked(gone)).toEqual(['n3']);
    expect(await asked({ ...given.leaderless({ handover: other }), failover })).toEqual(['n3']);
  });

  it('are not asked while a job runs', async () => {
    const job = { ...given.ended('promote', true), outcome: null };
    expect(await asked(given.leaderless(), standby, job)).toEqual([]);
  });
});

it('a daemon that was frozen asks its peers again, as an unresponsive one may be back', async () => {
  const clock = new ManualClock();
  const later = [given.silent('n3'), given.peer('n3', 9000)];
  let asked = 0;
  const ask = async (members: readonly unknown[]): Promise<readonly PeerFacts[]> => {
    if (members.length === 0) return [];
    if (asked === 0) clock.advance(14_000);
    return [later[asked++] ?? given.silent('n3')];
  };
  const leaseRemaining = async (): Promise<LeaseLife> => ({ leftMs: 0, ttlMs: 0 });
  const sources = { clock, store: { leaseRemaining }, postgres: {}, peers: { ask } };
  const cluster = given.known(given.leaderless());
  const seen = { since: 0, now: 0, cluster, postgres: standby };
  const { peers } = await completeObservation(
    sources as unknown as Sources,
    seen,
    given.contender(),
  );
  expect([asked, peers]).toEqual([2, [given.peer('n3', 9000)]]);
});

it('a daemon that was frozen during the observation reads etcd again', async () => {
  const clock = new ManualClock();
  const views = [given.leaderless(), given.cluster()];
  const read = async (): Promise<ClusterView | undefined> => views.shift();
  const observe = async (): Promise<PostgresFacts> => {
    clock.advance(8000);
    return standby;
  };
  const sources = { clock, store: { read }, postgres: { observe } } as unknown as Sources;
  const { cluster } = await beginObservation(sources, given.settings());
  expect(cluster).toEqual(given.known(given.cluster()));
});

it('in failsafe mode, PostgreSQL is observed again after a long wait for etcd', async () => {
  const clock = new ManualClock();
  const later = given.running(given.standbySql('n1', { replayLsn: 99_000 }));
  const answers = [standby, later];
  const read = async (): Promise<never> => {
    clock.advance(2000);
    throw new Error('no answer');
  };
  const sources = { clock, store: { read }, postgres: { observe: async () => answers.shift() } };
  const seen = await beginObservation(
    sources as unknown as Sources,
    given.settings({ failsafeMode: true }),
  );
  expect(seen.postgres).toBe(later);
});

describe('the lease of the last leader', () => {
  it.each([
    ['is asked about when its key has gone', null, ['lease-n1']],
    ['is not when it gave the key away: clients wait', handover, []],
    ['is asked about when that was another leader', { ...handover, leader: 'n9' }, ['lease-n1']],
  ])('%s', async (_what, marker, expected) => {
    const leases: string[] = [];
    const leaseRemaining = async (leaseId: string): Promise<LeaseLife> => {
      leases.push(leaseId);
      return { leftMs: 0, ttlMs: 0 };
    };
    await asked(given.leaderless({ handover: marker }), standby, null, 0, 'off', leaseRemaining);
    expect(leases).toEqual(expected);
  });
});

type Asking = Sources['postgres']['askUpstream'];

/** A leader that answers, and how it was asked. */
function asking() {
  const asked: Parameters<Asking>[2][] = [];
  const askUpstream: Asking = async (_upstream, _timeoutMs, how) => {
    asked.push(how);
    return given.upstream();
  };
  const clock = new ManualClock();
  const postgres = { askUpstream, history };
  return { asked, sources: { clock, store: {}, postgres, peers: {} } as unknown as Sources };
}

it.each([
  ['that is being promoted keeps the connection for the next look', 'replica', 2000],
  // Each cycle would renew the connection, which could keep the standby from the last free walsender.
  ['that leads does not', 'primary', 100],
] as const)('a leader %s', async (_what, role, expected) => {
  const { asked, sources } = asking();
  const members = [given.member('n1', { role }), given.member('n2')];
  const cluster = given.known(given.cluster({ members }));
  const seen = { since: 0, now: 0, cluster, postgres: standby };
  const memory = given.memory({ lastRole: 'replica', notStreamingSince: 0 });
  await completeObservation(sources, seen, given.replica({ memory }));
  expect(asked.map((how) => how?.keepMs)).toEqual([expected]);
});

it.each([
  [9_000, undefined],
  [10_000, 4000],
])(
  'a leader that a standby has got nothing from for %i ms is asked for WAL from %s on',
  async (forMs, expected) => {
    const { asked, sources } = asking();
    const sql = given.standbySql('n1', { walReceiver: null, receiveLsn: null, replayLsn: 4000 });
    const seen = {
      since: 0,
      now: 0,
      cluster: given.known(given.cluster()),
      postgres: given.running(sql),
    };
    const leaderAnswers = { name: 'n1', at: sources.clock.now(), forMs };
    const memory = given.memory({ lastRole: 'replica', notStreamingSince: 0, leaderAnswers });
    await completeObservation(sources, seen, given.replica({ memory }));
    expect(asked.map((how) => how?.walAt)).toEqual([expected]);
  },
);

it('a reinitialization of an empty data directory has its source asked too (S7)', async () => {
  const { sources } = asking();
  const postgres = given.emptyDirectory();
  const seen = { since: 0, now: 0, cluster: given.known(given.cluster()), postgres };
  const request = { do: 'reinitialize', id: 1, force: true, fromLeader: false } as const;
  const cancelled = given.ended('clone', false, given.copyOf('n1'), 'the clone was cancelled');
  const frame = given.replica({ request, job: cancelled });
  const observation = await completeObservation(sources, seen, frame);
  expect(observation.upstream.known).toBe(true);
  expect(decide(observation).steps).toMatchObject([
    { do: 'startJob', job: { kind: 'reinitialize' } },
  ]);
});

it('a reinitialize request waits for the leader despite a hint', async () => {
  const news = new AbortController();
  const askUpstream = async (): Promise<unknown> => {
    news.abort('changed: config');
    await new Promise((resolve) => setImmediate(resolve));
    return given.upstream();
  };
  const sources = {
    clock: new ManualClock(),
    store: {},
    postgres: { askUpstream, history },
    peers: {},
  };
  const seen = { since: 0, now: 0, cluster: given.known(given.cluster()), postgres: standby };
  const request = { do: 'reinitialize', id: 1, force: false, fromLeader: false } as const;
  const frame = given.replica({ request });
  const found = await completeObservation(sources as unknown as Sources, seen, frame, news.signal);
  expect(found.upstream.known).toBe(true);
});

it('a hint ends the wait for an unresponsive leader, whose key may have expired', async () => {
  const news = new AbortController();
  const askUpstream = (): Promise<never> => {
    news.abort('changed: leader');
    return new Promise(() => undefined);
  };
  const sources = { clock: new ManualClock(), store: {}, postgres: { askUpstream }, peers: {} };
  const seen = { since: 0, now: 0, cluster: given.known(given.cluster()), postgres: standby };
  const memory = given.memory({ lastRole: 'replica', notStreamingSince: 0 });
  const frame = given.replica({ memory });
  const found = await completeObservation(sources as unknown as Sources, seen, frame, news.signal);
  expect(found.upstream).toEqual(given.unknown('not waited for: changed: leader', 'abandoned'));
});

it.each([
  [99, true],
  [101, false],
])('with a stopped server and a hint, an answer after %i ms counts: %s', async (ms, counts) => {
  const clock = new ManualClock();
  const postgres = given.stopped('in production');
  const asked = Promise.withResolvers<void>();
  const askUpstream = (): Promise<unknown> => {
    asked.resolve();
    return clock.wait(ms).then(() => given.upstream());
  };
  const sources = { clock, postgres: { askUpstream, history, observe: async () => postgres } };
  const seen = { since: 0, now: 0, cluster: given.known(given.cluster()), postgres };
  const news = AbortSignal.abort('a lease was granted');
  const found = completeObservation(sources as unknown as Sources, seen, given.replica(), news);
  await asked.promise;
  await clock.advance(100);
  expect((await found).upstream.known).toBe(counts);
});
