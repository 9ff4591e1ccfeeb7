/** Quorum mode with one standby in `/sync`: the quorum is 0, so members do not vote as a matter of course. */
import { describe } from 'vitest';
import type { Observation, PeerFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

/** n2, which `/sync` names; n3 may lead with one vote. */
const beside = (n3: PeerFacts, newest = 1): Observation =>
  given.contender({
    settings: given.settings({ synchronousMode: 'quorum' }),
    cluster: given.known(
      given.leaderless({
        sync: { leader: 'n1', standbys: ['n2'], quorum: 0, modRevision: 4 },
        timelines: { claims: [[newest, 'n1']], modRevision: 7 },
      }),
    ),
    peers: [n3],
  });

const cases: readonly Case[] = [
  {
    given: 'another member with the same LSN and the higher failover_priority',
    observation: beside(
      given.peer('n3', 5000, { tags: { ...given.plainTags, failoverPriority: 2 } }),
    ),
    rule: 'campaign.race',
    steps: [{ do: 'campaign', claim: 2 }, 'setSynchronousNames', promotesTo(2)],
    because: 'that member would never get its vote, and both would wait forever',
  },
  {
    given: 'another member on a later timeline',
    observation: beside(given.peer('n3', 5000, { timeline: 2 }), 2),
    rule: 'campaign.stand-still',
    steps: [{ do: 'follow', upstream: null }],
    because: 'it holds more, and can lead with the vote of this member',
  },
];

describe('a member that needs no vote', () => itDecides(cases));
