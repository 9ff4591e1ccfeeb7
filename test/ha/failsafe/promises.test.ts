/** A failsafe promise binds for as long as the leader may rely on it, also across restarts. */
import { setImmediate } from 'node:timers/promises';
import { describe, expect, it } from 'vitest';
import type { PromiseRecord } from '../../../src/core/model/node-record.ts';
import { FailsafePromises } from '../../../src/ha/failsafe/promises.ts';
import { ManualClock } from '../../store/manual-clock.ts';

const BOOT = 'this start';
const request = { leader: 'n1', ttlMs: 5000, slots: { n2: 100 } };

function member(clock: ManualClock, kept: PromiseRecord | null = null) {
  const saved: (PromiseRecord | null)[] = [];
  const hints: string[] = [];
  let broken = false;
  let delayMs = 0;
  const promises = new FailsafePromises(
    {
      clock,
      boot: BOOT,
      save: async (promise) => {
        if (broken) throw new Error('disk full');
        if (delayMs > 0) await clock.wait(delayMs);
        saved.push(promise);
      },
      onChange: (why) => hints.push(why),
    },
    kept,
  );
  const breakDisk = (breaks = true): void => {
    broken = breaks;
  };
  const slowDisk = (ms: number): void => {
    delayMs = ms;
  };
  return { promises, saved, hints, breakDisk, slowDisk };
}

describe('a promise', () => {
  it('lasts for the longer of the two ttls, from its receipt', async () => {
    const clock = new ManualClock();
    const { promises } = member(clock);
    expect(promises.standing).toBeNull();
    await promises.give(request, 3000);
    const until = clock.now() + 5000;
    expect(promises.standing).toEqual({ leader: 'n1', until, slots: { n2: 100 } });
    clock.advance(4999);
    expect(promises.standing).not.toBeNull();
    clock.advance(1);
    expect(promises.standing).toBeNull();
    await promises.give(request, 9000);
    expect(promises.standing?.until).toBe(clock.now() + 9000);
  });

  it('lasts 20 s for a Patroni leader, whose ttl is at least that', async () => {
    const clock = new ManualClock();
    const { promises } = member(clock);
    await promises.give({ ...request, ttlMs: null }, 3000);
    expect(promises.standing?.until).toBe(clock.now() + 20_000);
  });

  it('is never made shorter by the next one to the same leader', async () => {
    const clock = new ManualClock();
    const { promises } = member(clock);
    await promises.give(request, 9000);
    const until = promises.standing?.until;
    await promises.give(request, 1000);
    expect(promises.standing?.until).toBe(until);
  });

  it('binds before it is on disk, and is not given when it cannot be written', async () => {
    const { promises, breakDisk, saved } = member(new ManualClock());
    breakDisk();
    const given = promises.give(request, 3000);
    expect(promises.standing?.leader).toBe('n1');
    await expect(given).rejects.toThrow('disk full');
    expect(saved).toEqual([]);
    breakDisk(false);
    await promises.give(request, 3000);
    expect(saved).toHaveLength(1);
  });

  it('is extended without the disk, unless it gets longer or goes to another leader', async () => {
    const clock = new ManualClock();
    const { promises, saved } = member(clock);
    for (let round = 0; round < 10; round++) {
      await promises.give(request, 3000);
      clock.advance(4000);
    }
    expect(saved).toHaveLength(1);
    await promises.give(request, 9000);
    await promises.give({ ...request, leader: 'n3' }, 3000);
    expect(saved.slice(1)).toMatchObject([
      { leader: 'n1', forMs: 9000 },
      { leader: 'n3', forMs: 5000 },
    ]);
  });

  it('is given to no request until the first write has ended, however long that takes', async () => {
    const clock = new ManualClock();
    const { promises, saved, slowDisk } = member(clock);
    slowDisk(12_000);
    const first = promises.give(request, 30_000);
    clock.advance(10_000);
    await expect(first).rejects.toThrow('node.record');
    const second = promises.give(request, 30_000).then(() => saved.length);
    await setImmediate();
    clock.advance(2000);
    expect(await second).toBe(1);
  });

  it.each([BOOT, 'another start'])(
    'binds the next run for its full duration, and no longer after a further restart: %s',
    async (boot) => {
      const clock = new ManualClock();
      const before = member(clock);
      for (let round = 0; round < 10; round++) {
        await before.promises.give(request, 3000);
        clock.advance(2000);
      }
      const [kept] = before.saved;
      if (!kept) throw new Error('nothing was saved');
      const next = member(clock, { ...kept, boot });
      const until = clock.now() + 5000;
      expect(next.promises.standing?.until).toBe(until);
      clock.advance(2000);
      expect(member(clock, next.saved.at(-1)).promises.standing?.until).toBe(until);
    },
  );

  it('leaves the disk when it has run out, and is then saved anew', async () => {
    const clock = new ManualClock();
    const { promises, saved } = member(clock);
    await promises.give(request, 3000);
    clock.advance(4999);
    expect(saved).toHaveLength(1);
    clock.advance(1);
    await promises.give(request, 3000);
    expect(saved.slice(1)).toMatchObject([null, { leader: 'n1' }]);
  });

  it('wakes the HA loop once, not in every round', async () => {
    const { promises, hints } = member(new ManualClock());
    await promises.give(request, 3000);
    await promises.give(request, 3000);
    expect(hints).toHaveLength(1);
  });
});
