/** The race in a store that was restored from a backup: what it says is of the past, and members may show that. */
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

/** n2 on timeline 2, behind what a leader of timeline 1 published; n3 is on that one. */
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
    because: 'others have led since, and acknowledged what this one lacks (simulator, sm1-782)',
  },
  {
    given: 'one on the same timeline',
    observation: named(given.peer('n3', 6000)),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'what it has more was not acknowledged',
  },
  {
    given: 'the published position is that of a member on an older timeline',
    observation: behind(9_000_000, { replaced: 1 }),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
    because: 'that one waits for this one, and nobody ever led (simulator, sm2-1350)',
  },
  {
    given: 'nobody has the published position',
    observation: behind(8_999_999, { replaced: 1 }),
    rule: 'campaign.race',
    steps: [],
    because: 'whoever has it may come back',
  },
  {
    given: 'the store is the one that it was',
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
    because: 'it fell before it had published, and each waited for the other (simulator, x25-3633)',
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

describe('after a restore of the store', () => itDecides(cases));

describe('a member on timeline 2 that the /sync of n1 does not name (simulator, a1s-4359)', () => {
  const scene = { position: 4000, timeline: 2, receiving: false, promotedHere: [2], claim: 1 };

  it.each([
    ['leads where n1 has followed it, and stands behind', {}, true],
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
