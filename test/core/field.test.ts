/** Bugs of other failover managers that no other test is named after. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../src/core/decide.ts';
import { failoverPossible } from '../../src/core/election/successors.ts';
import * as given from './observations.ts';
import { done, leading, members, named, quorum, sender } from './sync/synchronous-scenes.ts';

describe('standbys', () => {
  it.each([
    [1, true],
    [2, false],
  ])(
    'D30: %i of two voters have to agree beside the one that takes over: %s',
    (votes, possible) => {
      const cluster = given.cluster({ sync: named(['n2', 'n3'], { quorum: votes }) });
      expect(failoverPossible(cluster, 'n1', { synchronousMode: 'quorum' })).toBe(possible);
    },
  );

  const crashed = (votes: number, store: { readonly full?: true } = {}) =>
    given.leader({
      settings: given.settings(quorum),
      cluster: given.known(
        given.cluster({
          sync: named(['n2', 'n3'], { quorum: votes }),
          members: members(),
          ...store,
        }),
      ),
      postgres: given.stopped('in production'),
    });

  it('D30: a leader whose voters are too few is started in place when it crashes', () => {
    expect(decide(crashed(1)).rule).toBe('lead.sync-hand-over');
    expect(decide(crashed(2)).rule).toBe('lead.restart-in-place');
  });

  it('cannot take over while etcd is full, because the key can be neither released nor acquired', () => {
    expect(decide(crashed(1, { full: true })).rule).toBe('lead.restart-in-place');
  });

  it('D31: a primary is not its own synchronous standby, even if a walsender has its name', () => {
    const own = [sender('n1', { flushLsn: 9000, slotName: 'n1' })];
    expect(done(leading({ sync: named([]), names: '', senders: own }))).not.toContain('names "n1"');
    const both = [...own, sender('n2')];
    expect(done(leading({ sync: named([]), names: '', senders: both }))).toEqual(['names "n2"']);
  });

  it('D32: of two standbys with all commits, the one with the higher failover_priority leads', () => {
    const preferred = { ...given.plainTags, failoverPriority: 2 };
    const scene = (own: typeof preferred, theirs: typeof preferred, leaderlessMs = 100) =>
      given.contender({
        memory: given.memory({
          lastRole: 'replica',
          leaderlessSince: given.NOW - leaderlessMs,
        }),
        settings: given.settings({ synchronousMode: 'on', synchronousNodeCount: 2, tags: own }),
        cluster: given.known(given.leaderless({ sync: named(['n2', 'n3']) })),
        peers: [given.peer('n3', 5000, { tags: theirs })],
      });
    expect(decide(scene(given.plainTags, preferred)).steps).toEqual([]);
    // The preferred standby cannot lead for a reason of its own.
    expect(decide(scene(given.plainTags, preferred, 61_000)).steps[0]?.do).toBe('campaign');
    expect(decide(scene(preferred, given.plainTags)).steps[0]?.do).toBe('campaign');
  });
});
