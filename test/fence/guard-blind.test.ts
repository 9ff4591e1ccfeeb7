/** A machine without free descriptors or memory for a moment: nobody can be looked at in /proc. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { identify, isAlive, signalProcess } from '../../src/base/proc.ts';
import { GuardKeeper } from '../../src/fence/guard-keeper.ts';
import { findGuards } from '../../src/fence/guard-start.ts';
import { waitFor } from '../support/lab/wait.ts';
import { GuardScene } from './guard-scene.ts';

const machine = vi.hoisted(() => ({ short: false }));
vi.mock('node:fs', async (original) => {
  const fs = await original<typeof import('node:fs')>();
  const unlessShort = <Given extends unknown[], Got>(work: (...given: Given) => Got) => {
    return (...given: Given): Got => {
      if (machine.short) throw Object.assign(new Error('too many open files'), { code: 'EMFILE' });
      return work(...given);
    };
  };
  return {
    ...fs,
    openSync: unlessShort(fs.openSync),
    readFileSync: unlessShort(fs.readFileSync),
  };
});

let scene: GuardScene;
beforeEach(() => {
  scene = new GuardScene();
});
afterEach(() => {
  machine.short = false;
  scene.close();
});

it('S4: who cannot be looked at is not taken for dead, nor sent a signal', () => {
  const self = identify(process.pid);
  if (self === null) throw new Error('this process is not there');
  machine.short = true;
  expect(isAlive(self)).toBe(true);
  expect(signalProcess(self, 'SIGCONT')).toBe(false);
  machine.short = false;
  expect(isAlive({ ...self, startTicks: 1 })).toBe(false);
});

it('S1: a guard that could not be ended at once is ended later: it would shoot, and keeps its lock', async () => {
  const keeper = new GuardKeeper({
    clock: scene.clock,
    ward: scene.ward,
    log: () => {},
    onShot: () => {},
  });
  await keeper.open();
  const [former] = findGuards(scene.ward);
  if (former === undefined) throw new Error('there is no guard');
  signalProcess(former, 'SIGSTOP');
  machine.short = true;
  await scene.clock.wait(2500);
  machine.short = false;
  keeper.arm(scene.clock.now() + 600_000);
  await waitFor('another guard', 10_000, () => {
    const { state, pid } = keeper.facts();
    return state === 'armed' && pid !== former.pid;
  });
  expect(findGuards(scene.ward)).toHaveLength(1);
  keeper.close(true);
}, 30_000);

it('S1: the guard stays in touch, or it would kill PostgreSQL when its last deadline is over', async () => {
  const said: string[] = [];
  const log = (_level: string, text: string): void => void said.push(text);
  const keeper = new GuardKeeper({ clock: scene.clock, ward: scene.ward, log, onShot: () => {} });
  await keeper.open();
  const { pid } = keeper.facts();
  machine.short = true;
  await scene.clock.wait(600);
  machine.short = false;
  keeper.arm(scene.clock.now() + 600_000);
  await keeper.ready(5000);
  expect(keeper.facts()).toEqual({ state: 'armed', pid });
  expect(said).toEqual([]);
  keeper.close(true);
}, 30_000);
