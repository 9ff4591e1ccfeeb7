import { describe, expect, it } from 'vitest';
import {
  type FencingEvent,
  type FencingFacts,
  type FencingState,
  fencingPolicy,
  INITIAL_FENCING,
  mayStillServe,
  startupDeadline,
} from '../../src/core/fencing.ts';
import * as given from './observations.ts';

const NOW = 1000;
const SETTINGS = { paused: false, standbyCluster: false, ttlMs: 30_000, retryTimeoutMs: 10_000 };
const FACTS: FencingFacts = {
  settings: SETTINGS,
  lease: { deadline: 5000, holdsLeaderKey: false },
  job: null,
  promotionAsked: null,
  mayTakeWrites: true,
};
const PAUSED = { settings: { ...SETTINGS, paused: true } };
const STANDBY_CLUSTER = { settings: { ...SETTINGS, standbyCluster: true } };
const LEADING = { lease: { deadline: 5000, holdsLeaderKey: true } };
const EXPIRED = { lease: { deadline: NOW, holdsLeaderKey: true } };
const PROMOTING = { promotionAsked: { pid: 100, startTicks: 1 } };
const EXEMPT = { exempt: true };

const primary = given.running(given.primarySql());
const standby = given.running(given.standbySql());
const unresponsive = given.running(given.primarySql(), { sql: given.unknown('timeout') });
const stopped = given.stopped('shut down');

type Given = Partial<FencingFacts & FencingState>;

function apply(event: FencingEvent, { exempt, unprovenAfterPause, ...facts }: Given = {}) {
  const state = { exempt: exempt === true, unprovenAfterPause: unprovenAfterPause === true };
  return fencingPolicy(state, event, { ...FACTS, ...facts });
}

const actions = (event: FencingEvent, facts: Given): string =>
  apply(event, facts)
    .actions.map((action) => Object.values(action).map(String).join(' '))
    .join(', ');

const observed = (postgres = standby): FencingEvent => ({
  kind: 'observation',
  postgres,
  since: 900,
});
const moved = (proven: boolean): FencingEvent => ({
  kind: 'deadline-moved',
  deadline: 7000,
  ttlMs: 5000,
  proven,
});
const first = (postgres = standby, guardArmed = false): FencingEvent => ({
  kind: 'first-observation',
  postgres,
  deadline: 7000,
  guardArmed,
});
const formerLeader = (isStandby: boolean): FencingEvent => ({
  kind: 'former-leader',
  deadline: 7000,
  isStandby,
});
const job = (endedAt: number | null) => ({
  job: {
    ...given.ended('start', true),
    outcome: endedAt === null ? null : { ok: true, why: '', endedAt },
  },
});
const RESUMED: FencingEvent = { kind: 'pause-ended', now: NOW };

describe('the fencing policy (S1)', () => {
  // biome-ignore format: one row for each case
  it.each<[string, FencingEvent, Given, string]>([
    ['a former leader is fenced before it is queried', formerLeader(false), {}, 'arm 7000 30000'],
    ['a former leader that is a standby is not', formerLeader(true), {}, ''],
    ['a primary found at startup gets a grace period', first(primary), {}, 'startRenewals 7000'],
    ['so does a standby with a pending promotion', first(), PROMOTING, 'startRenewals 7000'],
    ['a standby found at startup is not fenced', first(), {}, 'disarm, startRenewals null'],
    ['an armed guard stays armed at startup', first(standby, true), {}, 'startRenewals null'],
    ['a proven renewal extends the deadline', moved(true), {}, 'extend 7000 5000'],
    ['a grace period does not feed the watchdog', moved(false), {}, 'arm 7000 5000'],
    ['a renewal arms nothing in a pause', moved(true), PAUSED, ''],
    ['a renewal arms nothing on a standby leader', moved(true), EXEMPT, ''],
    ['a standby is disarmed', observed(), {}, 'disarm, clearDeadline'],
    ['a stopped server is disarmed', observed(stopped), {}, 'disarm, clearDeadline'],
    ['orphaned backends keep the fence armed', observed({ ...stopped, orphans: 1 }), {}, ''],
    ['a primary keeps it armed', observed(primary), {}, ''],
    ['an unresponsive server keeps it armed', observed(unresponsive), {}, ''],
    ['a pending promotion keeps it armed', observed(), PROMOTING, ''],
    ['the leader key keeps it armed', observed(), LEADING, ''],
    ['a running job keeps it armed', observed(), job(null), ''],
    ['a job that ended during the observation keeps it armed', observed(), job(900), ''],
    ['a job that ended earlier does not', observed(), job(899), 'disarm, clearDeadline'],
    ['a pause disarms it on a primary', observed(primary), PAUSED, 'disarm'],
    ['a standby leader is disarmed', observed(), { ...STANDBY_CLUSTER, ...LEADING, mayTakeWrites: false }, 'disarm'],
    ['unless it may accept writes', observed(), { ...STANDBY_CLUSTER, ...LEADING }, ''],
    ['it is armed again before its promotion', observed(), { ...EXEMPT, ...LEADING }, 'extendUnlessPassed 5000 30000'],
    ['even after the deadline if it is a primary already', observed(primary), { ...EXEMPT, ...EXPIRED }, 'extend 1000 30000'],
    ['its standbys stay disarmed', observed(), EXEMPT, 'disarm, clearDeadline'],
    ['the end of a pause restores the deadline', RESUMED, {}, 'allowUntil 5000, arm 5000 30000, renewNow'],
    ['or grants retry_timeout if it has passed', RESUMED, EXPIRED, 'allowUntil 11000, arm 11000 30000, renewNow'],
    ['and arms nothing on a standby leader', RESUMED, EXEMPT, 'allowUntil 5000, renewNow'],
    ['a switchover disarms with the release of the key', { kind: 'leader-key-released' }, {}, 'disarm'],
    ['a daemon that exits leaves a primary guarded', { kind: 'daemon-exits', paused: false }, {}, 'close false'],
    ['except in a pause', { kind: 'daemon-exits', paused: true }, {}, 'close true'],
    ['and leaves no guard beside a standby', { kind: 'daemon-exits', paused: false }, { mayTakeWrites: false }, 'close true'],
  ])('%s', (_title, event, facts, expected) => {
    expect(actions(event, facts)).toBe(expected);
  });

  it('counts the primary as unproven from the end of a pause to the next proven renewal', () => {
    const { state } = apply(RESUMED);
    expect(state.unprovenAfterPause).toBe(true);
    expect(apply(moved(false), state).state).toEqual(state);
    expect(apply(moved(true), state).state).toEqual(INITIAL_FENCING);
  });

  it("keeps the guard's deadline across a restart of the daemon (S8)", () => {
    expect(startupDeadline(1500, NOW, 10_000)).toBe(1500);
    expect(startupDeadline(null, NOW, 10_000)).toBe(11_000);
  });

  it('fences before the first query only what may still serve', () => {
    expect(mayStillServe('lease', 1001, NOW, false)).toBe(true);
    expect(mayStillServe(null, 1001, NOW, false)).toBe(false);
    expect(mayStillServe('lease', NOW, NOW, false)).toBe(false);
    expect(mayStillServe('lease', 1001, NOW, true)).toBe(false);
  });
});
