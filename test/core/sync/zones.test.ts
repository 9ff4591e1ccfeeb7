/** n1 leads in zone a, with `tenure.synchronous_cross_zone`. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Member } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { parseTags } from '../../../src/core/model/tags.ts';
import {
  parseRequirement,
  type Requirement,
  requirementOf,
  upholdsGuarantee,
} from '../../../src/core/sync/quorum.ts';
import { requireOneOf } from '../../../src/core/sync/zones.ts';
import { Random } from '../../sim/random.ts';
import * as given from '../observations.ts';
import {
  type Bent,
  done,
  inForce,
  leading,
  named,
  quorum,
  seenAgo,
  sender,
  strict,
} from './synchronous-scenes.ts';

type RawTags = Readonly<Record<string, unknown>>;
const [A, B, C] = [{ zone: 'a' }, { zone: 'b' }, { zone: 'c' }];
const ZONED: Partial<Settings> = { synchronousCrossZone: true, tags: parseTags(A) };

/** The standbys n2, n3, … with these tags, all streaming. */
function scene(
  tags: readonly RawTags[],
  settings: Partial<Settings> = {},
): Bent & { members: Member[] } {
  const standbys = tags.map((raw, index) =>
    given.member(`n${index + 2}`, { tags: parseTags(raw) }),
  );
  return {
    settings: { ...ZONED, ...settings },
    members: [given.member('n1', { role: 'primary' }), ...standbys],
    senders: standbys.map(({ name }) => sender(name)),
  };
}

type State = Required<Pick<Bent, 'names' | 'sync'>>;

/** Applies the leader's steps until it has none left, and shows `visit` each state on the way. */
function settle(bent: Bent, visit: (state: State) => void = () => undefined): State {
  let state: State = { names: bent.names ?? '', sync: bent.sync ?? named([]) };
  for (let cycle = 0; cycle < 10; cycle += 1) {
    const before = state;
    const memory = { ...bent.memory, ...inForce(state.names) };
    for (const step of decide(leading({ ...bent, ...state, memory })).steps) {
      if (step.do === 'writeSync') state = { ...state, sync: named([], step.content ?? {}) };
      else if (step.do === 'setSynchronousNames') state = { ...state, names: step.names ?? '' };
      else continue;
      visit(state);
    }
    if (state === before) return state;
  }
  throw new Error(`the selection does not settle: ${JSON.stringify(state)}`);
}

const two = { synchronousNodeCount: 2 };
const barred = { ...B, nofailover: true };

it.each<[string, RawTags[], Partial<Settings>, string]>([
  ['the zone before sync_priority', [{ ...A, sync_priority: 9 }, B], {}, '"n3"'],
  ['by sync_priority among other zones', [B, { ...C, sync_priority: 2 }], {}, '"n3"'],
  ['further standbys from any zone', [A, A, B], two, '2 ("n2","n4")'],
  ['only other zones for a quorum of one', [A, B, C], quorum, 'ANY 1 ("n3","n4")'],
  [
    'one local voter for a quorum of two',
    [A, A, B, C],
    { ...quorum, ...two },
    'ANY 2 ("n2","n4","n5")',
  ],
  ['no untagged member as another zone', [{}, { zone: ' ' }, B], quorum, 'ANY 1 ("n4")'],
  ['no other spelling as another zone', [{ zone: 'A' }, { zone: 2 }], {}, '"n3"'],
  ['a failover candidate beside a nofailover standby', [A, barred], {}, '2 ("n2","n3")'],
  ['no nofailover voter that could be ahead alone', [barred, C], quorum, 'ANY 1 ("n3")'],
  ['no nosync standby', [A, { ...B, nosync: true }], {}, '"n2"'],
  ['as usual in a single zone', [A, A], quorum, 'ANY 1 ("n2","n3")'],
  [
    'as usual under an untagged leader',
    [A, B],
    { ...quorum, tags: parseTags({}) },
    'ANY 1 ("n2","n3")',
  ],
])('selects %s', (_name, tags, settings, expected) => {
  expect(settle(scene(tags, settings)).names).toBe(expected);
});

it('ignores zone tags without the setting', () => {
  expect(settle({ ...scene([A, B]), settings: { tags: parseTags(A) } }).names).toBe('"n2"');
});

describe('the only standby in another zone', () => {
  const away = {
    ...scene([A, B]),
    sync: named(['n3']),
    names: '"n3"',
    senders: [sender('n2')],
    memory: seenAgo(1000, 'n3'),
  };
  const others = away.members.slice(0, 2);
  const stopped = given.member('n3', { tags: parseTags(B), state: 'stopped' });
  const long = { memory: seenAgo(16_000, 'n3') };
  const lagging = {
    senders: [sender('n2'), sender('n3', { flushLsn: 4000 })],
    settings: { ...ZONED, maximumLagOnSyncnode: 100 },
  };
  const local = { sync: named(['n2']), names: '"n2"' };

  it.each<[string, Bent, string]>([
    ['is awaited after a disconnect', {}, '"n3"'],
    [
      'is awaited while it is stopped after a switchover',
      { members: [...others, stopped] },
      '"n3"',
    ],
    ['is selected although it lags', { ...lagging, ...local }, '"n3"'],
    ['is replaced after half of ttl', long, '"n2"'],
    ['is replaced in strict mode too', { ...long, settings: { ...ZONED, ...strict } }, '"n2"'],
    ['is replaced when its member key is gone', { members: others }, '"n2"'],
    [
      'is replaced when it uses a wrong slot',
      { senders: [sender('n2'), sender('n3', { slotName: 'x' })] },
      '"n2"',
    ],
    ['is not awaited once it was replaced', local, '"n2"'],
  ])('%s', (_name, change, expected) => {
    expect(settle({ ...away, ...change }).names).toBe(expected);
  });

  it('is named as the reason why commits wait', () => {
    expect(decide(leading(away)).why).toContain('a standby in another zone: n3 (not connected)');
  });
});

it.each<[string, string[], string]>([
  ['a voter', ['n1', 'n3'], 'names ANY 1 ("n3")'],
  ['no voter', ['n1', 'n4'], 'names ANY 3 ("n2","n3","n4")'],
])(
  'requires another zone before a promotion, when its standby is %s',
  (_name, voters, expected) => {
    const seen = leading({
      ...scene([A, B, A], quorum),
      sync: named(voters, { leader: 'n2', quorum: 1 }),
    });
    const steps = done({
      ...seen,
      postgres: given.running(given.standbySql()),
      memory: given.memory(),
    });
    expect(steps.slice(-2)).toEqual([expected, 'promote']);
  },
);

describe('with random zones, tags and settings', () => {
  const localOf = ({ names }: Requirement, remote: readonly string[]): number =>
    names.filter((name) => !remote.includes(name)).length;

  it('every intermediate state survives the loss of the zone', () => {
    for (let seed = 0; seed < 300; seed += 1) {
      const random = new Random(`zones ${seed}`);
      const zones = [
        ...Array.from({ length: random.whole(1, 5) }, () => random.pick([A, A, B, C, {}])),
        B,
      ];
      const remote = zones.flatMap((zone, index) =>
        zone === B || zone === C ? [`n${index + 2}`] : [],
      );
      const check = ({ names, sync }: State): void => {
        const required = parseRequirement(names) as Requirement;
        const promised = { voters: sync?.standbys ?? [], quorum: sync?.quorum ?? 0 };
        const survivors = promised.voters.filter((name) => remote.includes(name));
        expect(localOf(required, remote), `seed ${seed}`).toBeLessThan(required.count);
        expect(survivors.length, `seed ${seed}`).toBeGreaterThan(promised.quorum);
        expect(upholdsGuarantee(required, promised), `seed ${seed}`).toBe(true);
      };
      let state = settle(scene(zones));
      for (let change = 0; change < 8; change += 1) {
        const tags = zones.map((zone) => ({
          ...zone,
          sync_priority: random.whole(1, 3),
          nofailover: random.chance(0.2),
        }));
        const count = random.whole(1, 4);
        const bent = scene(tags, {
          synchronousMode: random.pick(['on', 'quorum'] as const),
          synchronousNodeCount: count,
        });
        const senders = (bent.senders ?? []).filter(() => random.chance(0.7));
        state = settle({ ...bent, ...state, senders, memory: seenAgo(1000, ...remote) }, check);
        const streaming = senders.map(({ applicationName }) => applicationName);
        if (!streaming.some((name) => remote.includes(name))) continue;
        const required = parseRequirement(state.names) as Requirement;
        expect(required.count).toBeGreaterThanOrEqual(Math.min(count, streaming.length));
        expect(
          required.names.filter((name) => streaming.includes(name)).length,
        ).toBeGreaterThanOrEqual(required.count);
      }
    }
  });

  it('the names of a new primary need another zone and keep the inherited /sync', () => {
    const random = new Random('promotions');
    const all = ['n2', 'n3', 'n4', 'n5', 'n6'];
    const some = (): string[] => [
      ...new Set([random.pick(all), ...all.filter(() => random.chance(0.4))]),
    ];
    for (let round = 0; round < 1000; round += 1) {
      const [voters, remote] = [some(), some()];
      const promised = { voters, quorum: random.whole(0, voters.length - 1) };
      const required = requireOneOf(remote, requirementOf(promised));
      expect(localOf(required, remote)).toBeLessThan(required.count);
      expect(required.names.length).toBeGreaterThanOrEqual(required.count);
      expect(upholdsGuarantee(required, promised)).toBe(true);
    }
  });
});
