/** The lease of a running leader was revoked by mistake, and its own deadline now stops its PostgreSQL. */
import { describe } from 'vitest';
import type { Handover, PeerFacts } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const ending = (name: string): PeerFacts => ({ ...given.silent(name), told: { mayWrite: true } });
const handover: Handover = {
  leader: 'n1',
  candidate: null,
  floorLsn: 5000,
  timeline: 1,
  modRevision: 6,
};

const TTL_MS = given.settings().ttlMs;

function seen(
  peer: PeerFacts,
  leaderlessMs = 1000,
  marker: Handover | null = null,
  ttlMs = TTL_MS,
): Case['observation'] {
  const memory = given.memory({
    lastLeader: { ...given.LAST_LEADER, ttlMs },
    leaderlessSince: given.NOW - leaderlessMs,
  });
  const cluster = given.known(given.leaderless({ handover: marker }));
  return given.contender({ cluster, memory, peers: [given.peer('n3', 5000), peer] });
}

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];
const cases: readonly Case[] = [
  {
    given: 'the last leader may still take writes',
    observation: seen(ending('n1')),
    rule: 'campaign.vanished-lease',
    steps: [],
    because: 'only its report shows when its server has stopped',
  },
  {
    given: 'the last leader says that it takes none',
    observation: seen({ ...given.silent('n1'), told: {} }),
    rule: 'campaign.race',
    steps: race,
    because: 'it is stopped, or a standby',
  },
  {
    given: 'another member with a server that does not answer',
    observation: seen(ending('n9')),
    rule: 'campaign.race',
    steps: race,
    because: 'it did not lead',
  },
  {
    given: 'the last leader may take writes a ttl after its key went',
    observation: seen(ending('n1'), TTL_MS + 1),
    rule: 'campaign.race',
    steps: race,
    because: 'its lease has expired, whatever hangs there',
  },
  {
    given: 'the same, and ttl was lowered meanwhile',
    observation: seen(ending('n1'), TTL_MS + 1, null, TTL_MS + 2),
    rule: 'campaign.vanished-lease',
    steps: [],
    because: 'it leads by the ttl that was in force',
  },
  {
    given: 'the last leader released the key',
    observation: seen(ending('n1'), 1000, handover),
    rule: 'campaign.race',
    steps: race,
    because: 'it does so only when its server can write no more',
  },
];

describe('the race after a lease was revoked by mistake', () => {
  itDecides(cases);
});
