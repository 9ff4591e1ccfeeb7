/** A leader whose deadline passed before it could renew, although its key still exists (rule S1). */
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
    because: 'n2 was elected meanwhile, and etcd restored from a backup',
  },
  {
    given: 'the same where no member has led since',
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
    given: 'such a leader whose key was confirmed again between its observation and its decision',
    observation: given.leader({
      postgres: given.stopped('in production'),
      peers: [given.peer('n2', 9000, { timeline: 2, claimed: 2 })],
      lease: given.leaderLease({ revivals: 1 }),
    }),
    rule: 'lead.backup-key',
    steps: ['dropLeaderKey'],
    because: 'its daemon may be frozen anywhere',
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
    because: 'a switchover would name it as the next leader',
  },
]);
