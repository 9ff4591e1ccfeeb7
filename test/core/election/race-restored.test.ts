/** The race after etcd was restored from a backup: its keys are outdated, and the members may show that. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { ClusterView, PeerFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

/** n2 on timeline 1, which `/sync` names beside n1. */
const named = (n3: PeerFacts) =>
  given.contender({
    settings: given.settings({ synchronousMode: 'on' }),
    cluster: given.known(
      given.leaderless({
        sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 },
        timelines: { claims: [[1, 'n1']], modRevision: 7 },
      }),
    ),
    peers: [n3],
  });

/** n2 is on timeline 2, behind the LSN that a leader of timeline 1 published. n3 is on timeline 1. */
const behind = (n3: number, change: Partial<ClusterView>) =>
  given.contender({
    cluster: given.known(
      given.leaderless({
        status: { optime: 9_000_000, slots: {}, retainSlots: [], modRevision: 6 },
        timelines: { claims: [[2, 'n1']], modRevision: 7 },
        ...change,
      }),
    ),
    postgres: given.running(given.standbySql('n1', { timeline: 2 })),
    peers: [given.peer('n3', n3)],
  });

const cases: readonly Case[] = [
  {
    given: 'a member that /sync does not name, on a timeline after the one of its leader',
    observation: named(given.peer('n3', 4000, { timeline: 2, claimed: 2 })),
    rule: 'campaign.race',
    steps: [],
    because: 'others have led since, and acknowledged what this one lacks',
  },
  {
    given: 'one on the same timeline',
    observation: named(given.peer('n3', 6000)),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'its extra WAL was not acknowledged',
  },
  {
    given: 'the published position is that of a member on an older timeline',
    observation: behind(9_000_000, { replaced: 1 }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'that member waits for this one, so neither would lead',
  },
  {
    given: 'nobody has the published position',
    observation: behind(8_999_999, { replaced: 1 }),
    rule: 'campaign.race',
    steps: [],
    because: 'the member that has it may return',
  },
  {
    given: 'etcd was not restored',
    observation: behind(9_000_000, {}),
    rule: 'campaign.race',
    steps: [],
    because: 'the last leader published it, on the newest timeline',
  },
  {
    given: 'the same, where this member was that leader',
    observation: behind(9_000_000, { timelines: { claims: [[2, 'n2']], modRevision: 7 } }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'it failed before it published, and each would wait for the other',
  },
  {
    given: 'it has published since its election',
    observation: behind(9_000_000, { timelines: { claims: [[2, 'n2']], modRevision: 5 } }),
    rule: 'campaign.race',
    steps: [],
    because: 'its data are older than they were, as from a snapshot of its disk',
  },
  {
    given: 'the same, and it has taken its key back afterwards',
    observation: behind(9_000_000, {
      timelines: { claims: [[2, 'n2']], modRevision: 7 },
      status: { optime: 9_000_000, slots: { n2: 9_000_000 }, retainSlots: [], modRevision: 6 },
    }),
    rule: 'campaign.race',
    steps: [],
    because: 'its slot says that it had that position',
  },
  {
    given: 'it was elected, and never promoted',
    observation: behind(9_000_000, { timelines: { claims: [[3, 'n2']], modRevision: 7 } }),
    rule: 'campaign.race',
    steps: [],
    because: 'the position may be of its own timeline',
  },
];

describe('after a restore of etcd', () => itDecides(cases));

describe('a member on timeline 2 that the /sync of n1 does not name', () => {
  const scene = { position: 4000, timeline: 2, receiving: false, promotedHere: [2], claim: 1 };

  it.each([
    ['leads where n1 has followed it and is behind', {}, true],
    [
      'not where n1 is on its own timeline, with commits of its own perhaps',
      { timeline: 1 },
      false,
    ],
    ['not where n1 has as much, and leads itself', { position: 5000 }, false],
    ['not where another was elected since', { claimed: 3 }, false],
    ['but after a promotion of its own that failed', { claimed: 3, promotedHere: [2, 3] }, true],
    ['not while n1 receives', { receiving: true }, false],
    ['not on the timeline of another', { promotedHere: [] }, false],
    ['not where n1 was elected for that number too', { claim: 2 }, false],
  ])('%s', (_what, change, leads) => {
    const { position, promotedHere, claim, ...n1 } = { ...scene, ...change };
    const seen = given.contender({
      settings: given.settings({ synchronousMode: 'on' }),
      cluster: given.known(
        given.leaderless({
          sync: { leader: 'n1', standbys: ['n3'], quorum: 0, modRevision: 4 },
          timelines: { claims: [[claim, 'n1']], modRevision: 7 },
        }),
      ),
      postgres: given.running(given.standbySql('n1', { timeline: 2 })),
      peers: [given.peer('n1', position, n1)],
    });
    const { steps } = decide({
      ...seen,
      memory: { ...seen.memory, promotedHere, leaderlessSince: 0 },
    });
    expect(steps.some((step) => step.do === 'campaign')).toBe(leads);
  });
});
