/** The order of the leader's steps in quorum mode (S5). */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import {
  type Case,
  done,
  inForce,
  leading,
  members,
  named,
  quorum,
  seenAgo,
  sender,
} from './synchronous-scenes.ts';

const without = (name: string) => members().filter((one) => one.name !== name);

const byQuorum: readonly Case[] = [
  {
    given: 'no standby is listed, and two stream',
    bent: { sync: named([]) },
    does: ['names ANY 1 ("n2","n3")'],
    because: 'from empty, PostgreSQL waits first',
  },
  {
    given: 'one of them holds everything',
    bent: {
      sync: named([]),
      names: 'ANY 1 ("n2","n3")',
      senders: [sender('n2'), sender('n3', { flushLsn: 3000 })],
      memory: inForce('ANY 1 ("n2","n3")'),
    },
    does: ['sync n1:n2,n3/1@40'],
    because: 'any two of the leader and the voters include one with every commit',
  },
  {
    given: 'a third member comes',
    bent: {
      settings: { synchronousNodeCount: 1 },
      sync: named(['n2'], { quorum: 0 }),
      names: 'ANY 1 ("n2")',
    },
    does: ['sync n1:n2,n3/1@40', 'names ANY 1 ("n2","n3")'],
    because: 'the voters grow before synchronous_standby_names does',
  },
  {
    given: 'and is a voter',
    bent: { sync: named(['n2', 'n3'], { quorum: 1 }), names: 'ANY 1 ("n2")' },
    does: ['names ANY 1 ("n2","n3")'],
    because: 'then it may acknowledge',
  },
  {
    given: 'one of two voters is away for a moment',
    bent: {
      sync: named(['n2', 'n3'], { quorum: 1 }),
      names: 'ANY 1 ("n2","n3")',
      senders: [sender('n3')],
      memory: seenAgo(1000, 'n2'),
    },
    does: [],
    because: 'no commit waits for it',
  },
  {
    given: 'one of two voters is gone',
    bent: {
      sync: named(['n2', 'n3'], { quorum: 1 }),
      names: 'ANY 1 ("n2","n3")',
      members: without('n2'),
      senders: [sender('n3')],
    },
    does: ['names ANY 1 ("n3")'],
    because: 'synchronous_standby_names shrinks before the voters do',
  },
  {
    given: 'more have to confirm',
    bent: {
      settings: { synchronousNodeCount: 2 },
      sync: named(['n2', 'n3'], { quorum: 1 }),
      names: 'ANY 1 ("n2","n3")',
    },
    does: ['names ANY 2 ("n2","n3")'],
    because: 'before fewer votes are enough',
  },
  {
    given: 'fewer have to confirm',
    bent: { sync: named(['n2', 'n3'], { quorum: 0 }), names: 'ANY 2 ("n2","n3")' },
    does: ['sync n1:n2,n3/1@40', 'names ANY 1 ("n2","n3")'],
    because: 'more votes are asked for first',
  },
];

describe('the leader, in quorum mode', () => {
  it.each(byQuorum)('$given: $does, because $because', ({ bent, does }) => {
    const observation = leading({ ...bent, settings: { ...quorum, ...bent.settings } });
    expect(done(observation), decide(observation).why).toEqual(does);
  });
});
