import { describe, expect, it } from 'vitest';
import { nextStep } from '../../../src/ctl/sites/next-step.ts';
import { observeSites } from '../../../src/ctl/sites/observe.ts';
import { END, type FakeSite, primary, type Stage, standby, twoSites } from './fake-sites.ts';

type Change = (a: FakeSite, b: FakeSite) => unknown;
type Row = readonly [name: string, change: Change, step: RegExp];

const MAX_LAG = 1000;
const DOWN = new Error('connection refused');
const UNCLEAN = /^stop: .*no clean shutdown/;
const LEADER = standby('standby_leader');
const source =
  (fields: Partial<FakeSite>): Change =>
  (a) =>
    Object.assign(a, fields);
const target =
  (fields: Partial<FakeSite>): Change =>
  (_, b) =>
    Object.assign(b, fields);

async function decide(a: FakeSite, b: FakeSite): Promise<string> {
  const { kind, why } = nextStep(
    await observeSites({ source: a.session, target: b.session }),
    MAX_LAG,
  );
  return `${kind}: ${why}`;
}

function table(stage: Stage, rows: readonly Row[]): void {
  it.each(rows)('%s', async (_name, change, step) => {
    const sites = await twoSites(stage);
    await change(...sites);
    expect(await decide(...sites)).toMatch(step);
  });
}

describe('before the demotion', () => {
  table('start', [
    ['lag at the limit', target({ replica: standby('replica', END - MAX_LAG) }), /^demote/],
    [
      'lag above it',
      target({ replica: standby('replica', END - MAX_LAG - 1) }),
      /^stop: b2.*behind/,
    ],
    ['a source replica is down', source({ replica: DOWN }), /^demote/],
    ['a target replica is down', target({ replica: DOWN }), /^stop: b2.*does not answer/],
    ['no primary', source({ leader: DOWN }), /^stop: the source has no running primary/],
    ['no standby leader', target({ view: { leader: null } }), /^stop: .*no leader/],
    ['other data', (_, b) => b.put('initialize', '7000000000000000002'), /^stop: .*identifiers/],
    [
      'no such cluster',
      target({ view: { initialize: { kind: 'absent' } } }),
      /^stop: .*cluster name/,
    ],
    ['two primary sites', (_, b) => b.put('config', '{"ttl":30}'), /^stop: neither/],
    ['source paused', (a) => a.change('config', { pause: true }), /^stop: the source is paused/],
    ['target paused', (_, b) => b.change('config', { pause: true }), /^stop: the target is paused/],
    ['Patroni', (a) => a.change('members/a2', { tenure: undefined }), /^stop: a2.*runs Patroni/],
    ['a switchover', (a) => a.change('failover', { leader: 'a1' }), /^stop: .*pending/],
    ['another timeline', source({ leader: primary(3) }), /^stop: b1.*timeline 2/],
    [
      'no stream',
      target({ leader: { ...LEADER, replication_state: 'starting' } }),
      /^stop: b1.*not replicating/,
    ],
    [
      'replay paused',
      target({ leader: { ...LEADER, xlog: { replayed_location: END, paused: true } } }),
      /^stop: b1.*replay/,
    ],
  ]);
});

describe('between demotion and promotion', () => {
  table('demoted', [
    ['all WAL is replayed', () => undefined, /^promote: .*0\/500000A0 on timeline 2/],
    ['the source changed its leader', source({ leader: standby('standby_leader', 8) }), /^promote/],
    ['the primary still runs', source({ leader: primary() }), /^wait: a1.*still a primary/],
    ['another member is a primary', source({ replica: primary() }), /^wait: a2.*still a primary/],
    ['the source is silent', source({ leader: DOWN }), /^wait: the source/],
    ['the target holds an election', target({ view: { leader: null } }), /^wait: the target/],
    [
      'its leader lacks a byte',
      target({ leader: standby('standby_leader', END - 1) }),
      /^wait: b1/,
    ],
    ['its replica lacks a byte', target({ replica: standby('replica', END - 1) }), /^wait: b2/],
    ['its replica is silent', target({ replica: DOWN }), /^wait: b2/],
    ['its replica has diverged', target({ replica: standby('replica', END, 1) }), /^wait: b2/],
    [
      'a nofailover replica is behind',
      (_, b) => {
        b.replica = standby('replica', 8);
        return b.change('members/b2', { tags: { nofailover: true } });
      },
      /^promote/,
    ],
    ['a crash left no record', source({ view: {} }), UNCLEAN],
    ['the record has no LSN', (a) => a.shutDownAt(null), UNCLEAN],
    ['the record is from an earlier move', (a) => a.shutDownAt(END, 1), UNCLEAN],
    ['there is WAL after the record', source({ replica: standby('replica', END + 8) }), UNCLEAN],
    ['only the history shows a later primary', (a) => a.put('history', '[[2,8,""]]'), UNCLEAN],
  ]);

  it('backs out when source and target are swapped, even if the standby site is behind', async () => {
    const [a, b] = await twoSites('demoted');
    b.leader = standby('standby_leader', 8);
    expect(await decide(b, a)).toMatch(/^promote/);
  });

  it('refuses one cluster in both places', async () => {
    const [a] = await twoSites('demoted');
    expect(await decide(a, a)).toMatch(/^stop: .*same cluster/);
  });
});

describe('after the promotion', () => {
  const history = (...timelines: number[]): Change =>
    target({
      view: { history: timelines.map((timeline) => ({ timeline, switchLsn: END, reason: '' })) },
    });
  table('moved', [
    ['the source follows', () => undefined, /^done/],
    ['not promoted yet', target({ leader: LEADER }), /^wait: the target/],
    ['the source is on the old timeline', source({ leader: LEADER }), /^wait: a1/],
    ['the history is not written yet', history(1), /^wait: the history/],
    ['the history was trimmed', history(3), /^done/],
    ['the history skips the timeline', history(1, 3), /^stop: commits may be lost/],
    [
      'a lagging member was promoted',
      (_, b) => b.promotedAt(END - 8),
      /^stop: commits may be lost/,
    ],
  ]);
});
