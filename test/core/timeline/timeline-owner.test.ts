/** A timeline number that was reserved twice because etcd lost the first reservation (rule S6). */
import { describe, expect, it } from 'vitest';
import { remember } from '../../../src/core/memory/memory.ts';
import type { Memory } from '../../../src/core/model/memory.ts';
import type { PostgresFacts, TimelineReservations } from '../../../src/core/model/model.ts';
import {
  knownElections,
  rememberOwner,
  rememberReservation,
} from '../../../src/core/timeline/timeline-owner.ts';
import { itDecides, stops } from '../decisions.ts';
import * as given from '../observations.ts';

const claimed = (...claims: [number, string][]): { timelines: TimelineReservations } => ({
  timelines: { claims, modRevision: 9 },
});
const onTwo = (streams: boolean) =>
  given.running(given.standbySql('n1', { timeline: 2, ...(streams ? {} : { walReceiver: null }) }));
const followed = (leader: string, change: Partial<Memory> = {}): Memory =>
  given.memory({ owner: { timeline: 2, leader }, lastRole: 'replica', ...change });

describe('the owner of the local timeline', () => {
  const look = (holder: string, ended: Parameters<typeof rememberOwner>[2]['ended'] = null) => ({
    name: 'n2',
    cluster: given.known(given.cluster(claimed([2, holder]))),
    postgres: onTwo(true),
    ended,
  });

  it('is the member elected for it when the server reached it, even if the number is reused', () => {
    const owner = rememberOwner(null, null, look('n1'));
    expect(owner).toEqual({ timeline: 2, leader: 'n1' });
    expect(rememberOwner(owner, null, look('n3'))).toEqual(owner);
  });

  it('is determined again once the data comes from another member', () => {
    const owner = { timeline: 2, leader: 'n1' };
    expect(rememberOwner(owner, null, look('n3', given.ended('clone', true)))).toBeNull();
    expect(rememberOwner(owner, null, look('n3', given.ended('clone', false)))).toEqual(owner);
  });

  it('is determined again after an operator removed the data or copied it from a primary', () => {
    const owner = { timeline: 2, leader: 'n1' };
    const after = (postgres: PostgresFacts) =>
      rememberOwner(owner, null, { ...look('n3'), postgres });
    expect(after(given.stopped('shut down in recovery'))).toEqual(owner);
    expect(after(given.stopped('in production'))).toBeNull();
    const former = { timeline: 2, leader: 'n2' };
    const crashed = { ...look('n3'), postgres: given.stopped('in production') };
    expect(rememberOwner(former, null, crashed)).toEqual(former);
    const absent = given.stopped('in production', { dataDirectory: { kind: 'absent' } });
    expect(after(absent)).toBeNull();
    expect(
      rememberReservation({ timeline: 7, leader: 'n1' }, { ...look('n3'), postgres: absent }),
    ).toEqual({ timeline: 2, leader: 'n3' });
  });

  it('is the last member elected before an etcd outage during which the server reached it', () => {
    const claim = rememberReservation(null, look('n1'));
    const outage = { ...look('n1'), cluster: given.unknown('no answer in time') };
    expect(rememberReservation(claim, outage)).toBe(claim);
    for (const claims of [{ timelines: null }, claimed([1, 'n2'])]) {
      const restored = { ...look('n1'), cluster: given.known(given.cluster(claims)) };
      expect(rememberReservation(claim, restored)).toBe(claim);
      expect(rememberOwner(null, claim, restored)).toBe(claim);
    }
    const known = knownElections(given.memory({ promotedHere: [1], claim }));
    expect(Math.max(...known)).toBe(2);
    expect(rememberOwner(null, claim, outage)).toEqual({ timeline: 2, leader: 'n1' });
    expect(rememberOwner(null, { timeline: 3, leader: 'n1' }, outage)).toBeNull();
  });

  it('is unknown under a Patroni leader, which reserves no timeline', () => {
    const cluster = given.known(given.cluster({ timelines: null }));
    expect(rememberOwner(null, null, { ...look('n1'), cluster })).toBeNull();
  });
});

it('a released reservation is free again without an etcd reset, since pre_promote may keep refusing', () => {
  const newestAfter = (...looks: readonly ReturnType<typeof claimed>[]): number => {
    const { now, name, postgres, lease } = given.replica();
    const memory = looks.reduce(
      (before, timelines) =>
        remember(before, {
          ...{ now, name, postgres, lease, job: null, ended: null },
          cluster: given.known(given.cluster(timelines)),
        }),
      given.memory({ claim: { timeline: 5, leader: 'n3' } }),
    );
    return Math.max(...knownElections(memory));
  };
  const [four, five] = [claimed([4, 'n1']), claimed([4, 'n1'], [5, 'n3'])];
  expect(newestAfter(five, four)).toBe(4);
  expect(newestAfter(five, four, four)).toBe(4);
  // The reservation is known from the previous run, so etcd may have lost it.
  expect(newestAfter(four, four)).toBe(5);
});

/** On timeline 2, as the leader is, which left timeline 1 at 4000. */
const promotedFrom = (switchLsn: number) =>
  given.replica({
    settings: given.settings({ removeDataDirectoryOnDivergedTimelines: true }),
    postgres: onTwo(false),
    upstream: given.known(
      given.upstream({ timeline: 2, history: [{ timeline: 1, switchLsn: 4000, reason: '' }] }),
    ),
    ownHistory: [{ timeline: 1, switchLsn, reason: 'promoted by hand' }],
    memory: given.memory({ lastRole: 'replica', notStreamingSince: given.NOW - 5000 }),
  });

itDecides([
  {
    given: 'a standby on a timeline 2 that began elsewhere than the timeline 2 of its leader',
    observation: promotedFrom(3000),
    ...{ rule: 'follow.diverged', steps: [stops('fast')] },
    because: 'it was promoted manually, and the numbers match by chance',
  },
  {
    given: 'a standby on the timeline 2 of its leader by its beginning as well',
    observation: promotedFrom(4000),
    ...{ rule: 'follow.steady', steps: [{ do: 'follow', upstream: { name: 'n1' } }] },
    because: 'there are other reasons for not streaming',
  },
  {
    given: 'a standby on timeline 2 of n3, and n1 was elected for another timeline 2',
    observation: given.replica({
      cluster: given.known(given.cluster(claimed([2, 'n1']))),
      postgres: onTwo(false),
      memory: followed('n3'),
    }),
    ...{ rule: 'follow.steady', steps: [{ do: 'follow', upstream: null }] },
    because: 'it is cut off at once: each byte from there would damage it',
  },
  {
    given: 'the same after a second without streaming, if cloning is allowed',
    observation: given.replica({
      settings: given.settings({ removeDataDirectoryOnDivergedTimelines: true }),
      cluster: given.known(given.cluster(claimed([2, 'n1']))),
      postgres: onTwo(false),
      upstream: given.known(given.upstream({ timeline: 2 })),
      memory: followed('n3', { notStreamingSince: given.NOW - 5000 }),
    }),
    ...{ rule: 'follow.diverged', steps: [stops('fast')] },
    because: 'only a new copy brings it back',
  },
  {
    given: 'a standby on the timeline 2 that n1 was elected for',
    observation: given.replica({
      cluster: given.known(given.cluster(claimed([2, 'n1']))),
      postgres: onTwo(true),
      memory: followed('n1'),
    }),
    ...{ rule: 'follow.steady', steps: [] },
    because: 'it is the same one',
  },
]);
