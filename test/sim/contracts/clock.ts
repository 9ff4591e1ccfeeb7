/** What every {@link Clock} promises the agent; run against the real one and the simulator's. */
import { expect, test } from 'vitest';
import type { Clock } from '../../../src/base/clock.ts';

/** Not reached by any test, ms. */
const NEVER_MS = 600_000;
/** Timers count whole ms from a whole ms: so much sooner may one come than it was asked to, ms. */
const SOONER_MS = 2;

/** Everything that is asked for in one turn, so that no pause of the machine can come between. */
export function describeClock(subject: () => Clock): void {
  /** Resolves after all that is due `ms` from now, and was asked for before. */
  const passed = (clock: Clock, ms: number): Promise<void> =>
    new Promise((resolve) => void clock.after(ms, resolve));

  test('time does not go back', async () => {
    const clock = subject();
    let last = clock.now();
    for (const ms of [0, 1, 3, 0, 7]) {
      for (let look = 0; look < 1000; look += 1) {
        const now = clock.now();
        expect(now).toBeGreaterThanOrEqual(last);
        last = now;
      }
      await clock.wait(ms);
    }
    expect(clock.wall().getTime()).not.toBeNaN();
  });

  test('nothing is called before its time, nor while it is being asked for', async () => {
    const clock = subject();
    const called: string[] = [];
    clock.after(NEVER_MS, () => called.push('never'));
    clock.at(clock.now() + NEVER_MS, () => called.push('never'));
    clock.after(0, () => called.push('after 0'));
    clock.after(-5, () => called.push('after -5'));
    clock.at(clock.now() - 5, () => called.push('at -5'));
    void clock.wait(0).then(() => called.push('wait 0'));
    expect(called).toEqual([]);
    const begun = clock.now();
    await passed(clock, 30);
    expect(clock.now() - begun).toBeGreaterThan(30 - SOONER_MS);
    expect(called.toSorted()).toEqual(['after -5', 'after 0', 'at -5', 'wait 0']);
  });

  test('what is due at once comes in the order asked; parts of a ms make no difference', async () => {
    const clock = subject();
    const called: number[] = [];
    for (const [index, ms] of [10.9, 10, 10.1, 10.5].entries())
      clock.after(ms, () => called.push(index));
    await passed(clock, 10);
    expect(called).toEqual([0, 1, 2, 3]);
  });

  test('what follows from one call happens before the next', async () => {
    const clock = subject();
    const seen: string[] = [];
    void clock
      .wait(5)
      .then(() => Promise.resolve())
      .then(() => seen.push('followed'));
    clock.after(5, () => seen.push('next'));
    await passed(clock, 5);
    expect(seen).toEqual(['followed', 'next']);
  });

  test('what is cancelled is not called, even by what is due together with it', async () => {
    const clock = subject();
    const called: string[] = [];
    const cancels = [
      clock.after(5, () => called.push('after')),
      clock.at(clock.now() + 5, () => called.push('at')),
    ];
    for (const cancel of cancels) cancel();
    const first = clock.after(5, () => {
      called.push('first');
      second();
    });
    const second = clock.after(5, () => called.push('second'));
    await passed(clock, 30);
    expect(called).toEqual(['first']);
    // It is over, and stays so.
    for (const cancel of [...cancels, first, second]) cancel();
  });

  test('at an instant means not before now() has reached it', async () => {
    const clock = subject();
    const early: number[] = [];
    const reached = (instant: number): Promise<void> =>
      new Promise((resolve) => {
        clock.at(instant, () => {
          if (clock.now() < instant) early.push(instant - clock.now());
          resolve();
        });
      });
    for (let round = 0; round < 20; round += 1) {
      const begun = clock.now();
      await Promise.all(
        Array.from({ length: 50 }, (_, index) => reached(begun + 0.3 + index * 0.17)),
      );
    }
    expect(early).toEqual([]);
  });

  test('a wait ends with its signal, whether that comes before or meanwhile', async () => {
    const clock = subject();
    await clock.wait(NEVER_MS, AbortSignal.abort());
    const cut = new AbortController();
    clock.after(1, () => cut.abort(new Error('a reason that nobody hears')));
    await clock.wait(NEVER_MS, cut.signal);
    await clock.wait(1, new AbortController().signal);
  });
}
