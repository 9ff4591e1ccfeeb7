/** How the monotonic clock reads /proc/uptime. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';

const machine = vi.hoisted(() => ({ uptime: 1000.25, stallMs: 0, readings: 0 }));
vi.mock('node:os', async (original) => ({
  ...(await original<typeof import('node:os')>()),
  uptime: () => {
    machine.readings += 1;
    if (machine.stallMs > 0) vi.advanceTimersByTime(machine.stallMs);
    return machine.uptime + machine.stallMs / 1000;
  },
}));

beforeEach(() => {
  vi.useFakeTimers({ toFake: ['performance', 'Date'] });
  machine.uptime = 1000.25;
});
afterEach(() => {
  vi.useRealTimers();
});

function suspend(ms: number): void {
  machine.uptime += ms / 1000;
  vi.setSystemTime(Date.now() + ms);
}

it('S10: a suspend counts at the first reading after it, and costs no system call before', () => {
  const clock = new RealClock();
  const begun = clock.now();
  machine.readings = 0;
  for (let step = 0; step < 50; step += 1) {
    vi.advanceTimersByTime(10);
    clock.now();
  }
  expect(machine.readings).toBe(0);
  machine.uptime += 0.5;
  suspend(60_000);
  expect(clock.now() - begun).toBeCloseTo(60_500);
});

it('S10: a step of the wall clock is no suspend, and does not hide one', () => {
  const clock = new RealClock();
  const begun = clock.now();
  vi.setSystemTime(Date.now() + 3_600_000);
  expect(clock.now()).toBe(begun);
  suspend(60_000);
  vi.setSystemTime(Date.now() - 60_000);
  vi.advanceTimersByTime(1000);
  machine.uptime += 1;
  expect(clock.now() - begun).toBeCloseTo(61_000);
});

it('S1: without /proc/uptime no lease is over, and a suspend counts as soon as it is back', () => {
  const clock = new RealClock();
  const begun = clock.now();
  vi.advanceTimersByTime(10);
  // What Node falls back on: whole seconds, in a container since the start of its host.
  suspend(60_000);
  machine.uptime = 9_000_000;
  expect(clock.now() - begun).toBeCloseTo(10);
  vi.advanceTimersByTime(10);
  machine.uptime = 1060.27;
  expect(clock.now() - begun).toBeCloseTo(60_020);
});

it('does not take a stall between its two readings for a suspend', () => {
  const clock = new RealClock();
  const begun = clock.now();
  vi.advanceTimersByTime(1000);
  machine.uptime += 1;
  machine.stallMs = 500;
  clock.now();
  machine.stallMs = 0;
  expect(clock.now() - begun).toBeCloseTo(1500);
});
