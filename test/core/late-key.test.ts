/** A campaign that reached the store after its member had given it up (simulator, test-285968). */
import { itDecides } from './decisions.ts';
import * as given from './observations.ts';
import { lateKey } from './situations.ts';

const kept = { rule: 'lead.take-over', steps: ['takeOver'] };

itDecides([
  {
    given: 'a late key, and a member that has more',
    observation: lateKey(),
    rule: 'lead.late-key',
    steps: ['dropLeaderKey'],
    because: 'a promotion would lose what that one has',
  },
  {
    given: 'one that has as much',
    observation: lateKey({ peers: [given.peer('n2', 5000)] }),
    ...kept,
    because: 'a store that is always late must not keep everybody from leading',
  },
  {
    given: 'one that has more, but no member key',
    observation: lateKey({}, { members: [given.member('n1')] }),
    ...kept,
    because: 'it cannot take the key',
  },
  {
    given: 'an operator who has named this member',
    observation: lateKey(
      {},
      { failover: { leader: null, candidate: 'n1', scheduledAt: null, modRevision: 4 } },
    ),
    ...kept,
    because: 'he takes the loss upon himself',
  },
  {
    given: 'a request that names another member',
    observation: lateKey(
      {},
      { failover: { leader: 'n3', candidate: 'n2', scheduledAt: null, modRevision: 4 } },
    ),
    rule: 'lead.late-key',
    steps: ['dropLeaderKey'],
    because: 'nobody has taken a loss upon himself',
  },
  {
    given: 'the second such key in a row',
    observation: lateKey(
      {},
      {
        timelines: {
          claims: [
            [1, 'n3'],
            [2, 'n1'],
            [3, 'n1'],
          ],
          modRevision: 5,
        },
      },
    ),
    ...kept,
    because: 'the one that has more may never be promoted',
  },
  {
    given: 'one on a timeline that nobody was elected for',
    observation: lateKey(
      { peers: [given.peer('n2', 9000, { timeline: 2 })] },
      {
        timelines: {
          claims: [
            [1, 'n3'],
            [3, 'n1'],
          ],
          modRevision: 5,
        },
      },
    ),
    ...kept,
    because: 'the race has passed it over',
  },
  {
    given: 'synchronous mode',
    observation: lateKey(
      { settings: given.settings({ synchronousMode: 'on' }) },
      { sync: { leader: 'n3', standbys: ['n1', 'n2'], quorum: 0, modRevision: 4 } },
    ),
    ...kept,
    because: '/sync has vouched for the winner',
  },
  {
    given: 'a server that was told to take that timeline',
    observation: lateKey({ memory: given.memory({ promotedHere: [2] }) }),
    ...kept,
    because: 'it may be promoted at any moment',
  },
]);
