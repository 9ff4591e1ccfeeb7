import { describe, expect, it } from 'vitest';
import type { Tree } from '../../../src/base/objects.ts';
import {
  changeSincePlan,
  furtherWal,
  planLines,
  primaryToFollow,
} from '../../../src/ctl/sites/rejoin-plan.ts';
import { LinkJudge, relationOf } from '../../../src/machines/sites/link.ts';
import { withSiteSlot } from '../../../src/machines/sites/link-keys.ts';
import type { Server, Side } from '../../../src/machines/sites/report.ts';
import {
  digestsOf,
  sharedSettings,
  withChanges,
  withOwnStanza,
} from '../../../src/machines/sites/settings.ts';
import { MoveSchedule, targetOf } from '../../../src/machines/sites/unfinished-move.ts';

const PRIMARY: Server = {
  name: 'db1',
  inRecovery: false,
  system: '1',
  version: 17,
  now: 100_000,
  lsn: 500,
  oldestLsn: 100,
  streamsOn: null,
  lastCommitAt: null,
  timeline: 1,
  history: [],
};
const STANDBY: Server = { ...PRIMARY, name: 'dr1', inRecovery: true, streamsOn: 1 };
const side = (scope: string, leads: boolean, server: Server | null, more = {}): Side => ({
  scope,
  leads,
  term: 0,
  following: !leads,
  role: leads ? 'primary' : 'standby',
  speaker: '',
  server,
  stamp: scope,
  ...more,
});
const shop = (server = {}, more = {}) => side('shop', true, { ...PRIMARY, ...server }, more);
const west = (server = {}, more = {}) => side('west', false, { ...STANDBY, ...server }, more);

describe('the loss', () => {
  it('is none while an idle standby has all WAL, however old the last commit is', () => {
    const status = new LinkJudge().judge(shop(), 'west', west({ lastCommitAt: 5 }), 0);
    expect(status).toMatchObject({ state: 'streaming', lossSeconds: 0, lagBytes: 0 });
  });

  it('counts from the last replayed commit, or from a position that has arrived since', () => {
    const judge = new LinkJudge();
    const behind = west({ lsn: 400, lastCommitAt: 10_000 });
    expect(judge.judge(shop(), 'west', behind, 0)).toMatchObject({
      state: 'stalled',
      lossSeconds: 90,
    });
    const later = judge.judge(shop({ now: 105_000, lsn: 900 }), 'west', west({ lsn: 600 }), 0);
    expect(later).toMatchObject({ state: 'streaming', lossSeconds: 5, lagBytes: 300 });
  });

  it('grows while the primary site is silent, and is unknown without any reading', () => {
    const judge = new LinkJudge();
    expect(judge.judge(west(), 'shop', 'no answer', 0).lossSeconds).toBeNull();
    judge.judge(west(), 'shop', shop(), 100_000);
    expect(judge.judge(west(), 'shop', 'no answer', 130_000)).toMatchObject({
      state: 'unreachable',
      lossSeconds: 30,
    });
  });

  it('is unknown while the standby site has no running leader, as during its clone', () => {
    const judge = new LinkJudge();
    judge.judge(shop(), 'west', west(), 100_000);
    const unknown = { lossSeconds: null, completeUntil: null, lagBytes: null };
    const cloning = side('west', false, null);
    expect(judge.judge(shop({ now: 103_000 }), 'west', cloning, 103_000)).toMatchObject(unknown);
    expect(judge.judge(shop({ now: 104_000 }), 'west', 'no answer', 0)).toMatchObject(unknown);
  });

  it('is unknown for a site that has diverged, although its LSN is higher', () => {
    const promoted = shop({ timeline: 12, history: [{ timeline: 1, switchLsn: 300 }] });
    const status = new LinkJudge().judge(promoted, 'west', west({ lsn: 900, streamsOn: null }), 0);
    expect(status).toMatchObject({ state: 'needs-rejoin', lossSeconds: null });
  });
});

describe('a standby site', () => {
  const stopped = { ...STANDBY, streamsOn: null };

  it('has its own WAL on each timeline since the fork', () => {
    const own = { ...stopped, timeline: 2, lsn: 700, history: [{ timeline: 1, switchLsn: 450 }] };
    const primary = { ...PRIMARY, timeline: 12, history: [{ timeline: 1, switchLsn: 300 }] };
    expect(relationOf(own, primary)).toMatchObject({
      own: [
        { timeline: 1, from: 300, to: 450 },
        { timeline: 2, from: 450, to: 700 },
      ],
    });
  });

  it('does not share a timeline that has the same number and began elsewhere', () => {
    const on = (switchLsn: number) => ({ timeline: 2, history: [{ timeline: 1, switchLsn }] });
    expect(relationOf({ ...stopped, ...on(200) }, { ...PRIMARY, ...on(300) })).toMatchObject({
      own: [{ timeline: 2, from: 200, to: 500 }],
    });
  });

  it('needs a clone only for another system, or for WAL that is gone', () => {
    const kinds = [{ system: '2' }, { lsn: 99 }, { lsn: 100 }].map(
      (change) => relationOf({ ...stopped, ...change }, PRIMARY).kind,
    );
    expect(kinds).toEqual(['needs-clone', 'needs-clone', 'follows']);
  });

  it('does not stream just because its receiver tries to', () => {
    expect(relationOf({ ...STANDBY, lsn: 99 }, PRIMARY).kind).toBe('needs-clone');
  });

  it('is not rejoined while it accepts writes', () => {
    const [own, other] = [side('west', true, PRIMARY), shop()];
    const status = new LinkJudge().judge(own, 'shop', other, 0);
    expect(status.state).toBe('two-primaries');
    expect(() => primaryToFollow({ status, own, other })).toThrow('demote-cluster first');
  });

  it('does not count as stopped while a pause keeps its primary running', () => {
    const paused = west({ inRecovery: false }, { following: false });
    expect(new LinkJudge().judge(paused, 'shop', shop(), 0).state).toBe('two-primaries');
  });

  it('never claims that WAL which could not be read holds no commit', () => {
    const relation = { kind: 'diverged', why: '', own: [{ timeline: 1, from: 1, to: 2 }] } as const;
    const commits = {
      known: true as const,
      value: { count: 0, times: [], ids: [], complete: false },
    };
    const lines = planLines({
      scope: 'a',
      other: 'b',
      relation,
      commits,
      members: [],
      clones: false,
      dump: 'dump',
    });
    expect(lines.join()).toMatch(/could not be read.*discarded.*restore-discarded.*dump/s);
  });
});

describe('a member of a site that rejoins', () => {
  const on = (timeline: number, switchLsn: number, lsn: number): Server => ({
    ...PRIMARY,
    timeline,
    lsn,
    history: [{ timeline: 1, switchLsn }],
  });
  const promoted = on(12, 300, 900);

  it.each<[string, Server | null, Server, [number, number], [number, number] | null]>([
    ['what the primary site has', { ...STANDBY, lsn: 200 }, promoted, [1, 300], null],
    ['WAL after the fork', { ...STANDBY, lsn: 200 }, promoted, [1, 400], [300, 400]],
    ['as much as its leader', STANDBY, promoted, [1, 500], null],
    ['more than its diverged leader', STANDBY, promoted, [1, 600], [500, 600]],
    ['no leader to compare with', null, promoted, [1, 400], [300, 400]],
    ['a timeline that nobody knows', STANDBY, promoted, [2, 600], [0, 600]],
    ['streamed on', promoted, promoted, [12, 950], null],
    ['a timeline whose number both sites took', on(12, 200, 400), promoted, [12, 500], [400, 500]],
  ])('is judged if it has %s', (_name, leader, primary, [timeline, lsn], range) => {
    expect(furtherWal({ system: '1', timeline, lsn }, leader, primary)).toEqual(
      range && { timeline, from: range[0], to: range[1] },
    );
  });

  it('ends the command if it has changed while the question was open', () => {
    const further = (to: number) =>
      ({
        name: 'db1',
        kind: 'further',
        wal: { timeline: 1, from: 1, to },
        commits: { known: false, why: 'off' },
      }) as const;
    const off = { name: 'db1', kind: 'unknown', why: 'off' } as const;
    expect(changeSincePlan([further(5)], [further(5)])).toBeNull();
    expect(changeSincePlan([off], [])).toBeNull();
    for (const planned of [[], [off], [further(4)]])
      expect(changeSincePlan(planned, [further(5)])).toContain('db1 has changed since the plan');
    expect(changeSincePlan([], [off])).toContain('db1 has changed since the plan');
  });

  it('must have answered before the plan says that nothing is lost', () => {
    const usual = { scope: 'a', other: 'b', commits: null, clones: false, dump: 'dump' };
    const plan = { ...usual, relation: { kind: 'follows' } } as const;
    const members = [{ name: 'db1', kind: 'unknown', why: 'off' }] as const;
    expect(planLines({ ...plan, members: [] }).join()).toContain('loses nothing');
    expect(planLines({ ...plan, members }).join()).toMatch(/^db1 could not be asked(?!.*nothing)/);
  });
});

describe('an interrupted move', () => {
  const [source, target] = [side('shop', false, STANDBY, { term: 9 }), west()];

  it('leads to the site that did not lead last, unless its target was recorded', () => {
    expect([targetOf(source, target, undefined), targetOf(target, source, undefined)]).toEqual([
      'west',
      'west',
    ]);
    const moved = side('west', true, null);
    expect([targetOf(source, moved, 'west'), targetOf(source, moved, undefined)]).toEqual([
      'west',
      'shop',
    ]);
  });

  it('is taken up forwards, then back, and then more rarely', () => {
    const schedule = new MoveSchedule();
    const seconds = Array.from({ length: 50 }, (_one, index) => index);
    const attempts = seconds.flatMap((at) => {
      const to = schedule.due(source, target, undefined, at * 1000);
      return to === null ? [] : `${at} ${to}`;
    });
    expect(attempts).toEqual(['10 west', '21 shop', '42 west']);
  });

  it.each([
    ['the source is still shutting down', { ...source, server: PRIMARY }, target],
    ['the other site is silent', source, null],
    [
      'a site was stopped on purpose',
      { ...source, following: false, role: 'stopped' as const },
      target,
    ],
  ])('is left alone while %s', (_name, own, other) => {
    const schedule = new MoveSchedule();
    expect([0, 3_600_000].map((at) => schedule.due(own, other, 'west', at))).toEqual([null, null]);
  });
});

describe('the settings', () => {
  it("leave out the site's own keys, and name its stanza", () => {
    const config = {
      pause: true,
      slots: { cdc: null },
      standby_cluster: { host: 'a' },
      ttl: 30,
      tenure: { backup: { repository: '/backups' } },
    };
    expect(sharedSettings(config, 'shop')).toEqual({
      ttl: 30,
      tenure: { backup: { repository: '/backups', stanza: 'shop' } },
    });
  });

  it('give a site that is split off a stanza of its own, once', () => {
    const config = { tenure: { backup: { repository: '/backups', stanza: 'shop' } } };
    const split = (before: Tree) =>
      withOwnStanza(before, 'west', digestsOf(config), new Date('2026-03-01T14:05:09Z'));
    const backup = { repository: '/backups', stanza: 'west-20260301-140509' };
    expect(split(config)).toEqual({ config: { tenure: { backup } }, stanza: backup.stanza });
    expect(split({ tenure: { backup } })).toBeNull();
    expect(split({})).toBeNull();
  });

  it('follow changes and removals, and keep what was set here', () => {
    const before = {
      ttl: 30,
      loop_wait: 10,
      postgresql: { parameters: { 'cron.host': 'a', jit: 'on' } },
    };
    const now = { ttl: 30, postgresql: { parameters: { 'cron.host': 'b', jit: 'on' } } };
    const own = { ...before, ttl: 60, pause: true };
    expect(withChanges(own, digestsOf(before), now)).toEqual({ ...now, ttl: 60, pause: true });
  });

  it('put the slot into the map that is in use, and leave no empty one', () => {
    expect(Object.keys(withSiteSlot({ permanent_slots: { a: null } }, true))).toEqual([
      'permanent_slots',
    ]);
    expect(withSiteSlot(withSiteSlot({ ttl: 30 }, true), false)).toEqual({ ttl: 30 });
  });
});
