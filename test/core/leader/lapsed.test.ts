/** A leader whose time was over before it could renew, and whose key is there all the same (rule S1). */
import { itDecides, startsPrimary } from '../decisions.ts';
import * as given from '../observations.ts';

itDecides([
  {
    given:
      'a leader that was cut off for longer than its lease, with the key on that very lease again',
    observation: given.leader({
      postgres: given.stopped('in production'),
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 2 })],
      memory: given.memory({ lapsed: true }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'n2 was elected meanwhile, and etcd restored from a backup (simulator, r5-50)',
  },
  {
    given: 'the same where nobody has led since',
    observation: given.leader({
      postgres: given.stopped('in production'),
      peers: [given.peer('n2', 9000)],
      memory: given.memory({ lapsed: true }),
    }),
    rule: 'lead.restart-in-place',
    steps: [startsPrimary],
    because: 'etcd was away, and nothing has changed',
  },
  {
    given: 'such a leader whose key was proven again between its look and its decision',
    observation: given.leader({
      postgres: given.stopped('in production'),
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 2 })],
      lease: given.leaderLease({ revivals: 1 }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'its daemon may stand still anywhere',
  },
  {
    given: 'such a leader in a pause, where another one has led since',
    observation: given.leader({
      settings: given.settings({ paused: true }),
      postgres: given.stopped('shut down'),
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 2 })],
      memory: given.memory({ lapsed: true }),
    }),
    rule: 'paused.release',
    steps: ['dropLeaderKey'],
    because: 'a hand-over would name it as the next leader (simulator, test-318669)',
  },
]);
