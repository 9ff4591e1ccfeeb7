/** Members whose keys are missing: synchronous standbys after an etcd outage, and the last leader. */
import { expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import {
  answerOfVanishedMember,
  COMING_BACK_MS,
  NO_MEMBERS,
  rememberMembers,
  vanishedMembers,
  withElected,
} from '../../../src/core/memory/former-members.ts';
import type { ClusterView, PeerFacts } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';
import { done, leading, named, seenAgo, sender } from '../sync/synchronous-scenes.ts';

/** n1 leads alone, and /sync names n2, which streams no more. */
function alone(keptUntil: number): readonly string[] {
  const seen = leading({ sync: named(['n2']), names: '"n2"', senders: [] });
  if (!seen.cluster.known) throw new Error('the scene has a store');
  const members = [given.member('n1', { role: 'primary' })];
  const cluster = given.known({ ...seen.cluster.value, members });
  const known = { ...NO_MEMBERS, urls: { n1: '', n2: '' }, readAt: given.NOW, keptUntil };
  const memory = { ...seen.memory, members: known };
  return decide({ ...seen, cluster, memory }).steps.map((step) => step.do);
}

it('/sync keeps a standby without a member key for half a ttl after an etcd outage', () => {
  const { ttlMs } = given.settings();
  expect(alone(given.NOW + ttlMs)).not.toContain('writeSync');
  expect(alone(given.NOW + ttlMs / 2)).toContain('writeSync');
});

/** n1 led, and n1 to n3 had keys then. */
const led = { n1: 'one', n2: 'two', n3: 'three' };
const members = { ...NO_MEMBERS, leader: { name: 'n1', apiUrl: 'one' }, led, readAt: 0 };

it('a last leader without a key blocks the race while it is a primary, but never by its LSN', () => {
  const memory = { ...given.memory(), members, leaderlessSince: given.NOW };
  const counted = (peer: PeerFacts): readonly PeerFacts[] =>
    answerOfVanishedMember(peer, memory, given.NOW);
  const primary = given.peer('n1', 9000, { inRecovery: false });
  expect(counted(primary)).toEqual([primary]);
  const elected = { ...given.peer('n1', 9000), told: { leadsMs: 500 } };
  expect(counted(elected)).toEqual([elected]);
  const silent = { ...given.silent('n1'), told: { leadsMs: 500 } };
  expect(counted(silent)).toEqual([silent]);
  expect(counted({ ...given.peer('n1', 9000), told: {} })).toMatchObject([
    { name: 'n1', answer: { known: false } },
  ]);
  expect(counted(given.silent('n1'))).toEqual([]);
});

it('members whose keys vanished with the leader key briefly block the race by their LSN', () => {
  const memory = { ...given.memory(), members, leaderlessSince: given.NOW };
  const ahead = given.peer('n2', 9000);
  expect(answerOfVanishedMember(ahead, memory, given.NOW + COMING_BACK_MS - 1)).toEqual([ahead]);
  expect(answerOfVanishedMember(ahead, memory, given.NOW + COMING_BACK_MS)).toMatchObject([
    { name: 'n2', answer: { known: false } },
  ]);
  expect(answerOfVanishedMember(given.silent('n2'), memory, given.NOW)).toEqual([]);
});

it('a member whose key vanished with the leader key is queried until there is a leader again', () => {
  const cluster = given.cluster({ leader: null, members: [given.member('n3')] });
  const away = (seen: ClusterView): readonly string[] =>
    vanishedMembers(members, seen, 'n2').map(({ name }) => name);
  expect(away(cluster)).toEqual(['n1']);
  expect(away({ ...cluster, members: [] })).toEqual(['n1', 'n3']);
  const next = given.known(given.cluster({ members: [] }));
  const led = rememberMembers(members, next, 0, 1000);
  expect(led.led).not.toHaveProperty('n1');
  expect(rememberMembers(led, next, COMING_BACK_MS, 1000).led).toEqual({});
});

it.each([
  ['n1', COMING_BACK_MS - 1, ['n1', 'n3']],
  ['n1', COMING_BACK_MS, ['n1']],
  ['n4', 10, ['n4', 'n3']],
])(
  "whose key is gone while %s leads, and the leader's %i ms later (test-590581)",
  (name, ms, asked) => {
    const keysOf = (...names: string[]) => ({ members: names.map((one) => given.member(one)) });
    const leader = { name, leaseId: `lease-${name}`, createRevision: 5, modRevision: 5 };
    const gone = given.leaderless(keysOf('n2'));
    const looks: readonly [number, ClusterView][] = [
      [0, given.cluster(keysOf('n1', 'n2', 'n3'))],
      [5000, given.cluster({ ...keysOf(name, 'n2'), leader })],
      [5000 + ms, gone],
    ];
    const known = looks.reduce(
      (before, [now, view]) => rememberMembers(before, given.known(view), now, 30_000),
      NO_MEMBERS,
    );
    expect(vanishedMembers(known, gone, 'n2').map((one) => one.name)).toEqual(asked);
  },
);

it.each([
  ['its key vanished before this daemon started', true],
  ['it was elected and lost its keys between two cycles', false],
])('the last leader is known from tenure/elected when %s', (_where, seenElected) => {
  const elected = { name: 'n1', leaseId: 'lease-n1', modRevision: 9 };
  const members = [given.member('n1'), given.member('n2')];
  const here = given.leaderless({ members, ...(seenElected && { elected }) });
  const known = rememberMembers(NO_MEMBERS, given.known(here), 0, 30_000);
  const gone = given.leaderless({ elected, members: [given.member('n2')] });
  const after = rememberMembers(known, given.known(gone), 100, 30_000);
  expect(vanishedMembers(after, gone, 'n2')).toMatchObject([{ name: 'n1' }]);
});

it.each([
  ['no member has led since', [], 29_999, ['n1']],
  ['its lease would be over', [], 30_000, []],
  ['a Patroni has led since', [{ timeline: 9, switchLsn: 1, reason: '', leader: 'n3' }], 0, []],
])(
  'a daemon that starts after the keys of the last leader vanished, when %s',
  (_where, history, now, asked) => {
    const apiUrl = 'http://n1:8008/patroni';
    const elected = { name: 'n1', leaseId: 'lease-n1', apiUrl, modRevision: 9 };
    const gone = given.leaderless({ elected, history, members: [given.member('n2')] });
    const known = withElected({ members: NO_MEMBERS, leaderlessSince: 0 }, gone, now, 30_000);
    expect(vanishedMembers(known, gone, 'n2')).toEqual(asked.map((name) => ({ name, apiUrl })));
  },
);

it.each([
  ['streams, and its key has just gone', 0, COMING_BACK_MS - 1, []],
  ['streams, and its key stays away', 0, COMING_BACK_MS, ['sync n1:/0@40']],
  ['has not streamed for half a ttl', given.settings().ttlMs / 2, 0, ['sync n1:/0@40']],
])('the only synchronous standby %s', (_given, awayMs, keylessMs, does) => {
  const here = [given.member('n1', { role: 'primary' })];
  const seen = leading({
    sync: named(['n2']),
    names: '"n2"',
    senders: awayMs === 0 ? [sender('n2')] : [],
    members: here,
    memory: seenAgo(awayMs, 'n2'),
  });
  const before = given.known(given.cluster({ members: [...here, given.member('n2')] }));
  const { ttlMs } = seen.settings;
  const wentAt = given.NOW - keylessMs;
  const known = rememberMembers(NO_MEMBERS, before, wentAt - 1, ttlMs);
  const missed = rememberMembers(known, seen.cluster, wentAt, ttlMs);
  const members = rememberMembers(missed, seen.cluster, given.NOW, ttlMs);
  expect(done({ ...seen, memory: { ...seen.memory, members } }).slice(0, 1)).toEqual(does);
});
