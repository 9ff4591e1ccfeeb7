/** Which members `/sync` allows to be promoted (rule S5; field D37, D40). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type {
  ClusterView,
  Observation,
  PeerFacts,
  SyncContent,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)];

const key = (change: Partial<SyncContent> = {}): ClusterView['sync'] => ({
  leader: 'n1',
  standbys: ['n2'],
  quorum: 0,
  modRevision: 4,
  ...change,
});

interface Bent {
  readonly mode?: Settings['synchronousMode'];
  readonly settings?: Partial<Settings>;
  readonly sync?: ClusterView['sync'];
  readonly cluster?: Partial<ClusterView>;
  readonly peers?: readonly PeerFacts[];
  readonly receiving?: boolean;
  readonly timeline?: number;
}

/** n2 after n1 is gone; in quorum mode it has cut its walreceiver. */
function contender(bent: Bent): Observation {
  const { mode = 'on', receiving = mode === 'on' } = bent;
  const sql = given.standbySql('n1', {
    timeline: bent.timeline ?? 1,
    ...(receiving ? {} : { follows: false, walReceiver: null }),
  });
  return given.contender({
    settings: given.settings({ synchronousMode: mode, ...bent.settings }),
    cluster: given.known(given.leaderless({ sync: bent.sync ?? key(), ...bent.cluster })),
    postgres: given.running(sql),
    peers: bent.peers ?? [given.peer('n3', 5000)],
  });
}

const both = { standbys: ['n2', 'n3'], quorum: 1 };
const quorum = (bent: Bent): Observation => contender({ mode: 'quorum', sync: key(both), ...bent });

const priority: readonly Case[] = [
  {
    given: 'this member is named',
    observation: contender({}),
    rule: 'campaign.race',
    steps: race,
    because: 'it holds everything that was acknowledged',
  },
  {
    given: 'another member is named',
    observation: contender({ sync: key({ standbys: ['n3'] }), peers: [] }),
    rule: 'campaign.race',
    steps: [],
    because: 'this one may lack a commit, however long no member leads',
  },
  {
    given: 'nobody but the leader is named',
    observation: contender({ sync: key({ standbys: [] }) }),
    rule: 'campaign.race',
    steps: [],
    because: 'the leader acknowledged alone',
  },
  ...[5000, 5001].map((floorLsn) => ({
    given: `nobody but the leader is named, which has shut down at ${floorLsn}`,
    observation: contender({
      sync: key({ standbys: [] }),
      cluster: {
        handover: { leader: 'n1', floorLsn, timeline: 1, candidate: 'n2', modRevision: 9 },
      },
      peers: [],
    }),
    rule: 'campaign.race',
    steps: floorLsn > 5000 ? [] : race,
    because: 'a member with the shutdown checkpoint has every commit (F4)',
  })),
  {
    given: '/sync cannot be read',
    observation: contender({
      sync: { ...key(), leader: null, standbys: [], unreadable: true } as never,
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'S4: its guarantee is unknown',
  },
  {
    given: 'D37: no member of /sync is left, and an operator names this member',
    observation: contender({
      sync: key({ standbys: ['n3'] }),
      cluster: { failover: { leader: null, candidate: 'n2', scheduledAt: null, modRevision: 9 } },
      peers: [],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'the operator accepts the loss for this failover',
  },
  {
    given: 'D40: a named member on an older timeline, with check_timeline',
    observation: contender({
      settings: { checkTimeline: true },
      cluster: { history: [{ timeline: 1, switchLsn: 4000, reason: '' }] },
      peers: [],
    }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, 'setSynchronousNames', promotesTo(3)],
    because: 'had a commit been acknowledged on the later one, /sync would not name it',
  },
  {
    given: 'D40: a named member far behind what the leader had written',
    observation: contender({
      cluster: { status: { optime: 9_000_000, slots: { ghost: 1 }, retainSlots: [] } },
      peers: [],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'what was written and not acknowledged counts for nothing',
  },
  {
    given: 'the former leader is a standby now, and ahead',
    observation: contender({ peers: [given.peer('n1', 6000)] }),
    rule: 'campaign.race',
    steps: race,
    because: 'it may have written more than was ever acknowledged',
  },
  {
    given: 'another named member is ahead',
    observation: contender({
      sync: key({ standbys: ['n2', 'n3'] }),
      peers: [given.peer('n3', 5001)],
    }),
    rule: 'campaign.stand-still',
    steps: [{ do: 'follow', upstream: null }],
    because: 'both hold everything, and what was read there stays readable',
  },
];

const byVotes: readonly Case[] = [
  {
    given: 'no member leads, and this standby still receives',
    observation: quorum({ receiving: true }),
    rule: 'campaign.promise',
    steps: [{ do: 'follow', upstream: null }],
    because: 'a voter must confirm nothing more to the old primary',
  },
  {
    given: 'a voter that is not ahead, and receives nothing any more',
    observation: quorum({}),
    rule: 'campaign.race',
    steps: race,
    because: 'two of three hold, together, everything',
  },
  {
    given: 'a voter that still receives',
    observation: quorum({ peers: [given.peer('n3', 5000, { receiving: true })] }),
    rule: 'campaign.race',
    steps: [],
    because: 'it could acknowledge more to the former leader after it was asked',
  },
  {
    given: 'a voter that gives no answer',
    observation: quorum({ peers: [given.silent('n3')] }),
    rule: 'campaign.race',
    steps: [],
    because: 'it may be the only one that holds the last commit',
  },
  {
    given: 'a voter that is ahead, and may not lead itself',
    observation: quorum({
      peers: [given.peer('n3', 5001, { tags: { ...given.plainTags, nofailover: true } })],
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'its extra WAL may have been acknowledged',
  },
  {
    given: 'the former leader as the only other voter, behind',
    observation: quorum({ peers: [given.peer('n1', 5000)] }),
    rule: 'campaign.race',
    steps: race,
    because: 'it is a voter',
  },
  {
    given: 'no voter itself, with one vote',
    observation: quorum({ sync: key({ standbys: ['n3', 'n4'], quorum: 1 }) }),
    rule: 'campaign.race',
    steps: [],
    because: 'its own WAL counts for nothing, so it needs one more',
  },
  {
    given: 'the leader of /sync itself, which comes back as a standby',
    observation: quorum({ sync: key({ ...both, leader: 'n2' }), peers: [] }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'nothing was acknowledged without it',
  },
  {
    given: 'a switchover whose shutdown checkpoint this member has',
    observation: quorum({
      cluster: {
        handover: { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n2', modRevision: 9 },
      },
      peers: [given.silent('n3')],
    }),
    rule: 'campaign.race',
    steps: race,
    because: 'it has all that the leader ever wrote',
  },
  ...(
    [
      ['n2', 5000, 'campaign.race', race],
      ['n3', 5000, 'campaign.race', []],
      ['n2', 5001, 'campaign.promise', ['follow']],
      ['n3', null, 'campaign.promise', ['follow']],
    ] as const
  ).map(([candidate, floorLsn, rule, steps]) => ({
    given: `a connected standby, and a switchover to ${candidate} with the shutdown LSN ${floorLsn}`,
    observation: quorum({
      receiving: true,
      cluster: { handover: { leader: 'n1', floorLsn, timeline: 1, candidate, modRevision: 9 } },
    }),
    rule,
    steps,
    because: 'only a candidate without the shutdown checkpoint needs votes',
  })),
  {
    given: 'a leader that crashed and named this member',
    observation: quorum({
      cluster: {
        handover: { leader: 'n1', floorLsn: null, timeline: 1, candidate: 'n2', modRevision: 9 },
      },
      peers: [given.silent('n3')],
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'a named candidate still needs votes',
  },
];

describe('the race in priority mode', () => itDecides(priority));
describe('the race in quorum mode', () => itDecides(byVotes));

const crashed = (mode: Settings['synchronousMode'], sync: ClusterView['sync']): Observation =>
  given.leader({
    settings: given.settings({ synchronousMode: mode }),
    cluster: given.known(given.cluster({ sync })),
    postgres: given.stopped('in production'),
    memory: given.memory({ lastRole: 'primary', primaryDownSince: given.NOW - 10 }),
  });

describe('a leader whose PostgreSQL has crashed', () => {
  it('starts in place if /sync predates a restore, because its standbys would rely on it', () => {
    const former: ClusterView['sync'] = {
      ...{ leader: 'n1', standbys: ['n3'], quorum: 0 },
      ...{ modRevision: 4, former: 90, timeline: 1 },
    };
    expect(decide(crashed('on', former)).rule).toBe('lead.restart-in-place');
  });

  it('D39: switches over to the standby that holds everything, instead of starting in place', () => {
    const decision = decide(crashed('on', key({ standbys: ['n3'] })));
    expect(decision.rule).toBe('lead.sync-hand-over');
    expect(decision.steps).toEqual([
      { do: 'killEverything' },
      { do: 'markStandby' },
      { do: 'resign', floorLsn: null, timeline: null, candidate: 'n3' },
    ]);
  });

  it('is started in place by a daemon that has just begun: /sync may come from a backup', () => {
    const seen = crashed('on', key({ standbys: ['n3'] }));
    const begun = { ...seen, memory: { ...seen.memory, lastRole: null } };
    expect(decide(begun).rule).toBe('lead.restart-in-place');
  });

  it('names nobody where votes decide', () => {
    expect(decide(crashed('quorum', key(both))).steps).toContainEqual(
      expect.objectContaining({ do: 'resign', candidate: null }),
    );
  });

  it.each([
    ['no other member holds everything', 'on', key({ standbys: [] })],
    ['the member that does is absent', 'on', key({ standbys: ['n9'] })],
    ['there are not enough voters', 'quorum', key({ standbys: ['n2', 'n9'], quorum: 1 })],
    ['the mode is off', 'off', key({ standbys: ['n2'] })],
  ] as const)('starts in place when %s', (_why, mode, sync) => {
    expect(decide(crashed(mode, sync)).rule).toBe('lead.restart-in-place');
  });
});

describe('a member that /sync names leaves it first', () => {
  /** The member key in etcd asks for its removal from `/sync`. */
  const shown = (observation: Observation): Observation => {
    if (!observation.cluster.known) return observation;
    const { value } = observation.cluster;
    const others = value.members.filter(({ name }) => name !== 'n2');
    const own = given.member('n2', { tags: { ...given.plainTags, nosync: true } });
    return { ...observation, cluster: given.known({ ...value, members: [...others, own] }) };
  };
  const two = given.known(
    given.upstream({ timeline: 2, history: [{ timeline: 1, switchLsn: 4000, reason: '' }] }),
  );
  const diverged = (standbys: readonly string[], withdrawingSince: number | null): Observation =>
    given.replica({
      settings: given.settings({
        synchronousMode: 'on',
        removeDataDirectoryOnDivergedTimelines: true,
      }),
      cluster: given.known(
        given.cluster({
          sync: key({ standbys }),
          members: [
            given.member('n1', { role: 'primary', timeline: 2 }),
            given.member('n2'),
            given.member('n3'),
          ],
        }),
      ),
      postgres: given.stopped('shut down', { standbySignal: true }),
      upstream: two,
      memory: given.memory({ lastRole: 'primary', withdrawingSince }),
    });
  const empty = (standbys: readonly string[], withdrawingSince: number | null): Observation =>
    given.replica({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(
        given.cluster({
          sync: key({ standbys }),
          members: [
            given.member('n1', { role: 'primary' }),
            given.member('n3', { tags: { ...given.plainTags, clonefrom: true } }),
          ],
        }),
      ),
      postgres: given.emptyDirectory(),
      memory: given.memory({ withdrawingSince }),
    });
  const reinitialize = (
    standbys: readonly string[],
    withdrawingSince: number | null,
  ): Observation =>
    given.replica({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(given.cluster({ sync: key({ standbys }) })),
      upstream: given.known(given.upstream()),
      request: { do: 'reinitialize', id: 1, force: false, fromLeader: false },
      memory: given.memory({ lastRole: 'replica', withdrawingSince }),
    });
  const restarting = (
    standbys: readonly string[],
    withdrawingSince: number | null,
  ): Observation => {
    const filter = { role: null, olderThan: null, pendingOnly: false };
    return {
      ...reinitialize(standbys, withdrawingSince),
      request: { do: 'restart', id: 1, filter, timeoutMs: null },
    };
  };
  const stopping = (standbys: readonly string[], withdrawingSince: number | null): Observation =>
    given.replica({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(given.cluster({ sync: key({ standbys }) })),
      stopping: true,
      memory: given.memory({ lastRole: 'replica', withdrawingSince }),
    });

  it.each([
    ['rewind', diverged],
    ['clone', empty],
    ['reinitialize', reinitialize],
    ['stop', stopping],
    ['restart', restarting],
  ] as const)('before %s', (_what, bent) => {
    expect(decide(bent(['n2'], null)).steps).toEqual([{ do: 'withdraw' }]);
    expect(decide(bent(['n2'], given.NOW - 19_999)).steps).toEqual([{ do: 'withdraw' }]);
    expect(decide(shown(bent(['n2'], given.NOW - 20_000))).steps).toMatchObject([
      { do: 'startJob' },
    ]);
    expect(decide(shown(bent(['n2'], given.NOW - 19_999))).steps).toEqual([{ do: 'withdraw' }]);
    expect(decide(bent(['n3'], null)).steps).toMatchObject([{ do: 'startJob' }]);
  });

  it.each([
    ['rewind', diverged, ['withdraw']],
    ['clone', empty, ['withdraw']],
    ['reinitialize', reinitialize, ['withdraw']],
    ['stop', stopping, ['startJob']],
    ['restart', restarting, ['startJob']],
  ] as const)('%s while etcd cannot be written: the data stays', (_what, bent, steps) => {
    const { steps: done } = decide(bent(['n2'], given.NOW - 20_000));
    expect(done.map((step) => step.do)).toEqual(steps);
  });

  it('and copies from the leader itself, not out of an archive, as long as it is named', () => {
    const leader = { job: { from: { name: 'n1' }, basebackup: true } };
    expect(decide(shown(empty(['n2'], 1))).steps).toMatchObject([leader]);
    expect(decide(empty(['n3'], null)).steps).toMatchObject([{ job: { from: { name: 'n3' } } }]);
  });
});

it('takes the place of the former leader in /sync with its key', () => {
  expect(decide(contender({})).steps[0]).toEqual({
    do: 'campaign',
    claim: 2,
    sync: { content: { leader: 'n2', standbys: ['n1'], quorum: 0 }, modRevision: 4 },
  });
});
