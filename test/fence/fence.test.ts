/** The daemon's fence and the guard process share one deadline (rules S1, S9). */
import { beforeEach, describe, expect, it } from 'vitest';
import { Fence } from '../../src/fence/fence.ts';
import { type Guard, GuardError, noGuard } from '../../src/fence/guard.ts';
import { noWatchdog, type Watchdog, WatchdogError } from '../../src/fence/watchdog.ts';
import * as given from '../core/observations.ts';
import { ManualClock } from '../store/manual-clock.ts';

const TTL_MS = 30_000;
let clock: ManualClock;
let told: string[];
let mayWrite: boolean;
let confirms: boolean;
let fence: Fence;
/** When the watchdog resets the machine, in monotonic ms. Null while it is inactive. */
let resetAt: number | null;
let watched: boolean;
let changed: Promise<void> | null;

beforeEach(() => {
  clock = new ManualClock();
  told = [];
  mayWrite = true;
  confirms = true;
  resetAt = null;
  watched = true;
  changed = null;
  const start = clock.now();
  const guard: Guard = {
    ...noGuard,
    arm: (deadline) => told.push(`arm ${deadline - start}`),
    disarm: () => told.push('disarm'),
    ready: async () => {
      if (!confirms) throw new GuardError('no answer');
      told.push('confirmed');
    },
    close: (end) => told.push(end ? 'end' : 'leave'),
  };
  const watchdog: Watchdog = {
    ...noWatchdog,
    get resetAt() {
      return resetAt;
    },
    get changing() {
      return changed;
    },
    ready: async () => {
      if (!watched) throw new WatchdogError('there is none');
      told.push('watched');
    },
    release: () => {
      if (resetAt !== null) told.push('V');
      resetAt = null;
    },
    facts: () => ({ state: resetAt === null ? 'idle' : 'active', failure: null }),
  };
  fence = new Fence({
    guard,
    watchdog,
    observePostgres: async () => undefined,
    clock,
    postgres: {
      stop: async () => undefined,
      signalStop: () => undefined,
      freezeEverything: () => ({ signalled: 0 }),
      killEverything: () => {
        told.push('kill');
        return { signalled: 0 };
      },
    },
    mayTakeWrites: () => mayWrite,
    log: () => undefined,
    onFenced: () => undefined,
  });
});

const inMs = (ms: number): number => clock.now() + ms;

describe('the fence, while the watchdog gets another timeout', () => {
  it('does not arm the guard again beside a standby', async () => {
    mayWrite = false;
    resetAt = inMs(9000);
    changed = Promise.resolve();
    fence.extend(inMs(10_000), TTL_MS);
    clock.advance(7000);
    await changed;
    expect(told).toEqual(['arm 8500', 'disarm', 'V']);
  });

  it.each([
    ['keeps to the former one where that stays', 5000, 4500],
    ['follows the new one', 9000, 8500],
    ['keeps to the lease alone where the device is given up', null, 10_000],
  ])('%s', async (_what, afterMs, expectedMs) => {
    resetAt = inMs(5000);
    changed = Promise.resolve();
    fence.extend(inMs(10_000), TTL_MS);
    resetAt = afterMs === null ? null : inMs(afterMs);
    await changed;
    expect(fence.deadline).toBe(inMs(expectedMs));
  });
});

describe('the fence', () => {
  it('S9: arms the guard for a primary that is started after a stage has found none', async () => {
    mayWrite = false;
    fence.arm(inMs(10_000), TTL_MS);
    clock.advance(7000);
    await fence.readyToLead();
    expect(told).toEqual(['arm 10000', 'disarm', 'arm 10000', 'confirmed', 'watched']);
  });

  it('S1: allows nothing between the deadlines of the watchdog and the lease, until the next renewal', () => {
    const lease = { ...given.contender().lease, deadline: inMs(29_950) };
    resetAt = inMs(25_000);
    fence.extend(lease.deadline, TTL_MS);
    mayWrite = false;
    clock.advance(25_000);
    expect(fence.limit(lease).deadline).toBe(inMs(-500));
    fence.extend(lease.deadline, TTL_MS);
    expect(fence.limit(lease)).toEqual(lease);
  });

  it('follows the deadline of a watchdog that is opened for a start', async () => {
    fence.arm(inMs(10_000), TTL_MS);
    resetAt = inMs(9000);
    await fence.readyToLead();
    expect(fence.deadline).toBe(inMs(8500));
  });

  it('D1: arms the guard with each deadline, and disarms it with itself', () => {
    fence.arm(inMs(10_000), TTL_MS);
    fence.arm(inMs(12_000), TTL_MS);
    fence.disarm();
    expect(told).toEqual(['arm 10000', 'arm 12000', 'disarm']);
    expect(fence.deadline).toBeNull();
  });

  it('does not let the guard kill what is proven to be in recovery', () => {
    mayWrite = false;
    fence.arm(inMs(10_000), TTL_MS);
    clock.advance(7000);
    expect(told).toEqual(['arm 10000', 'disarm']);
  });

  it('arms it again when the server became a primary meanwhile', () => {
    mayWrite = false;
    fence.arm(inMs(10_000), TTL_MS);
    clock.advance(7000);
    mayWrite = true;
    clock.advance(3000);
    expect(told).toEqual(['arm 10000', 'disarm', 'arm 10000', 'arm 10000', 'kill']);
  });

  it('acquires leadership only after the guard has confirmed', async () => {
    await fence.guardDuring(inMs(5000), async () => told.push('work'));
    expect(told).toEqual(['arm 5000', 'confirmed', 'watched', 'work', 'disarm']);
    told = [];
    confirms = false;
    await expect(fence.guardDuring(inMs(5000), async () => told.push('work'))).rejects.toThrow(
      GuardError,
    );
    expect(told).toEqual(['arm 5000', 'disarm']);
  });

  it('leaves it armed with the deadline that was proven meanwhile', async () => {
    await fence.guardDuring(inMs(5000), async () => fence.arm(inMs(20_000), TTL_MS));
    expect(told).toEqual(['arm 5000', 'confirmed', 'watched', 'arm 20000']);
  });

  it('restores the previous deadline when the attempt fails', async () => {
    fence.arm(inMs(1000), TTL_MS);
    await fence.guardDuring(inMs(5000), async () => undefined);
    expect(told.at(-1)).toBe('arm 1000');
  });

  it.each([true, false])('ends the guard only when PostgreSQL is stopped: %s', (stopped) => {
    fence.close(stopped);
    expect(told).toEqual([stopped ? 'end' : 'leave']);
  });
});

describe('with a watchdog, the fence', () => {
  it('stops PostgreSQL in time for the machine not to be reset', () => {
    resetAt = inMs(25_000);
    fence.extend(inMs(29_950), TTL_MS);
    expect(told).toEqual(['arm 24500']);
    expect(fence.deadline).toBe(inMs(24_500));
  });

  it('ends at the lease where the machine is reset after it, or not at all', () => {
    fence.extend(inMs(29_950), TTL_MS);
    resetAt = inMs(40_000);
    fence.extend(inMs(29_950), TTL_MS);
    expect(told).toEqual(['arm 29950', 'arm 29950']);
  });

  it('activates it after the guard and before any server becomes a primary', async () => {
    await fence.readyToLead();
    expect(told, 'in pause').toEqual(['confirmed']);
    fence.arm(inMs(20_000), TTL_MS);
    told = [];
    await fence.readyToLead();
    expect(told).toEqual(['confirmed', 'watched']);
    watched = false;
    await expect(fence.readyToLead()).rejects.toThrow(WatchdogError);
    await fence.ready();
  });

  it('D4: turns it off only once PostgreSQL is proven to be stopped', async () => {
    resetAt = inMs(25_000);
    fence.extend(inMs(29_950), TTL_MS);
    for (let second = 0; second < 24; second++) {
      clock.advance(1000);
      await Promise.resolve();
    }
    expect(told).not.toContain('V');
    mayWrite = false;
    for (let turn = 0; turn < 10 && !told.includes('V'); turn++) {
      clock.advance(50);
      for (let step = 0; step < 5; step++) await Promise.resolve();
    }
    expect(told).toContain('V');
    // The last stage also releases the watchdog, by another path.
    expect(clock.now()).toBeLessThan(fence.deadline ?? 0);
  });

  it('turns it off when the fence is disarmed', () => {
    resetAt = inMs(25_000);
    fence.disarm();
    expect(told).toContain('V');
  });
});
