/** n2 decides, with n3 beside it. Every daemon can fast-forward, and n1 was or still is the leader. */
import type { Memory } from '../../../src/core/model/memory.ts';
import type {
  ClusterView,
  Member,
  Observation,
  PeerFacts,
  SqlFacts,
} from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { parseTags } from '../../../src/core/model/tags.ts';
import type { Vote } from '../../../src/core/model/takeover.ts';
import type { Case, ExpectedStep } from '../decisions.ts';
import * as given from '../observations.ts';

const { NOW, peer } = given;
const tenure = { version: '1', incarnation: null, takeover: true } as const;
export const nofailover = parseTags({ nofailover: true });
export const paused = { bytes: 0, obstacle: 'paused' } as const;

export const members = (n3: Partial<Member> = {}): Member[] => [
  given.member('n1', { role: 'primary', tenure }),
  given.member('n2', { tenure }),
  given.member('n3', { tenure, ...n3 }),
];

export const listing = (standbys: string[], quorum = 0): Pick<ClusterView, 'sync'> => ({
  sync: { leader: 'n1', standbys, quorum, modRevision: 7 },
});

interface Scene {
  readonly view?: Partial<ClusterView>;
  readonly settings?: Partial<Settings>;
  readonly sql?: Partial<SqlFacts>;
  readonly memory?: Partial<Memory>;
}

const standby = (sql: Partial<SqlFacts> = {}) =>
  given.running(given.standbySql('n1', { follows: false, walReceiver: null, ...sql }));

function race(n3: PeerFacts, { view, settings, sql, memory }: Scene = {}): Observation {
  return given.contender({
    cluster: given.known(given.leaderless({ members: members().slice(1), ...view })),
    settings: given.settings(settings),
    postgres: standby(sql),
    peers: [n3],
    memory: given.memory({
      lastRole: 'replica',
      leaderlessSince: NOW - 100,
      memberSince: 0,
      ...memory,
    }),
  });
}

const vote = (name: string, change: Partial<Vote> | null): Vote[] =>
  change === null
    ? []
    : [
        {
          name,
          leaderRevision: 5,
          lsn: 5000,
          priority: 1,
          leaseId: `lease-${name}`,
          modRevision: 50,
          ...change,
        },
      ];

/** Null: that member has not voted. */
function takeover(
  n2: Partial<Vote> | null,
  n3: Partial<Vote> | null,
  { view, sql, memory }: Scene = {},
): Observation {
  const votes = [...vote('n2', n2), ...vote('n3', n3)];
  const cluster = given.cluster({
    members: members(),
    ...listing(['n2', 'n3'], 1),
    votes,
    ...view,
  });
  const unreachable = { leaderRevision: 5, how: 'silent', heardAt: 0, detectedAt: NOW } as const;
  return given.replica({
    cluster: given.known(cluster),
    settings: given.settings({
      synchronousMode: 'quorum',
      takeover: { afterMs: 1000, limit: 2, windowMs: 10_000 },
    }),
    postgres: standby(sql),
    unreachable: cluster.sync?.standbys.includes('n2') ? unreachable : undefined,
    memory: given.memory({ lastRole: 'replica', votedSince: NOW, ...memory }),
  });
}

function group(
  rule: string,
  steps: ExpectedStep[],
  because: string,
  rows: Record<string, Observation>,
): Case[] {
  return Object.entries(rows).map(([name, observation]) => ({
    given: name,
    observation,
    rule,
    steps,
    because,
  }));
}

const fetches: ExpectedStep[] = [{ do: 'fastForward', from: { name: 'n3' }, targetLsn: 6000 }];
const tagged = peer('n3', 6000, { tags: nofailover });
const quorum = { settings: { synchronousMode: 'quorum' }, view: listing(['n2', 'n3'], 1) } as const;
const on = (name: string): Scene => ({
  settings: { synchronousMode: 'on' },
  view: listing([name]),
});
const attempt = { from: 'n3', targetLsn: 6000, startedAt: NOW - 100 };
const stalled = { memory: { fastForward: { ...attempt, startedAt: NOW - 3000 } } };
const caughtUp = { receiveLsn: 6000, replayLsn: 6000 };
const ahead = { lsn: 6000, priority: 0 };
const promotes = ['campaign', 'setSynchronousNames', 'startJob'];

export const cases: readonly Case[] = [
  ...group('campaign.fast-forward', fetches, 'n3 is ahead and should not lead', {
    'asynchronous mode': race(tagged),
    'a lag beyond maximum_lag_on_failover': race(tagged, {
      settings: { maximumLagOnFailover: 1 },
      view: { status: { optime: 6000, slots: {}, retainSlots: [] } },
    }),
    'quorum mode': race(tagged, quorum),
    'a nofailover synchronous standby': race(tagged, on('n3')),
    'an asynchronous standby beside the synchronous one': race(peer('n3', 6000), on('n2')),
    'paused replay': race(peer('n3', 6000, { replay: paused })),
    'replay that lags': race(peer('n3', 6000, { replay: { bytes: 3000, obstacle: null } })),
    'a lower failover_priority': race(peer('n3', 6000), {
      settings: { tags: parseTags({ failover_priority: 2 }) },
    }),
    'a slow attempt that still replays': race(tagged, {
      memory: { ...stalled.memory, replay: { lsn: 5000, movedAt: NOW - 10 } },
    }),
    'a pause after a failed attempt': race(tagged, {
      ...quorum,
      memory: { fastForward: { ...attempt, endedAt: NOW - 3000 } },
    }),
  }),
  ...group('campaign.race', ['campaign', 'startJob'], 'no WAL is worth waiting for', {
    'an attempt that has stalled': race(tagged, stalled),
    'a source that keeps receiving': race(peer('n3', 9000, { tags: nofailover, receiving: true }), {
      sql: caughtUp,
      memory: { fastForward: attempt },
    }),
    'a source on another timeline': race(peer('n3', 6000, { tags: nofailover, timeline: 2 })),
    'a source that runs Patroni': race(tagged, {
      view: { members: members({ tenure: null }).slice(1) },
    }),
    'a paused standby with a higher priority': race(
      peer('n3', 5000, { replay: paused, tags: parseTags({ failover_priority: 2 }) }),
    ),
    'a better candidate that does not act': race(peer('n3', 5000), {
      sql: { replayPaused: true },
      memory: { leaderlessSince: NOW - 5001 },
    }),
    'a candidate that is too far behind to wait for': race(peer('n3', 5000), {
      sql: { replayPaused: true, receiveLsn: 1e9 },
    }),
  }),
  ...group('campaign.race', [], 'n3 can accept writes sooner', {
    'paused replay here': race(peer('n3', 4000), { sql: { replayPaused: true } }),
    'delayed replay here': race(peer('n3', 5000), { sql: { applyDelayMs: 1000 } }),
    'replay that lags here': race(peer('n3', 5000), { sql: { replayLsn: 2000 } }),
  }),
  ...group('campaign.race', [], 'a commit could be lost', {
    'a voter that is ahead and sends nothing': race(tagged, { ...quorum, ...stalled }),
    'a synchronous standby that is still connected': race(
      peer('n3', 5000, { tags: nofailover, receiving: true }),
      on('n3'),
    ),
    'a synchronous standby that can lead itself': race(peer('n3', 5000), {
      ...on('n3'),
      memory: { leaderlessSince: 0 },
    }),
  }),
  ...group('campaign.race', promotes, 'it has all that the synchronous standby has', {
    'a standby outside /sync': race(tagged, { ...on('n3'), sql: caughtUp }),
  }),
  ...group('campaign.promise', [{ do: 'follow', upstream: null }], 'n3 needs its vote', {
    'the only synchronous standby has nofailover': race(peer('n3', 5000), {
      ...on('n2'),
      settings: { synchronousMode: 'on', tags: nofailover },
      sql: { follows: true },
    }),
    'the only synchronous standby is paused': race(peer('n3', 5000), {
      ...on('n2'),
      sql: { follows: true, replayPaused: true },
    }),
  }),
  ...group('takeover.fast-forward', fetches, 'n3 is ahead and should not lead', {
    'a nofailover voter': takeover({}, ahead),
    'a paused voter': takeover({}, { lsn: 6000, replay: paused }),
    'a standby outside /sync': takeover({}, { lsn: 6000 }, { view: listing(['n2']) }),
    'a candidate outside /sync': takeover({}, ahead, { view: listing(['n3']) }),
    'an attempt under way': takeover({}, ahead, {
      sql: { follows: true },
      memory: { fastForward: attempt },
    }),
  }),
  ...group('takeover.acquire', promotes, 'it has every acknowledged commit', {
    'a finished fast-forward': takeover({}, ahead, {
      sql: { ...caughtUp, follows: true },
      memory: { fastForward: attempt },
    }),
    'a failed fast-forward that was not needed': takeover({}, ahead, {
      ...stalled,
      view: listing(['n2']),
    }),
    'a standby outside /sync that does not vote': takeover({}, null, {
      view: listing(['n2']),
      memory: { votedSince: NOW - 250 },
    }),
    'a paused voter as the last resort': takeover({ replay: paused }, { priority: 0 }),
  }),
  ...group('takeover.wait', [], 'a commit could be lost', {
    'a failed fast-forward': takeover({}, ahead, stalled),
    'a source on an older timeline': takeover({}, ahead, {
      view: { members: members({ timeline: 0 }) },
    }),
    "a source with the leader's address": takeover({}, ahead, {
      view: { members: members({ connUrl: given.member('n1').connUrl }) },
    }),
    'only its own vote from outside /sync': takeover({}, { lsn: null }, { view: listing(['n3']) }),
  }),
  ...group('takeover.wait', [], 'n3 should win', {
    'less replayed WAL': takeover({ replay: { bytes: 1, obstacle: null } }, {}),
    'paused replay, while n3 fast-forwards': takeover(
      { replay: paused },
      { lsn: 4000 },
      { memory: { votedSince: NOW - 4000 } },
    ),
    'a higher failover_priority with less WAL': takeover({}, { lsn: 4000, priority: 2 }),
    'a current synchronous standby': takeover({ priority: 2 }, {}, { view: listing(['n3']) }),
  }),
  ...group('takeover.vote', ['vote'], 'its WAL or its candidacy may be needed', {
    'enough votes, seen from outside /sync': takeover(null, {}, { view: listing(['n3']) }),
  }),
  ...group('takeover.withdraw', ['withdrawVote'], 'the takeover is off', {
    'no vote from /sync any more': takeover({}, null, { view: listing(['n3']) }),
  }),
];
