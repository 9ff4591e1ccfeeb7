/** Among equally safe candidates, the one with all software and usable copies of logical slots is promoted. n1 was or is the leader. */
import { describe, expect, it } from 'vitest';
import { forecastFailover } from '../../../src/core/election/forecast.ts';
import {
  mayBeOutranked,
  rankedFailoverCandidates,
  switchoverPreference,
} from '../../../src/core/election/successors.ts';
import { PRIMARY_COLLATIONS } from '../../../src/core/model/collations.ts';
import type { ClusterView, Member, SlotFacts, SyncKey } from '../../../src/core/model/model.ts';
import type { ReplayLag } from '../../../src/core/model/replay-obstacle.ts';
import { candidatesFor } from '../../../src/core/operations/switchover.ts';
import { usableSlots } from '../../../src/core/slots/logical-slots.ts';
import { type CastVote, tally, whyYield } from '../../../src/core/takeover/votes.ts';
import * as given from '../observations.ts';
import { listing } from './fast-forward-cases.ts';

const MB = 1024 * 1024;
const LSN = 100 * MB;
const RELEASE = { version: '1', incarnation: null, takeover: true } as const;
const status = { optime: LSN, slots: { cdc: 10 }, retainSlots: [] };

interface Standby {
  /** Absent: it runs an earlier release. */
  readonly slots?: readonly string[];
  /** Absent: as for `slots`. */
  readonly missing?: readonly string[];
  readonly lsn?: number;
  readonly priority?: number;
  readonly replay?: ReplayLag;
}

const LACKS: Standby = { slots: [] };
const KEEPS: Standby = { slots: ['cdc'] };
const COMPLETE: Standby = { slots: [], missing: [] };
const INCOMPLETE: Standby = { slots: [], missing: ['the extension vector'] };
const SLOW: Standby = { ...COMPLETE, replay: { bytes: 18 * MB, obstacle: null } };
const OTHER_ORDER: Standby = { slots: [], missing: [PRIMARY_COLLATIONS] };
const tagsOf = ({ priority = 1 }: Standby) => ({ ...given.plainTags, failoverPriority: priority });

function scene(standbys: readonly Standby[], view: Partial<ClusterView> = {}) {
  const named = standbys.map((one, index) => ({ lsn: LSN, ...one, name: `n${index + 2}` }));
  const members = named.map((one): Member => {
    const tenure = {
      ...RELEASE,
      ...(one.slots && { usableSlots: one.slots }),
      ...(one.missing && { missing: one.missing }),
    };
    return given.member(one.name, { tenure, tags: tagsOf(one), position: one.lsn });
  });
  const votes = named.map(
    ({ name, lsn, replay, priority = 1 }): CastVote => ({
      ...{ name, lsn, replay, priority },
      ...{ leaderRevision: 5, leaseId: `lease-${name}`, modRevision: 50 },
    }),
  );
  const cluster = given.cluster({
    members: [given.member('n1', { role: 'primary', tenure: RELEASE }), ...members],
    status,
    ...listing(
      named.map(({ name }) => name),
      1,
    ),
    ...view,
  });
  const peers = named.map((one) =>
    given.peer(one.name, one.lsn, { replay: one.replay, tags: tagsOf(one) }),
  );
  return { cluster, votes, peers };
}

describe.each<[string, Standby[], string, Partial<ClusterView>?]>([
  ['a tie', [LACKS, KEEPS], 'n3'],
  [
    'a copy of a slot that the primary has dropped',
    [KEEPS, { slots: ['cdc', 'old'], lsn: LSN - 1 }],
    'n2',
  ],
  ['a copy that has to fast-forward', [LACKS, { ...KEEPS, lsn: LSN - MB }], 'n3'],
  [
    'a copy with a small backlog',
    [LACKS, { ...KEEPS, replay: { bytes: MB, obstacle: null } }],
    'n3',
  ],
  ['a copy outside /sync', [LACKS, KEEPS], 'n3', listing(['n2'])],
  [
    'a copy with a large backlog',
    [LACKS, { ...KEEPS, replay: { bytes: 17 * MB, obstacle: null } }],
    'n2',
  ],
  [
    'a copy with paused replay',
    [LACKS, { ...KEEPS, replay: { bytes: 0, obstacle: 'paused' } }],
    'n2',
  ],
  ['a higher failover_priority', [{ ...LACKS, priority: 2 }, KEEPS], 'n2'],
  ['a candidate of an earlier release', [{}, { ...KEEPS, lsn: LSN - 1 }], 'n2'],
  ['an earlier release as the third', [LACKS, { ...KEEPS, lsn: LSN - 1 }, { lsn: LSN - 1 }], 'n2'],
  ['a missing extension', [INCOMPLETE, COMPLETE], 'n3'],
  ['a missing extension and a higher priority', [{ ...INCOMPLETE, priority: 2 }, COMPLETE], 'n3'],
  ['a missing extension and a copy', [{ ...INCOMPLETE, ...KEEPS }, COMPLETE], 'n3'],
  ['all software after a fast-forward', [INCOMPLETE, { ...COMPLETE, lsn: LSN - MB }], 'n3'],
  ['all software outside /sync', [INCOMPLETE, COMPLETE], 'n3', listing(['n2'])],
  ['all software, but too little WAL', [INCOMPLETE, { ...COMPLETE, lsn: LSN - 65 * MB }], 'n2'],
  ['all software, but a large backlog', [INCOMPLETE, SLOW], 'n2'],
  [
    'all software, but blocked replay',
    [INCOMPLETE, { ...COMPLETE, replay: { bytes: MB, obstacle: 'blocked' } }],
    'n2',
  ],
  [
    'a large backlog everywhere',
    [{ ...INCOMPLETE, replay: { bytes: 17 * MB, obstacle: null } }, SLOW],
    'n3',
  ],
  ['a missing extension everywhere', [INCOMPLETE, { ...INCOMPLETE, lsn: LSN - 1 }], 'n2'],
  ['other collations and a higher priority', [{ ...OTHER_ORDER, priority: 2 }, COMPLETE], 'n3'],
  ['other collations and a copy', [{ ...OTHER_ORDER, ...KEEPS }, COMPLETE], 'n3'],
  [
    'other collations against two missing extensions',
    [OTHER_ORDER, { slots: [], missing: ['a', 'b'] }],
    'n3',
  ],
  ['other collations against a large backlog', [OTHER_ORDER, SLOW], 'n3'],
  [
    'other collations against paused replay',
    [OTHER_ORDER, { ...COMPLETE, replay: { bytes: 0, obstacle: 'paused' } }],
    'n3',
  ],
  ['other collations and more WAL', [OTHER_ORDER, { ...COMPLETE, lsn: LSN - MB }], 'n3'],
  [
    'other collations and WAL that cannot be fetched in time',
    [OTHER_ORDER, { ...COMPLETE, lsn: LSN - 65 * MB }],
    'n2',
  ],
  [
    'other collations on the only synchronous standby',
    [OTHER_ORDER, COMPLETE],
    'n3',
    listing(['n2']),
  ],
  ['other collations everywhere', [OTHER_ORDER, { ...OTHER_ORDER, lsn: LSN - 1 }], 'n2'],
  ['a candidate that ranks without software', [INCOMPLETE, { ...LACKS, lsn: LSN - 1 }], 'n2'],
])('%s', (_what, standbys, winner, view) => {
  const { cluster, votes, peers } = scene(standbys, view);

  it(`leaves a takeover to ${winner} alone`, () => {
    const going = votes.filter((own) => whyYield(own, { ...cluster, votes }, 0) === null);
    expect(going.map(({ name }) => name)).toEqual([winner]);
  });

  it(`leaves the leader race to ${winner} alone`, () => {
    const settings = given.settings({
      synchronousMode: view ? 'on' : 'off',
      maximumLagOnFailover: 2 * MB,
    });
    const answers = [given.peer('n1', 2 * LSN, { inRecovery: false }), ...peers];
    expect(forecastFailover(cluster, settings, answers).contenders).toEqual([winner]);
  });
});

it('waits a second at most for a standby with a copy, also for its vote', () => {
  const { cluster, votes } = scene([LACKS, KEEPS], listing(['n2']));
  const [own] = votes as [CastVote];
  for (const cast of [[own], votes]) {
    expect(whyYield(own, { ...cluster, votes: cast }, 999)).toContain('n3');
    expect(whyYield(own, { ...cluster, votes: cast }, 1000)).toBeNull();
  }
});

it('names no synchronous standby without a copy when the primary has crashed', () => {
  const { cluster } = scene([LACKS, KEEPS], listing(['n2']));
  expect(mayBeOutranked('n2', cluster, 'n1')).toBe(true);
  expect(mayBeOutranked('n2', scene([KEEPS, KEEPS], listing(['n2'])).cluster, 'n1')).toBe(false);
});

it('prefers the copy in a switchover without a named candidate, even with a backlog', () => {
  const { cluster, peers } = scene([
    LACKS,
    { ...KEEPS, replay: { bytes: 2 * MB, obstacle: null } },
  ]);
  const settings = given.settings({ synchronousMode: 'quorum' });
  const leader = { name: 'n1', from: { position: LSN, timeline: 1 }, cluster, settings, peers };
  const request = { leader: 'n1', candidate: null, scheduledAt: null, modRevision: 9 };
  expect(rankedFailoverCandidates(cluster, 'n1', settings)).toEqual(['n3', 'n2']);
  expect(candidatesFor(leader, request).able).toEqual(['n3', 'n2']);
  expect(switchoverPreference('n3', cluster)).toBeGreaterThan(switchoverPreference('n2', cluster));
});

it('gives up no commit for a standby with all software', () => {
  const { cluster, votes } = scene([INCOMPLETE, { ...COMPLETE, lsn: LSN - 1 }], listing(['n2']));
  const [voted, sync] = [{ ...cluster, votes }, cluster.sync as SyncKey];
  expect(tally(votes[1] as CastVote, voted, sync)).toEqual({
    waitFor: expect.stringContaining('n2 is ahead'),
  });
  expect(whyYield(votes[0] as CastVote, voted, 60_000)).toBeNull();
});

it('waits no longer for the vote of a standby with all software than for any other', () => {
  const { cluster, votes } = scene([INCOMPLETE, COMPLETE], listing(['n2']));
  const [own] = votes as [CastVote];
  expect(whyYield(own, { ...cluster, votes: [own] }, 249)).toContain('n3');
  expect(whyYield(own, { ...cluster, votes: [own] }, 250)).toBeNull();
});

it('gives up no commit to avoid other collations', () => {
  const { cluster, votes } = scene([OTHER_ORDER, { ...COMPLETE, lsn: LSN - 1 }], listing(['n2']));
  const [voted, sync] = [{ ...cluster, votes }, cluster.sync as SyncKey];
  expect(tally(votes[1] as CastVote, voted, sync)).toHaveProperty('waitFor');
  expect(whyYield(votes[0] as CastVote, voted, 4999)).toContain('n2 has other collation versions');
  expect(whyYield(votes[0] as CastVote, voted, 5000)).toBeNull();
});

it('switches over to a standby with other collations only on request, even for its slots', () => {
  const { cluster, peers } = scene([{ ...OTHER_ORDER, ...KEEPS }, SLOW]);
  const settings = given.settings({ synchronousMode: 'quorum' });
  const leader = { name: 'n1', from: { position: LSN, timeline: 1 }, cluster, settings, peers };
  const request = { leader: 'n1', candidate: null, scheduledAt: null, modRevision: 9 };
  expect(candidatesFor(leader, request).able).toEqual(['n3']);
  expect(candidatesFor(leader, { ...request, candidate: 'n2' }).able).toEqual(['n2']);
});

it('switches over to a standby that lacks software only on request', () => {
  const { cluster, peers } = scene([{ ...INCOMPLETE, priority: 2 }, SLOW]);
  const settings = given.settings({ synchronousMode: 'quorum' });
  const leader = { name: 'n1', from: { position: LSN, timeline: 1 }, cluster, settings, peers };
  const request = { leader: 'n1', candidate: null, scheduledAt: null, modRevision: 9 };
  expect(candidatesFor(leader, request).able).toEqual(['n3']);
  expect(candidatesFor(leader, { ...request, candidate: 'n2' }).able).toEqual(['n2']);
  expect(rankedFailoverCandidates(cluster, 'n1', settings)).toEqual(['n3', 'n2']);
  expect(switchoverPreference('n3', cluster)).toBeGreaterThan(switchoverPreference('n2', cluster));
  expect(mayBeOutranked('n2', { ...cluster, ...listing(['n2']) }, 'n1')).toBe(true);
});

it.each<[Partial<SlotFacts>, number, boolean]>([
  [{ failover: true, synced: true }, 17, true],
  [{ failover: true, synced: true, temporary: true }, 17, false],
  [{ mark: 'safe' }, 15, true],
  [{ mark: 'safe', lost: true }, 15, false],
  [{ mark: 'unverified' }, 15, false],
  [{ mark: 'unverified' }, 16, true],
  [{ type: 'physical' }, 17, false],
])('a slot with %j on PostgreSQL %i is usable: %s', (change, version, usable) => {
  const slot = { name: 'cdc', type: 'logical', active: false, restartLsn: 1, ...change } as const;
  const sql = given.standbySql('n1', { slots: [slot], serverVersion: version * 10_000 });
  expect(usableSlots(sql)).toEqual(usable ? ['cdc'] : []);
});
