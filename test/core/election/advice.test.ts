/** The reasons that an operator reads when there is no leader or no WAL arrives: what is missing, and what helps. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import type { Observation, PeerFacts, SyncContent } from '../../../src/core/model/model.ts';
import * as given from '../observations.ts';

const OVERRIDE = 'a manual failover to a named member overrides this';

describe('when /sync allows no member to lead, the reason says', () => {
  const contender = (
    synchronousMode: 'on' | 'quorum',
    sync: SyncContent,
    peers: readonly PeerFacts[],
  ): Observation =>
    given.contender({
      settings: given.settings({ synchronousMode }),
      cluster: given.known(given.leaderless({ sync: { ...sync, modRevision: 4 } })),
      postgres: given.running(given.standbySql('n1', { follows: false, walReceiver: null })),
      peers,
    });

  it('whose vote is missing, and why', () => {
    const silent = { name: 'n3', answer: given.unknown('certificate has expired') };
    const sync = { leader: 'n1', standbys: ['n2', 'n3'], quorum: 1 };
    const { rule, why } = decide(contender('quorum', sync, [silent]));
    expect(rule).toBe('campaign.race');
    expect(why).toContain(
      'one more synchronous member must report that it has no later WAL, but n1 has no member key, and n3 does not answer: certificate has expired',
    );
    expect(why).toContain(OVERRIDE);
  });

  it('what helps when all members of /sync are gone', () => {
    const sync = { leader: 'n1', standbys: ['n3'], quorum: 0 };
    const { why } = decide(contender('on', sync, []));
    expect(why).toContain('may lack confirmed commits: synchronous mode allows only n1, n3');
    expect(why).toContain(OVERRIDE);
  });
});

it('in pause a server that has ended is not started, and the reason says so', () => {
  const settings = given.settings({ paused: true });
  const postgres = given.stopped('in production');
  const { rule, why, steps } = decide(given.contender({ settings, postgres }));
  expect({ rule, steps }).toEqual({ rule: 'paused.wait', steps: [] });
  expect(why).toContain('not started automatically until the cluster is resumed');
});

it('in pause a standby without a leader says that no member takes over, and what to check first', () => {
  const lastLeader = { name: 'n1', leaseId: 'lease-n1', tenure: true, modRevision: 1 };
  const memory = given.memory({ lastLeader });
  const { rule, why } = decide(
    given.contender({ settings: given.settings({ paused: true }), memory }),
  );
  expect(rule).toBe('paused.wait');
  expect(why).toContain('none is elected until the cluster is resumed or a manual failover names');
  expect(why).toContain('make sure first that PostgreSQL of n1 is stopped');
});

it('a standby that receives no WAL reports the problem', () => {
  const postgres = given.running(given.standbySql('n1', { walReceiver: null }));
  const upstream = given.unknown('password authentication failed');
  const told = (ms: number): string => {
    const memory = given.memory({ lastRole: 'replica', notStreamingSince: given.NOW - ms });
    return decide(given.replica({ postgres, memory, upstream })).why;
  };
  expect(told(2000)).toMatch(/^no action.* following a leader \(n1\)$/);
  expect(told(20_000)).toContain(
    'following a leader (n1), but not streaming: password authentication failed',
  );
});
