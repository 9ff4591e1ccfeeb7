/** A switchover from a Patroni leader, which leaves no marker, only the request. */
import { describe } from 'vitest';
import type { Observation } from '../../../src/core/model/model.ts';
import { type Case, itDecides, promotesTo } from '../decisions.ts';
import * as given from '../observations.ts';

const race: Case['steps'] = [{ do: 'campaign', claim: 2 }, promotesTo(2)];

/** n1, by default a Patroni, has released the leader key for the request. n2 and n3 have the same LSN. */
function switchedOver(
  candidate: string,
  { paused = false, role = 'demoted', leaderlessMs = 100, priority = 1, tenure = false } = {},
): Observation {
  const former = given.member('n1', { role, ...(tenure ? {} : { tenure: null }) });
  return given.contender({
    settings: given.settings({ paused }),
    cluster: given.known(
      given.leaderless({
        failover: { leader: 'n1', candidate, scheduledAt: null, modRevision: 4 },
        members: [former, given.member('n2'), given.member('n3')],
      }),
    ),
    peers: [given.peer('n3', 5000, { tags: { ...given.plainTags, failoverPriority: priority } })],
    memory: given.memory({
      lastRole: 'replica',
      lastLeader: { ...given.LAST_LEADER, tenure },
      leaderlessSince: given.NOW - leaderlessMs,
    }),
  });
}

describe('after a switchover from a Patroni', () => {
  itDecides([
    {
      given: 'another member that was named',
      observation: switchedOver('n3'),
      rule: 'campaign.race',
      steps: [],
      because: 'the operator wants that one',
    },
    {
      given: 'the same after a ttl',
      observation: switchedOver('n3', { leaderlessMs: 30_001 }),
      rule: 'campaign.race',
      steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
      because: 'it has not taken the key',
    },
    {
      given: 'this member, which was named and has the lower priority',
      observation: switchedOver('n2', { priority: 2 }),
      rule: 'campaign.race',
      steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
      because: 'the other one waits for it',
    },
    {
      given: 'a request that a Tenure leader did not carry out before it failed',
      observation: switchedOver('n3', { tenure: true }),
      rule: 'campaign.race',
      steps: race,
      because: 'it would have left a marker (D27)',
    },
    {
      given: 'in pause, this member, which was named',
      observation: switchedOver('n2', { paused: true }),
      rule: 'paused.candidate',
      steps: [{ do: 'campaign', claim: 3 }, promotesTo(3)],
      because: 'no other member may lead',
    },
    {
      given: 'the same before the former leader has said that it has stopped',
      observation: switchedOver('n2', { paused: true, role: 'primary' }),
      rule: 'paused.wait',
      steps: [],
      because: 'its key may have run out, and it writes on (S1)',
    },
    {
      given: 'in pause, another member that was named',
      observation: switchedOver('n3', { paused: true }),
      rule: 'paused.wait',
      steps: [],
      because: 'it is not its turn',
    },
  ]);
});
