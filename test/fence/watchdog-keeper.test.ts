/** The hardware watchdog, with a fake device (field D4, D5). */
import { beforeEach, describe, expect, it } from 'vitest';
import type { WatchdogPolicy } from '../../src/core/model/watchdog.ts';
import { TimeoutRefused, WatchdogError } from '../../src/fence/watchdog.ts';
import type { WatchdogDevice, WatchdogDriver } from '../../src/fence/watchdog-device.ts';
import { WatchdogKeeper } from '../../src/fence/watchdog-keeper.ts';
import { ManualClock } from '../store/manual-clock.ts';

const DEVICE = '/dev/watchdog';
let clock: ManualClock;
let told: string[];
let logged: string[];
let ttlMs: number;
/** The device's fixed timeout in seconds, or null if it accepts any. */
let stubborn: number | null;
let obstacle: string | null;
let endless: boolean;
let broken: boolean;
let helperFails: boolean;

beforeEach(() => {
  clock = new ManualClock();
  told = [];
  logged = [];
  ttlMs = 30_000;
  stubborn = null;
  obstacle = null;
  endless = false;
  broken = false;
  helperFails = false;
});

function taken(seconds: number): number {
  if ((stubborn ?? 0) > seconds) throw new TimeoutRefused('it cannot be told to wait for less');
  return (stubborn ?? seconds) * 1000;
}

const driver: WatchdogDriver = {
  obstacle: () => obstacle,
  nowayout: () => endless,
  open: async (seconds) => {
    if (broken) throw new WatchdogError('EIO');
    let timeoutMs = taken(seconds);
    told.push(`open ${seconds}`);
    const device: WatchdogDevice = {
      get timeoutMs() {
        return timeoutMs;
      },
      identity: 'a device',
      magicClose: true,
      nowayout: endless,
      changeTimeout: async (next) => {
        if (helperFails) throw new WatchdogError('EAGAIN');
        timeoutMs = taken(next);
        told.push(`timeout ${next}`);
      },
      keepAlive: () => {
        if (broken) throw new WatchdogError('EIO');
        told.push('1');
      },
      close: (off) => told.push(off ? 'V' : 'close'),
    };
    return device;
  },
};

const watchdog = (change: Partial<WatchdogPolicy> = {}): WatchdogKeeper =>
  new WatchdogKeeper({
    clock,
    policy: { mode: 'automatic', safetyMarginMs: 5000, ...change },
    driver,
    device: DEVICE,
    ttlMs: () => ttlMs,
    log: (level, text) => logged.push(`${level}: ${text}`),
    onChange: () => undefined,
  });

const settle = async (): Promise<void> => {
  for (let turn = 0; turn < 20; turn++) await Promise.resolve();
};
/** Simulates a renewal that is sent now and confirmed at once. */
const proven = (one: WatchdogKeeper, forMs = ttlMs - 50): number | null => {
  one.proven(clock.now() + forMs);
  return one.resetAt;
};

async function active(change: Partial<WatchdogPolicy> = {}): Promise<WatchdogKeeper> {
  const one = watchdog(change);
  proven(one);
  await settle();
  proven(one);
  told = [];
  return one;
}

describe('the watchdog', () => {
  it('is opened by the first proof of leadership, and kept alive by each one after it', async () => {
    const one = watchdog();
    expect(one.facts().state).toBe('idle');
    expect(proven(one)).toBeNull();
    await one.ready();
    expect(one.facts().state).toBe('active');
    clock.advance(5000);
    expect(proven(one)).toBe(clock.now() + 25_000);
    expect(told).toEqual(['open 25', '1', '1']);
  });

  it.each([
    [5000, 'open 25'],
    [null, 'open 15'],
    // A keep-alive comes a moment after the renewal was sent.
    [0, 'open 28'],
  ])('waits for what the safety margin %j leaves of ttl', async (safetyMarginMs, expected) => {
    await watchdog({ safetyMarginMs }).ready();
    expect(told).toEqual([expected, '1']);
  });

  it('D5: is not pinged for a renewal so late that its timeout would outlast the lease', async () => {
    const one = await active();
    proven(one, 900);
    await one.changing;
    proven(one, 900);
    expect(told).toEqual(['timeout 1']);
  });

  it('is kept alive for what a slow proof has left of the lease', async () => {
    const one = await active();
    clock.advance(10_000);
    proven(one, 24_000);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 23_000);
  });

  it('is not given up for one failure of its helper', async () => {
    const one = await active({ mode: 'required' });
    helperFails = true;
    proven(one, 9500);
    helperFails = false;
    await one.changing;
    expect([one.facts().state, one.resetAt]).toEqual(['active', clock.now() + 9000]);
  });

  it('S1: is not opened for longer after a failure late in a lease', async () => {
    const one = watchdog({ mode: 'required' });
    broken = true;
    proven(one, 9500);
    broken = false;
    await one.changing;
    expect([one.facts().state, told]).toEqual(['failed', []]);
  });

  it('is not given up after a slow renewal if its timeout is fixed', async () => {
    stubborn = 25;
    const one = watchdog({ mode: 'required' });
    await one.ready(clock.now() + 25_100);
    clock.advance(10_000);
    proven(one, 24_000);
    await one.changing;
    expect([one.facts().state, one.resetAt]).toEqual(['active', clock.now() + 15_000]);
    proven(one);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 25_000);
  });

  it('is opened again when it was released and requested during a change of timeout', async () => {
    const one = await active({ mode: 'required' });
    proven(one, 9500);
    one.release();
    await one.ready(clock.now() + 9500);
    expect(one.resetAt).toBe(clock.now() + 9000);
  });

  it('S1: gets only the rest of the lease when it is opened late, until the next renewal', async () => {
    const one = watchdog({ mode: 'required' });
    await one.ready(clock.now() + 4500);
    proven(one);
    await one.changing;
    expect(told).toEqual(['open 4', '1', 'timeout 25']);
  });

  it('is not opened for less than a second, which does not count as a failure', async () => {
    const one = watchdog({ mode: 'required' });
    await expect(one.ready(clock.now() + 900)).rejects.toThrow('in time');
    expect([told, one.facts().failure]).toEqual([[], null]);
  });

  it('S1: keeps to a lease that became shorter while it was being opened', async () => {
    const one = watchdog();
    proven(one);
    proven(one, 9500);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 9000);
  });

  it('is turned off once when it is released', async () => {
    const one = await active();
    one.release();
    one.release();
    expect(told).toEqual(['V']);
    expect(one.facts().state).toBe('idle');
    proven(one);
    await settle();
    expect(told).toEqual(['V', 'open 25', '1']);
  });

  it('does not stay open when it was released while it was being opened', async () => {
    const one = watchdog();
    proven(one);
    one.release();
    await settle();
    expect(told).toEqual(['open 25', 'V']);
    expect(one.facts().state).toBe('idle');
  });

  it('D4: keeps running when the daemon exits while PostgreSQL may be running', async () => {
    (await active()).close(false);
    expect(told).toEqual(['close']);
    expect(logged.at(-1)).toContain('critical: /dev/watchdog resets this machine in 25000 ms');
    const stopped = await active();
    stopped.close(true);
    expect(told).toEqual(['V']);
  });

  it('gets another timeout with another ttl', async () => {
    const one = await active();
    ttlMs = 20_000;
    proven(one);
    await settle();
    expect(told).toContain('timeout 15');
    told = [];
    clock.advance(1000);
    expect(proven(one)).toBe(clock.now() + 15_000);
    expect(told).toEqual(['1']);
  });

  it('gets no longer timeout while the leader key is on the lease of the former ttl', async () => {
    const one = await active();
    ttlMs = 60_000;
    one.proven(clock.now() + 29_950, 30_000);
    await one.ready();
    expect(told).toEqual(['1']);
    // A proof that took 6 s: the next one comes at the pace of the new ttl.
    one.proven(clock.now() + 54_000, 60_000);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 53_000);
    proven(one);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 55_000);
  });

  it('is opened for the lease that was proven, though ttl is longer by now', async () => {
    ttlMs = 60_000;
    const one = watchdog();
    one.proven(clock.now() + 29_950, 30_000);
    await one.ready();
    expect(told).toEqual(['open 25', '1']);
  });

  it('gets a shorter timeout although a keep-alive has failed lately', async () => {
    const one = await active();
    broken = true;
    proven(one);
    broken = false;
    ttlMs = 20_000;
    proven(one);
    await one.changing;
    expect(one.resetAt).toBe(clock.now() + 15_000);
  });

  it.each([
    ['does not exist', () => (obstacle = 'ENOENT: no such file'), 'ENOENT'],
    ['fails', () => (broken = true), 'EIO'],
    ['waits for less than PostgreSQL needs to be stopped', () => (stubborn = 6), '6000 ms'],
    ['would have to wait for less than that', () => (ttlMs = 3000), 'ttl 3000'],
  ])('that %s: required fails, automatic goes on without', async (_what, bend, why) => {
    bend();
    const required = watchdog({ mode: 'required' });
    await expect(required.ready()).rejects.toThrow(why);
    expect(required.facts()).toEqual({ state: 'failed', failure: expect.stringContaining(why) });
    expect(logged.at(-1)).toMatch(/^error: /);
    const automatic = watchdog();
    await automatic.ready();
    expect(automatic.facts()).toEqual({ state: 'failed', failure: null });
    expect(logged.at(-1)).toMatch(why === 'ENOENT' ? /^info: / : /^warning: /);
    expect(told.filter((word) => word.startsWith('open')).length).toBe(
      told.filter((word) => word === 'V').length,
    );
  });

  it('is tried again a minute after a failure', async () => {
    broken = true;
    const one = watchdog({ mode: 'required' });
    await expect(one.ready()).rejects.toThrow('EIO');
    broken = false;
    await expect(one.ready()).rejects.toThrow('EIO');
    clock.advance(60_000);
    await one.ready();
    expect(one.facts()).toEqual({ state: 'active', failure: null });
  });

  it('is given up only after its timeout when it can no longer be written to', async () => {
    const one = await active({ mode: 'required' });
    const resetAt = clock.now() + 25_000;
    broken = true;
    clock.advance(5000);
    expect(proven(one)).toBe(resetAt);
    expect(one.facts().failure).toContain('EIO');
    clock.advance(23_000);
    expect(proven(one)).toBeNull();
    expect(told).toEqual(['close']);
  });
});

describe('a nowayout watchdog', () => {
  beforeEach(() => {
    endless = true;
  });

  it('is left alone unless it is required', async () => {
    const one = watchdog();
    await one.ready();
    expect(told).toEqual([]);
    expect(logged.at(-1)).toContain('nowayout');
  });

  it('S1: gets no idle pings once a primary is started again', async () => {
    const one = await active({ mode: 'required' });
    one.release();
    await one.ready(clock.now() + 10_000);
    clock.advance(8000);
    expect(told).toEqual(['1', 'timeout 9']);
    one.release();
    await one.changing;
    expect(told).toContain('timeout 25');
  });

  it('gets idle pings when it was released while it was being opened', async () => {
    const one = watchdog({ mode: 'required' });
    proven(one);
    one.release();
    await settle();
    clock.advance(7000);
    expect(told).toEqual(['open 25', '1', '1']);
  });

  it('gets idle pings after a change of timeout has failed', async () => {
    const one = await active({ mode: 'required' });
    helperFails = true;
    ttlMs = 60_000;
    await expect(one.ready(clock.now() + 59_000)).rejects.toThrow('EAGAIN');
    one.release();
    clock.advance(7000);
    expect(told).toEqual(['1', '1']);
  });

  it('is kept alive by the daemon while there is nothing to fence, and only then', async () => {
    const one = await active({ mode: 'required' });
    one.release();
    one.release();
    clock.advance(13_000);
    expect(told).toEqual(['1', '1', '1']);
    expect(one.facts().state).toBe('idle');
    proven(one);
    clock.advance(20_000);
    expect(told).toHaveLength(4);
    expect(one.facts().state).toBe('active');
    one.close(true);
    expect(logged.at(-1)).toContain('critical: /dev/watchdog resets this machine');
  });
});
