import { expect, it } from 'vitest';
import { coloursByName } from '../../src/dashboard/model/palette.ts';
import { knownSoFar, recentChanges, verdictOf } from '../../src/dashboard/model/verdict.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { Verdict } from '../../src/protocol/health.ts';
import { checked, failover, finding, hoursAgo, member, NOW, status, verdict } from './fixtures.ts';

const health = (...changes: Parameters<typeof checked>) => ({ health: checked(...changes) });
const FIRST_CHECKS = health({ level: 'unknown', pending: 'first-checks' });
const silenced = finding({ silenced: { reason: 'known', until: NOW } });
/** The finding of the outage has not lasted long enough to be listed. */
const outageBesideWarning = (writes: Verdict['writes']) =>
  health({ level: 'warning', findings: [finding()], verdict: verdict({ level: 'error', writes }) });

it.each<[string, Partial<ClusterStatus>]>([
  ['good Healthy', {}],
  ['warning 1 warning', health({ level: 'warning', findings: [finding(), silenced] })],
  [
    'bad 1 error, 1 warning',
    health({ level: 'error', findings: [finding({ severity: 'error' }), finding()] }),
  ],
  ['bad Writes fail', outageBesideWarning('fail')],
  ['bad Writes wait', outageBesideWarning('wait')],
  ['bad Error', outageBesideWarning('unknown')],
  ['info Planned maintenance', health({ level: 'maintenance' })],
  ['neutral 1 silenced finding', health({ findings: [silenced] })],
  ['neutral Unknown', health({ verdict: undefined })],
  ['neutral Unknown', { health: undefined }],
  ['neutral Unknown', health({ level: 'unknown' })],
  ['info First checks running', FIRST_CHECKS],
  ['info Checks running', health({ level: 'unknown', pending: 'checks' })],
  ['neutral Unknown', { ...FIRST_CHECKS, state: 'degraded' }],
  ['neutral Unknown', { ...FIRST_CHECKS, members: [member('a', null, { state: 'unknown' })] }],
  ['neutral Unknown', health({ checkedAt: null })],
  ['neutral Unknown', health({ checkedAt: hoursAgo(0.1) })],
  [
    'good Healthy',
    health({ unchecked: [{ member: 'a', checks: ['hba'], reason: 'needs PostgreSQL 15' }] }),
  ],
  [
    'neutral No findings',
    health({ summary: { ...checked().summary, survivesMachineLoss: false } }),
  ],
])('the verdict is %s (%#), and unknown once the status is old', (expected, changes) => {
  const given = status([member('a', null)], changes);
  const { tone, text } = verdictOf(given, true);
  expect(`${tone} ${text}`).toBe(expected);
  expect(verdictOf(given, false).text).toBe('Unknown');
});

it('counts only the standbys that stream as known so far', () => {
  const members = [member('a', null), member('b', 'a'), member('c', 'a', { state: 'starting' })];
  expect(knownSoFar(status(members))).toBe(
    'Known so far: the leader a answers, and 1 of 2 standbys is streaming.',
  );
});

it('keeps a failover for a day, also after switchovers', () => {
  const [last, earlier] = [
    failover({ kind: 'switchover', at: NOW }),
    failover({ kind: 'switchover' }),
  ];
  expect(recentChanges(status([], { failovers: [last, earlier, failover()] }))).toEqual([
    last,
    failover(),
  ]);
  expect(recentChanges(status([], { failovers: [failover({ at: hoursAgo(25) })] }))).toEqual([]);
});

it('gives a member the same colour whichever others exist, and no colour twice', () => {
  const colourOf = coloursByName();
  const colours = ['db1', 'db2', 'db3', 'db8'].map(colourOf);
  expect(new Set(colours).size).toBe(4);
  expect([coloursByName()('db3'), colourOf('db8')]).toEqual(colours.slice(2));
});
