/** The failover forecast: its reasons, and its agreement with the real leader race. */
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { type Forecast, forecastFailover } from '../../../src/core/election/forecast.ts';
import { DRAINED_TAGS } from '../../../src/core/model/drain.ts';
import type { ClusterView, PeerFacts } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import { parseTags } from '../../../src/core/model/tags.ts';
import * as given from '../observations.ts';

const { peer, silent } = given;
const history = [{ timeline: 1, switchLsn: 1000, reason: '' }];
const sync = (standbys: string[], quorum = 0): Pick<ClusterView, 'sync'> => ({
  sync: { leader: 'n1', standbys, quorum, modRevision: 4 },
});

/** By default n1 leads, and n2 and n3 have all of its WAL. */
function forecast(
  answers: PeerFacts[],
  settings: Partial<Settings> = {},
  cluster: Partial<ClusterView> = {},
): Forecast {
  const all = [peer('n1', 5000, { inRecovery: false }), peer('n2', 5000), peer('n3', 5000)].map(
    (usual) => answers.find(({ name }) => name === usual.name) ?? usual,
  );
  return forecastFailover(given.cluster(cluster), given.settings(settings), all);
}

describe('the failover forecast', () => {
  it.each<[string, boolean, ...Parameters<typeof forecast>]>([
    ['this member is drained', false, [peer('n2', 5000, { tags: parseTags(DRAINED_TAGS) })]],
    [
      'waits for tenurectl recover',
      false,
      [peer('n2', 5000, { tags: parseTags(DRAINED_TAGS) })],
      {},
      { drained: [{ name: 'n2', since: null, etcd: null, recovering: true }] },
    ],
    ['the nofailover tag', false, [peer('n2', 5000, { tags: parseTags({ nofailover: true }) })]],
    [
      'higher failover_priority 2',
      true,
      [peer('n3', 5000, { tags: parseTags({ failover_priority: 2 }) })],
    ],
    ['n3 is ahead', true, [peer('n2', 4000)]],
    ['1000 bytes behind', false, [peer('n2', 4000)], { maximumLagOnFailover: 999 }],
    [
      'timeline 1 is older',
      false,
      [peer('n3', 5000, { timeline: 2 })],
      { checkTimeline: true },
      { history },
    ],
    ['allows only n1, n3', false, [], { synchronousMode: 'on' }, sync(['n3'])],
    [
      'n3 is ahead',
      true,
      [peer('n2', 4000, { receiving: true })],
      { synchronousMode: 'quorum' },
      sync(['n2', 'n3'], 1),
    ],
    ['watchdog', false, [peer('n2', 5000, { watchdogFailed: true })]],
    ['does not answer', false, [silent('n2'), peer('n3', 4000)]],
    ['cannot read from etcd', false, [{ ...peer('n2', 5000), told: { readMs: 100_000 } }]],
    ['no key in etcd', false, [], {}, { members: [given.member('n1'), given.member('n3')] }],
  ])('explains why n2 loses: %s (eligible: %s)', (reason, eligible, ...input) => {
    expect(forecast(...input)).toEqual({
      winner: 'n3',
      contenders: ['n3'],
      members: [
        { name: 'n2', eligible, reason: expect.stringContaining(reason) },
        { name: 'n3', eligible: true, reason: null },
      ],
    });
  });

  it.each<[string, ...Parameters<typeof forecast>]>([
    ['the cluster is paused', [], { paused: true }],
    [
      'but n1 would be the primary that has failed, and n3 does not answer',
      [silent('n3')],
      { synchronousMode: 'quorum' },
      sync(['n2', 'n3'], 1),
    ],
    ['n3 is running as a primary', [peer('n3', 5000, { inRecovery: false })]],
    ['out of space', [], {}, { full: true }],
  ])('has no winner: %s', (reason, ...input) => {
    const { winner, members } = forecast(...input);
    expect(winner).toBeNull();
    expect(members[0]).toEqual({
      name: 'n2',
      eligible: false,
      reason: expect.stringContaining(reason),
    });
  });

  it('follows a switchover in progress', () => {
    const handover = { leader: 'n1', floorLsn: 5000, timeline: 1, candidate: 'n3', modRevision: 9 };
    expect(forecast([silent('n1')], {}, { leader: null, handover }).contenders).toEqual(['n3']);
  });

  describe('under load', () => {
    const primary = (lsn: number): PeerFacts => peer('n1', lsn, { inRecovery: false });
    const streams = (name: string, lsn: number): PeerFacts => peer(name, lsn, { receiving: true });

    it('reports a tie, whichever standby answered last', () => {
      const result = forecast([primary(8000), streams('n2', 7000), streams('n3', 9000)]);
      expect(result.members[1]?.reason).toBe('tied with n2: either member may win');
      expect(forecast([primary(8000), streams('n2', 9000), streams('n3', 7000)])).toEqual(result);
    });

    it.each([
      ['n2 lacks the published LSN', [primary(8000), streams('n2', 4999)]],
      ['n2 is far behind', [primary(2_000_000), streams('n2', 7000)]],
      ['n2 does not stream', [primary(8000), peer('n2', 7000)]],
      ['the primary is down', [silent('n1'), streams('n2', 7000)]],
    ])('compares exact LSNs when %s', (_case, answers) => {
      expect(forecast([...answers, streams('n3', 2_000_000)]).contenders).toEqual(['n3']);
    });
  });
});

describe('the forecast and the real leader race', () => {
  const NAMES = ['n2', 'n3', 'n4'];
  const rarely = fc.constantFrom(false, false, false, false, false, true);
  const standby = (name: string) =>
    fc.record({
      name: fc.constant(name),
      position: fc.constantFrom(5000, 5000, 4900, 2000),
      timeline: fc.constantFrom(2, 2, 2, 2, 1, 3),
      tags: fc.constantFrom(1, 1, 1, 2, 0).map((value) => parseTags({ failover_priority: value })),
      watchdogFailed: rarely,
      down: rarely,
    });
  const clusters = fc.record({
    standbys: fc.tuple(...NAMES.map(standby)),
    settings: fc
      .record({
        synchronousMode: fc.constantFrom('off', 'on', 'quorum'),
        maximumLagOnFailover: fc.constantFrom(500, 5000),
        checkTimeline: fc.boolean(),
        failsafeMode: rarely,
        paused: rarely,
      })
      .map(given.settings),
    synchronous: fc.subarray(NAMES),
    requested: rarely,
  });

  /** The members that campaign first, when each runs `decide` every second after the loss of n1. */
  function race(cluster: ClusterView, settings: Settings, answers: PeerFacts[]): string[] {
    const vacant = given.known({ ...cluster, leader: null, members: cluster.members.slice(1) });
    for (let ms = 0; ms < 3 * settings.ttlMs; ms += 1000) {
      const campaigning = answers.filter(({ name, answer }) => {
        if (!answer.known) return false;
        const { position, timeline, tags, watchdogFailed } = answer.value;
        const wal = { timeline, receiveLsn: position, replayLsn: position };
        const seen = given.contender({
          name,
          cluster: vacant,
          settings: { ...settings, tags },
          lease: given.ownLease(name),
          postgres: given.running(
            given.standbySql('n1', { ...wal, follows: false, walReceiver: null }),
          ),
          peers: answers.filter((other) => other.name !== name),
          watchdogFailure: watchdogFailed ? 'no device' : null,
          memory: given.memory({ lastRole: 'replica', leaderlessSince: given.NOW - ms }),
        });
        return decide(seen).steps.some((step) => step.do === 'campaign');
      });
      if (campaigning.length > 0) return campaigning.map(({ name }) => name);
    }
    return [];
  }

  it('name the same contenders', async () => {
    const outcomes = new Set<string>();
    const agree = fc.property(clusters, ({ standbys, settings, synchronous, requested }) => {
      const mode = settings.synchronousMode;
      const cluster = given.cluster({
        history,
        timelines: { claims: [[2, 'n1']], modRevision: 5 },
        members: [
          given.member('n1', { role: 'primary', timeline: 2 }),
          ...standbys.map((one) => given.member(one.name, one)),
        ],
        failsafe: { n1: '', n2: '', n3: '' },
        failover: requested
          ? { leader: null, candidate: 'n3', scheduledAt: null, modRevision: 9 }
          : null,
        ...sync(synchronous, mode === 'quorum' ? Math.max(0, synchronous.length - 1) : 0),
      });
      const answers = (receiving: boolean): PeerFacts[] =>
        standbys.map(({ name, down, ...facts }) =>
          down ? silent(name) : peer(name, facts.position, { ...facts, receiving }),
        );
      const primary = peer('n1', 5000, { inRecovery: false, timeline: 2 });
      const { contenders } = forecastFailover(cluster, settings, [primary, ...answers(true)]);
      expect(contenders).toEqual(race(cluster, settings, answers(false)));
      outcomes.add(`${mode} ${Math.min(2, contenders.length)}`);
    });
    await fc.assert(agree, { seed: 1, numRuns: 600 });
    // No winner, one winner and a tie, in each mode.
    expect(outcomes.size).toBe(9);
  });
});
