/** Maintenance mode, rule by rule. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { newMemory, remember } from '../../../src/core/memory/memory.ts';
import type { LastLeader } from '../../../src/core/model/dcs-records.ts';
import type { Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const PAUSED = given.settings({ paused: true });
const leader = (change: Partial<Observation> = {}) => given.leader({ settings: PAUSED, ...change });
const replica = (change: Partial<Observation> = {}) =>
  given.replica({ settings: PAUSED, ...change });
const contender = (change: Partial<Observation> = {}) =>
  given.contender({ settings: PAUSED, ...change });
const without = (name: string) => given.primarySql().slots.filter((slot) => slot.name !== name);

const cases: readonly Case[] = [
  {
    given: 'the leader',
    observation: leader(),
    rule: 'paused.keep',
    steps: [],
    because: 'it holds the key and changes nothing',
  },
  {
    given: 'a leader whose lease is over',
    observation: leader({ lease: given.leaderLease({ deadline: given.NOW - 1 }) }),
    rule: 'paused.keep',
    steps: [],
    because: 'in pause the deadline is not in force (S1)',
  },
  {
    given: 'a primary while another member holds the key',
    observation: leader({
      cluster: given.known(
        given.cluster({ leader: { name: 'n2', leaseId: 'l', createRevision: 9, modRevision: 9 } }),
      ),
      lease: given.ownLease('n1'),
    }),
    rule: 'paused.keep',
    steps: [],
    because: 'it continues to run as primary without lock',
  },
  {
    given: 'a primary whose key is on the lease of its previous run',
    observation: leader({
      lease: given.ownLease('new'),
      memory: given.memory({ formerLeaseIds: ['lease-n1'] }),
    }),
    rule: 'lead.take-over',
    steps: ['takeOver'],
    because: 'at the end of the pause it has to be confirmed (S1)',
  },
  {
    given: 'a primary while the key is free',
    observation: leader({
      cluster: given.known(given.leaderless({ members: [given.member('n1')] })),
      lease: given.ownLease('n1'),
    }),
    rule: 'paused.keep',
    steps: [{ do: 'campaign', claim: null }],
    because: 'its cluster is its own',
  },
  {
    given: 'a leader without /initialize and /config',
    observation: leader({
      cluster: given.known(
        given.cluster({ initialize: { kind: 'absent' }, config: { kind: 'absent' } }),
      ),
    }),
    rule: 'paused.keep',
    steps: ['writeInitialize', 'writeConfig'],
    because: 'the owner of the key writes them in pause too',
  },
  {
    given: 'a leader with a new member',
    observation: leader({
      postgres: given.running(given.primarySql({ slots: without('n3') })),
    }),
    rule: 'paused.keep',
    steps: ['slots'],
    because: 'slots are synchronised, and only unknown ones not dropped',
  },
  {
    given: 'a leader of another cluster',
    observation: leader({
      cluster: given.known(
        given.cluster({
          initialize: { kind: 'initialized', systemIdentifier: '7', modRevision: 2 },
        }),
      ),
    }),
    rule: 'join.other-cluster',
    steps: ['resign'],
    because: 'it warns and releases the key, and does not end',
  },
  {
    given: 'a replica of another cluster',
    observation: replica({
      cluster: given.known(
        given.cluster({
          initialize: { kind: 'initialized', systemIdentifier: '7', modRevision: 2 },
        }),
      ),
    }),
    rule: 'join.other-cluster',
    steps: [],
    because: 'it warns, and does not end',
  },
  {
    given: 'a leader whose PostgreSQL was stopped by hand',
    observation: leader({ postgres: given.stopped('shut down') }),
    rule: 'paused.release',
    steps: [{ do: 'resign', floorLsn: 4000, timeline: 1, candidate: 'n1' }],
    because: 'nobody can be served by this key',
  },
  {
    given: 'a leader whose PostgreSQL was made a standby by hand',
    observation: leader({ postgres: given.running(given.standbySql('n2')) }),
    rule: 'paused.release',
    steps: ['resign'],
    because: 'the owner that is no primary deletes the key',
  },
  {
    given: 'a leader whose PostgreSQL gives no answer',
    observation: leader({
      postgres: given.running(given.primarySql(), { sql: given.unknown('timeout') }),
    }),
    rule: 'paused.wait',
    steps: [],
    because: 'unknown is not stopped (S4)',
  },
  {
    given: 'a replica whose PostgreSQL was stopped by hand',
    observation: replica({ postgres: given.stopped('shut down in recovery') }),
    rule: 'paused.wait',
    steps: [],
    because: 'the operator stopped it on purpose',
  },
  {
    given: 'an empty data directory with a leader to clone from',
    observation: replica({ postgres: given.emptyDirectory() }),
    rule: 'join.wait-for-leader',
    steps: [],
    because: 'paused: running with empty data directory',
  },
  {
    given: 'an empty etcd and an empty data directory',
    observation: contender({
      cluster: given.known(given.leaderless({ initialize: { kind: 'absent' }, members: [] })),
      postgres: given.emptyDirectory(),
    }),
    rule: 'join.wait-for-leader',
    steps: [],
    because: 'nothing is bootstrapped in pause',
  },
  {
    given: 'a leader whose data directory is gone',
    observation: leader({ postgres: given.emptyDirectory() }),
    rule: 'join.lost-directory',
    steps: ['killEverything', 'resign'],
    because: 'the owner releases the key',
  },
  {
    given: 'a replica while no member leads',
    observation: contender(),
    rule: 'paused.wait',
    steps: [],
    because: 'no member is elected',
  },
  {
    given: 'a replica that an operator named, and that a primary without its daemon sends WAL to',
    observation: contender({
      cluster: given.known(
        given.leaderless({
          failover: { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 4 },
        }),
      ),
    }),
    rule: 'paused.candidate',
    steps: [],
    because: 'in pause it writes on without a lease (S1)',
  },
  {
    given: 'a replica that an operator named while no member leads',
    observation: contender({
      postgres: given.running(given.standbySql('n1', { walReceiver: null })),
      cluster: given.known(
        given.leaderless({
          failover: { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 4 },
        }),
      ),
    }),
    rule: 'paused.candidate',
    steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
    because: 'what an operator asks for is done',
  },
  {
    given: 'another replica than the one that an operator named',
    observation: contender({
      cluster: given.known(
        given.leaderless({
          failover: { leader: null, candidate: 'n3', scheduledAt: null, modRevision: 4 },
        }),
      ),
    }),
    rule: 'paused.wait',
    steps: [],
    because: 'it is not its turn',
  },
  {
    given: 'a replica that streams',
    observation: replica(),
    rule: 'paused.follow',
    steps: [],
    because: 'there is nothing to do',
  },
  {
    given: 'a replica whose leader is another now',
    observation: replica({ postgres: given.running(given.standbySql('n3')) }),
    rule: 'paused.follow',
    steps: [{ do: 'follow', upstream: { name: 'n1' } }],
    because: 'following by a reload interrupts nothing',
  },
  {
    given: 'a replica whose slots lag behind those of the leader',
    observation: replica({
      postgres: given.running(
        given.standbySql('n1', {
          slots: ['n1', 'n3'].map((name) => ({
            name,
            type: 'physical',
            active: false,
            restartLsn: 1000,
          })),
        }),
      ),
    }),
    rule: 'paused.follow',
    steps: ['slots'],
    because: 'they would keep WAL for as long as the pause lasts',
  },
  {
    given: 'a primary without a view of etcd, its lease over',
    observation: leader({
      cluster: given.unknown('no endpoint answers'),
      lease: given.leaderLease({ deadline: given.NOW - 1 }),
    }),
    rule: 'blind.wait',
    steps: [],
    because: 'paused: nothing',
  },
  {
    given: 'a switchover without a candidate',
    observation: leader({
      cluster: given.known(
        given.cluster({
          failover: { leader: 'n1', candidate: null, scheduledAt: null, modRevision: 9 },
        }),
      ),
    }),
    rule: 'hand-over.refused',
    steps: ['clearFailover'],
    because: 'in pause only a named candidate',
  },
  {
    given: 'a switchover that is scheduled and due',
    observation: leader({
      cluster: given.known(
        given.cluster({
          failover: {
            leader: 'n1',
            candidate: 'n2',
            scheduledAt: new Date(given.WALL_NOW).toISOString(),
            modRevision: 9,
          },
        }),
      ),
    }),
    rule: 'paused.keep',
    steps: [],
    because: 'schedules are ignored while paused',
  },
  {
    given: 'a leader that is told to stop',
    observation: leader({ stopping: true }),
    rule: 'leave.paused',
    steps: [{ do: 'exit', code: 0 }],
    because: 'PostgreSQL and leader key stay',
  },
];

describe('in pause', () => itDecides(cases));

const LAST = { ...given.LAST_LEADER, paused: true };

describe('after a pause', () => {
  const server = { name: 'n1', host: '10.0.0.1', port: 5432 };
  const longAgo = (answeredAt: number | null, lastLeader: LastLeader = LAST) =>
    given.memory({
      lastRole: 'replica',
      lastLeader,
      lastPrimary: { name: 'n1', server, isFenced: false, answeredAt },
      leaderlessSince: given.NOW - 600_000,
    });
  const resumed = (pause: boolean | null, change: Partial<Observation> = {}): Observation =>
    given.contender({
      postgres: given.running(given.standbySql('n1', { walReceiver: null })),
      cluster: given.known(
        given.leaderless({
          members: [
            ...(pause === null ? [] : [given.member('n1', { role: 'primary', pause })]),
            given.member('n2'),
            given.member('n3'),
          ],
        }),
      ),
      memory: given.memory({
        lastRole: 'replica',
        lastLeader: LAST,
        leaderlessSince: given.NOW - 1000,
      }),
      ...change,
    });

  itDecides([
    {
      given: 'a leader that still says it is paused',
      observation: resumed(true),
      rule: 'campaign.still-paused',
      steps: [],
      because: 'nothing stops its writes',
    },
    {
      given: 'a leader that was paused when it was last heard of',
      observation: resumed(null),
      rule: 'campaign.still-paused',
      steps: [],
      because: 'it may be cut off, and believe in the pause',
    },
    {
      given: 'a leader that has resumed',
      observation: resumed(false),
      rule: 'campaign.race',
      steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
      because: 'its fence is armed again',
    },
    {
      given: 'a leader that was not heard of for a ttl',
      observation: resumed(null, {
        memory: given.memory({
          lastRole: 'replica',
          lastLeader: LAST,
          leaderlessSince: given.NOW - 30_001,
        }),
      }),
      rule: 'campaign.race',
      steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
      because: 'somebody has to lead',
    },
    {
      given: 'a primary that answers long after its daemon has stopped',
      observation: resumed(null, {
        memory: longAgo(null, given.LAST_LEADER),
        unfencedPrimary: server,
      }),
      rule: 'campaign.still-paused',
      steps: [],
      because: 'nothing would ever stop it',
    },
    {
      given: 'such a primary that refuses the query, but sends WAL',
      observation: resumed(null, {
        memory: longAgo(null),
        postgres: given.running(given.standbySql('n1')),
      }),
      rule: 'campaign.still-paused',
      steps: [],
      because: 'it runs',
    },
    {
      given: 'such a primary that has missed one query',
      observation: resumed(null, { memory: longAgo(given.NOW - 3000) }),
      rule: 'campaign.still-paused',
      steps: [],
      because: 'a short fault of the network must not decide',
    },
    {
      given: 'such a primary that has not answered for a ttl',
      observation: resumed(null, { memory: longAgo(given.NOW - 30_001) }),
      rule: 'campaign.race',
      steps: [{ do: 'campaign', claim: 2 }, promotesTo(2)],
      because: 'it has been stopped, or its machine is lost',
    },
  ]);

  it('the last pause flag in its member key is remembered', () => {
    const memory = newMemory(0, { promotedHere: [], leaseId: null });
    const cycle = (pause: boolean | null) => ({
      now: 1,
      name: 'n2',
      cluster: given.known(
        given.cluster({
          members: pause === null ? [] : [given.member('n1', { role: 'primary', pause })],
        }),
      ),
      postgres: given.running(given.standbySql()),
      lease: given.ownLease('n2'),
      job: null,
      ended: null,
    });
    const paused = remember(memory, cycle(true));
    expect(paused.lastLeader?.paused).toBe(true);
    expect(remember(paused, cycle(null)).lastLeader?.paused).toBe(true);
    expect(remember(paused, cycle(false)).lastLeader?.paused).toBeUndefined();
  });

  it('the first decision is that of a cluster that never was paused', () => {
    expect(decide(given.leader()).rule).toBe('lead.steady');
  });
});

it('a leader that was shut down cleanly names itself, because it starts soon after the pause', () => {
  const { steps } = decide(leader({ postgres: given.stopped('shut down') }));
  const [resign] = steps;
  expect(resign).toMatchObject({ do: 'resign', candidate: 'n1' });
  expect(resign?.do === 'resign' && resign.floorLsn).toBeGreaterThan(0);
});

it('but it takes no key before the pause is over', () => {
  const handover = { leader: 'n2', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 9 };
  const lastLeader = { ...given.LAST_LEADER, name: 'n2', leaseId: null };
  const seen = {
    cluster: given.known(given.leaderless({ handover })),
    memory: given.memory({ lastLeader, lastRole: 'replica' }),
  };
  expect(decide(replica(seen)).steps).toEqual([]);
  const [step] = decide(replica({ ...seen, settings: given.settings() })).steps;
  expect(step?.do).toBe('campaign');
});
