import { describe, expect, it } from 'vitest';
import {
  awaitedLearners,
  demotionNotes,
  describeAwaited,
  type Removal,
  removalProblems,
} from '../../src/ctl/machines/removal-plan.ts';
import { trustProblems } from '../../src/ctl/machines/setup/adopt.ts';
import { clockProblems } from '../../src/ctl/machines/setup/join.ts';
import { hbaRules, memorySettings } from '../../src/machines/daemon/config.ts';
import { type EtcdState, nextEtcdChange, type Peer } from '../../src/machines/etcd/membership.ts';
import { EMPTY_REGISTRY } from '../../src/machines/registry.ts';

/** `a b? c!`: a is a voter, b a learner, and c does not answer. */
function peers(text: string): Peer[] {
  return text.split(' ').map((word) => ({
    id: word.charAt(0),
    address: word.charAt(0),
    learner: word.includes('?'),
    healthy: !word.includes('!'),
  }));
}

/** The first member leads. The machine w is a witness, and one with `!` is not ready. */
function planned(members: string, machines: string, more: Partial<EtcdState> = {}): string | null {
  const change = nextEtcdChange({
    members: peers(members),
    leaderId: members.charAt(0),
    machines: peers(machines).map(({ address, healthy }) => ({
      address,
      witness: address === 'w',
      ready: healthy,
    })),
    removed: [],
    primary: null,
    ...more,
  });
  return change && `${change.action} ${change.address}${change.afterMs ? ' later' : ''}`;
}

describe("etcd's next change", () => {
  it.each<[string, string, Partial<EtcdState>, string | null]>([
    ['a', 'a', {}, null],
    ['a', 'a b', {}, 'add b'],
    ['a', 'a b!', {}, null],
    ['a b?', 'a b', {}, null],
    ['a b?', 'a b c!', {}, null],
    ['a b?!', 'a b c', {}, null],
    ['a b?', 'a b c', {}, 'promote b'],
    ['a b', 'a b c', {}, 'add c'],
    ['a b c?', 'a b c', {}, 'promote c'],
    ['a b c?!', 'a b c', {}, 'abandon c later'],
    ['a b c', 'a b c d', {}, null],
    ['a b c!', 'a b c d', {}, null],
    ['a b', 'a b', {}, 'remove b later'],
    ['a w', 'a w', {}, 'lead w later'],
    ['w a', 'a w', {}, 'remove a later'],
    ['a x', 'a', {}, null],
    ['a b c!', 'a b', { removed: ['c'] }, 'remove c'],
    ['a b c', 'a b', { removed: ['c'] }, 'remove c later'],
    ['a b c', 'b c', { removed: ['a'] }, 'lead b'],
    ['a b?', 'b', { removed: ['a'] }, 'promote b'],
    ['a b?!', 'b', { removed: ['a'] }, null],
    ['a b c', 'a b c', { primary: 'a' }, 'lead b later'],
    ['a b! c', 'a b c', { primary: 'a' }, 'lead c later'],
    ['a b w', 'a b w', { primary: 'a' }, 'lead w later'],
    ['a b c', 'a b c', { primary: 'b' }, null],
    ['a b c', 'a b c', { primary: 'a', drained: ['b'] }, 'lead c later'],
    ['a b c!', 'a b c', { primary: 'a', drained: ['b'] }, null],
    ['a b c', 'a b c', { primary: 'b', drained: ['a'] }, 'lead c later'],
    ['a b', 'a b', { leaderId: null }, null],
  ])('with the members %s on the machines %s and %j is %s', (members, machines, more, change) => {
    expect(planned(members, machines, more)).toBe(change);
  });
});

describe('removing c', () => {
  const usual: Removal = {
    name: 'c',
    address: 'c',
    witness: false,
    leader: 'a',
    primaryRuns: true,
    standbys: ['b', 'c'],
    paused: false,
    requiredStandbys: 0,
    etcd: peers('a b c'),
  };
  it.each<[Partial<Removal>, string | null]>([
    [{}, null],
    [{ etcd: peers('a b c!'), standbys: ['b'] }, null],
    [{ etcd: peers('c a?') }, null],
    [{ etcd: peers('a c?!') }, null],
    [{ etcd: [] }, null],
    [{ standbys: ['c'] }, null],
    [{ witness: true, leader: null }, null],
    [{ etcd: peers('a b! c') }, 'lose its quorum'],
    [{ etcd: peers('c a?!') }, 'lose its quorum'],
    [{ etcd: peers('c') }, 'the only member of etcd'],
    [{ leader: 'c', standbys: ['b'] }, 'tenurectl switchover'],
    [{ leader: 'c', standbys: [] }, 'has the only current copy'],
    [{ leader: null }, 'may have the only current copy'],
    [{ primaryRuns: false }, 'may have the only current copy'],
    [{ standbys: ['c'], requiredStandbys: 1 }, 'synchronous_mode_strict'],
    [{ paused: true }, 'tenurectl resume'],
    [{ requiredStandbys: 1, standbys: ['x'], asynchronous: ['x'] }, 'synchronous_mode_strict'],
  ])('with %j gives %s', (change, problem) => {
    const expected = problem === null ? [] : [expect.stringContaining(problem)];
    expect(removalProblems({ ...usual, ...change })).toEqual(expected);
  });
});

it.each([
  ['a', 'a b', ['b']],
  ['a', 'a b!', []],
  ['a b?!', 'a b', ['b']],
  ['a b?', 'a b', []],
  ['a b c', 'a b c d', []],
])('after a removal, the members %s on the machines %s await %j', (members, machines, awaited) => {
  const started = peers(members).map((one) => ({ ...one, name: one.healthy ? one.id : '' }));
  const entries = peers(machines).map(({ address, healthy }) => ({
    address,
    etcdFailed: !healthy,
  }));
  expect(awaitedLearners(started, entries)).toEqual(awaited);
});

it('sizes memory to the machine', () => {
  expect(memorySettings(64 * 2 ** 30)).toEqual({
    shared_buffers: '16384MB',
    effective_cache_size: '49152MB',
    maintenance_work_mem: '2048MB',
    work_mem: '81MB',
  });
  expect(memorySettings(64 * 2 ** 30, 500).work_mem).toBe('16MB');
});

it('tells a wrong clock from a slow answer', () => {
  expect(clockProblems(108_000, 100_000, 110_000)).toEqual([]);
  expect(clockProblems(40_000, 100_000, 100_100)).toEqual([expect.stringContaining('60 s ahead')]);
  expect(clockProblems(160_100, 100_000, 100_100)).toEqual([
    expect.stringContaining('60 s behind'),
  ]);
});

it('adopts no server that trusts a network', () => {
  const safe = ['local all all trust', 'host all all 127.0.0.1/32 trust', 'host all all all md5'];
  const open = ['host all all 10.0.0.0/8 trust', 'hostssl all all 10.0.0.0 255.0.0.0 trust'];
  expect(trustProblems([...safe, ...open])).toEqual(
    open.map((one) => expect.stringContaining(one)),
  );
});

it("opens an adopted server's superuser to the network only with a password that init made", () => {
  const roles = { superuser: 'postgres', replication: 'replicator', rewind: 'rewinder' };
  const cluster = { roles, pgbouncer: false, adopted: { hba: [], ident: [] } };
  const remote = (superuser?: string) =>
    hbaRules(cluster, { superuser }).filter((rule) =>
      /^hostssl postgres (?!replicator )/.test(rule),
    );
  expect(remote()).toEqual(['hostssl postgres rewinder all scram-sha-256']);
  expect(remote('random')).toEqual(['hostssl postgres rewinder,postgres all scram-sha-256']);
  expect(hbaRules(cluster, {})).toContain('hostssl postgres replicator all scram-sha-256');
});

it('says that a voter becomes a learner when two machines remain', () => {
  const notes = (names: string) => {
    const machines = [...names].map((name, slot) => ({
      name,
      address: name,
      witness: false,
      request: name,
      slot,
    }));
    return demotionNotes({ ...EMPTY_REGISTRY, machines }, [...'abc'], 'a');
  };
  expect(notes('abc').join()).toContain('b or c becomes a learner');
  expect(notes('abcd')).toEqual([]);
  const change = { action: 'remove', address: 'b', afterMs: 0 } as const;
  expect(describeAwaited(change, ['a'])).toContain('on b into a learner');
  expect(describeAwaited(change, ['b'])).toBe('remove the etcd member on b');
});
