/** Which standbys the leader lists in `/sync`, and how long commits wait for a lost one. */
import { describe, expect, it } from 'vitest';
import { decide } from '../../../src/core/decide.ts';
import { PRIMARY_COLLATIONS } from '../../../src/core/model/collations.ts';
import type { Member, Observation, SqlFacts, TenureRecord } from '../../../src/core/model/model.ts';
import type { Settings } from '../../../src/core/model/settings.ts';
import {
  rememberStreaming,
  type StandbyProgress,
  type StreamingMemory,
} from '../../../src/core/sync/streaming.ts';
import * as given from '../observations.ts';
import {
  alive,
  type Bent,
  done,
  leading,
  members,
  named,
  quorum,
  seenAgo,
  sender,
} from './synchronous-scenes.ts';

const { NOW } = given;
const sample: Partial<Settings> = {
  ...quorum,
  takeover: { afterMs: 1000, limit: 3, windowMs: 60_000 },
  standbyTimeoutMs: 2000,
};
const both: Bent = { sync: named(['n2', 'n3'], { quorum: 1 }), names: 'ANY 1 ("n2","n3")' };
const only = (name: string): Bent => ({ sync: named([name]), names: `ANY 1 ("${name}")` });
const nofailover = given.member('n3', { tags: { ...given.plainTags, nofailover: true } });
const reporting = (name: string, tenure: Partial<TenureRecord>): Member =>
  given.member(name, { tenure: { version: '0.1.0', incarnation: null, ...tenure } });
const progress = (name: string, change: Partial<StandbyProgress>): Partial<StreamingMemory> => ({
  standbys: { [name]: { flushLsn: 5000, movedAt: NOW, streamingAt: NOW, ...change } },
});
const scene = (bent: Bent): Observation =>
  leading({ ...bent, settings: { ...sample, ...bent.settings } });
const silentFor = (ms: number, name: string, bent: Bent): Observation => ({
  ...scene(bent),
  unreachableStandbys: { [name]: { heardAt: NOW - ms, detectedAt: NOW - ms + 1000 } },
});

const DROPS_N3 = ['names ANY 1 ("n2")'];
const ADDS_N3 = ['sync n1:n2,n3/1@40', 'names ANY 1 ("n2","n3")'];
const CONTINUES_ALONE = ['sync n1:/0@40', 'names '];

it('lists a standby with other collations in quorum mode, and otherwise replaces it', () => {
  const other = members(reporting('n3', { missing: [PRIMARY_COLLATIONS] }));
  expect(done(scene({ ...both, members: other }))).toEqual([]);
  const chosen = (bent: Bent) => done(leading({ sync: named(['n3']), names: '"n3"', ...bent }));
  expect(chosen({})).toEqual([]);
  expect(chosen({ members: other }).join()).toContain('n2');
});

describe('in quorum mode', () => {
  it.each<[string, Bent, readonly string[]]>([
    ['drops a nofailover standby', { ...both, members: members(nofailover) }, DROPS_N3],
    [
      'keeps it beside a standby that held up commits and has not flushed since',
      { ...both, members: members(nofailover), memory: progress('n2', { heldUpCommits: true }) },
      [],
    ],
    [
      'drops a paused one',
      { ...both, members: members(reporting('n3', { replay: 'paused' })) },
      DROPS_N3,
    ],
    [
      'drops a delayed one',
      { ...both, members: members(reporting('n3', { replay: 'delayed' })) },
      DROPS_N3,
    ],
    [
      'keeps one whose replay a query blocks',
      { ...both, members: members(reporting('n3', { replay: 'blocked' })) },
      [],
    ],
    [
      'adds a nofailover standby that synchronous_node_count needs',
      { ...only('n2'), members: members(nofailover), settings: { synchronousNodeCount: 2 } },
      ['names ANY 2 ("n2","n3")'],
    ],
    [
      'adds a nofailover standby as soon as the other one disconnects',
      {
        ...only('n2'),
        members: members(nofailover),
        senders: [sender('n3')],
        memory: seenAgo(0, 'n2'),
      },
      ADDS_N3,
    ],
    [
      'keeps a standby that has just disconnected',
      { ...both, senders: [sender('n2')], memory: seenAgo(999, 'n3') },
      [],
    ],
    [
      'drops it after takeover_after',
      { ...both, senders: [sender('n2')], memory: seenAgo(1000, 'n3') },
      DROPS_N3,
    ],
    [
      'drops the old leader after takeover_after',
      { ...both, senders: [sender('n2')], memory: { primarySince: NOW - 1000 } },
      DROPS_N3,
    ],
    ['takes a dropped standby back', { ...only('n2'), memory: seenAgo(60_000, 'n3') }, ADDS_N3],
  ])('%s', (_what, bent, steps) => {
    expect(done(scene(bent))).toEqual(steps);
  });

  it.each([
    [2999, []],
    [3000, DROPS_N3],
  ])('a reachable standby that has flushed nothing for %i ms: %j', (ms, steps) => {
    const senders = [sender('n2'), sender('n3', { flushLsn: 4000 })];
    const memory = { ...seenAgo(ms, 'n3'), waitingSince: NOW - 4000 };
    expect(done(scene({ ...both, senders, memory }))).toEqual(steps);
  });

  it('drops an unreachable standby that still has a walsender, and does not take it back', () => {
    expect(done(silentFor(1000, 'n3', both))).toEqual(DROPS_N3);
    expect(done(silentFor(1500, 'n3', only('n2')))).toEqual([]);
  });

  it('ignores the probes of a standby that replies to its walsender', () => {
    const memory = progress('n3', { repliedAfter: NOW - 250 });
    expect(done(silentFor(1000, 'n3', { ...both, memory }))).toEqual([]);
  });
});

describe('with synchronous_mode on', () => {
  const listed: Bent = { settings: { synchronousMode: 'on' }, sync: named(['n2']), names: '"n2"' };
  const behind = (ms: number) => progress('n2', { replayBehind: { lsn: 5000, at: NOW - ms } });
  const paused = reporting('n2', { replay: 'paused' });

  it.each<[string, Bent, boolean]>([
    ['is paused', { members: members(paused) }, true],
    ['is paused, beside a nofailover standby', { members: members(paused, nofailover) }, false],
    ['replays 3 s later than the other', { memory: behind(3000) }, true],
    ['replays a little later', { memory: behind(2999) }, false],
  ])('the synchronous standby %s', (_what, bent, replaced) => {
    expect(done(scene({ ...listed, ...bent }))).toEqual(replaced ? ['names 2 ("n2","n3")'] : []);
  });
});

describe('the last standby', () => {
  const pair = (n2 = given.member('n2')): Bent => ({
    ...only('n2'),
    members: members(n2).slice(0, 2),
  });
  const lost = (ms: number, bent: Bent = {}): Observation =>
    scene({ ...pair(), senders: [], memory: seenAgo(ms, 'n2'), ...bent });

  it('is waited for until standby_timeout, and named', () => {
    const waiting = decide(lost(1900));
    expect(waiting).toMatchObject({ steps: [], awaited: ['n2'], wakeInMs: 100 });
    expect(waiting.why).toContain(
      'commits wait up to standby_timeout for a standby: n2 (not connected)',
    );
    expect(done(lost(2000))).toEqual(CONTINUES_ALONE);
  });

  it('is named with the query that blocks its replay', () => {
    const blocked = pair(reporting('n2', { replay: 'blocked' }));
    expect(decide(lost(1900, blocked)).why).toContain('n2 (WAL replay is blocked by a query)');
  });

  it('is waited for while it is briefly stopped after a switchover', () => {
    const demoted = pair(given.member('n2', { state: 'stopped', role: 'demoted' }));
    const after = (ms: number) => done(lost(0, { ...demoted, memory: { primarySince: NOW - ms } }));
    expect([after(999), after(1000)]).toEqual([[], CONTINUES_ALONE]);
  });

  it('is waited for from its last answer when it is unreachable', () => {
    const bent = { ...pair(), senders: [sender('n2')], memory: progress('n2', {}) };
    expect(done(silentFor(1999, 'n2', bent))).toEqual([]);
    expect(done(silentFor(2000, 'n2', bent))).toEqual(CONTINUES_ALONE);
  });

  it('is waited for until hang_timeout if it has stalled on a machine that runs', () => {
    // By then, the leader has terminated its walsender.
    const bent = (ms: number): Bent => ({
      ...pair(),
      senders: [],
      memory: progress('n2', { streamingAt: NOW - ms, heldUpCommits: true, gone: true }),
      settings: { hangTimeoutMs: 10_000 },
    });
    const stalled = (ms: number): Observation => scene(bent(ms));
    expect(decide(stalled(9999))).toMatchObject({
      steps: [],
      why: expect.stringContaining('commits wait up to hang_timeout for a standby: n2'),
    });
    expect(done(silentFor(2000, 'n2', bent(2000)))).toEqual(CONTINUES_ALONE);
    expect(done(stalled(10_000))).toEqual(CONTINUES_ALONE);
    // Without the probes, a power loss looks the same.
    const { takeover: _probes, ...settings } = stalled(2000).settings;
    expect(done({ ...stalled(2000), settings })).toEqual(CONTINUES_ALONE);
  });

  it.each([
    reporting('n2', { streamObstacle: 'replay', replay: 'paused' }),
    reporting('n2', { streamObstacle: 'crash-loop' }),
    reporting('n2', { streamObstacle: 'disk-full' }),
    given.member('n2', { state: 'start failed' }),
  ])('is not waited for with $tenure.streamObstacle, $state, except in strict mode', (n2) => {
    expect(done(lost(0, pair(n2)))).toEqual(CONTINUES_ALONE);
    const strict = lost(600_000, { ...pair(n2), settings: { synchronousModeStrict: true } });
    expect(decide(strict)).toMatchObject({ steps: [], awaited: ['n2'] });
  });
});

it('a new leader does not wait for an unreachable standby that the old one had dropped', () => {
  const promoted = (listed: string): Bent => ({
    ...only(listed),
    members: members().filter(({ name }) => name !== 'n2'),
    senders: [],
    memory: { primarySince: NOW - 1000 },
  });
  expect(done(silentFor(1000, 'n3', promoted('n2')))).toEqual(CONTINUES_ALONE);
  expect(done(silentFor(1000, 'n3', promoted('n3')))).toEqual([]);
});

it('the time before a takeover counts towards the wait for an unreachable standby', () => {
  const bent = {
    ...only('n3'),
    members: members().filter(({ name }) => name !== 'n2'),
    senders: [],
  };
  const seen = silentFor(1000, 'n3', { ...bent, memory: { primarySince: NOW - 1000 } });
  const takeovers = [{ timeline: 1, from: 'n2' }];
  const cluster = given.known(
    given.cluster({ sync: named(['n3']), members: bent.members, takeovers }),
  );
  expect(done({ ...seen, cluster })).toEqual(CONTINUES_ALONE);
});

describe('the wait for a standby starts', () => {
  const stuck = { commitsWait: true, walSenders: [sender('n2', { flushLsn: 4000 })] };
  const streams = { walSenders: [sender('n2')] };
  const cycles = (...all: readonly (readonly [number, Partial<SqlFacts>])[]) =>
    all.reduce(
      (memory, [now, sql]) =>
        rememberStreaming(
          memory,
          now,
          given.running(given.primarySql(sql)),
          given.known(given.cluster()),
          {
            name: 'n1',
            standbyTimeoutMs: 2000,
          },
        ),
      alive,
    ).standbys.n2?.streamingAt;

  it('at its last confirmation, not when it counts as stalled', () => {
    expect(cycles([0, stuck], [750, stuck], [1000, stuck])).toBe(0);
  });

  it('anew only after a connection that lasted', () => {
    expect(cycles([0, streams], [250, {}], [500, streams], [750, {}])).toBe(250);
    expect(cycles([0, streams], [250, {}], [500, streams], [1500, streams], [2500, {}])).toBe(2500);
  });

  it('later if the leader itself was frozen', () => {
    expect(cycles([0, stuck], [4000, stuck])).toBe(3000);
  });
});
