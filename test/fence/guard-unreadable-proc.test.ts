/** /proc is briefly unreadable, because the machine has no free descriptors or memory. */
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { identify, isAlive, signalProcess } from '../../src/base/proc.ts';
import { findGuards } from '../../src/fence/guard-start.ts';
import { GuardSupervisor } from '../../src/fence/guard-supervisor.ts';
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

it('S4: a process that cannot be inspected is neither considered dead nor signalled', () => {
  const self = identify(process.pid);
  if (self === null) throw new Error('this process is not there');
  machine.short = true;
  expect(isAlive(self)).toBe(true);
  expect(signalProcess(self, 'SIGCONT')).toBe(false);
  machine.short = false;
  expect(isAlive({ ...self, startTicks: 1 })).toBe(false);
});

it('S1: a guard that could not be killed is killed later, as it would fire and holds the lock', async () => {
  const keeper = new GuardSupervisor({
    clock: scene.clock,
    target: scene.ward,
    log: () => {},
    onKill: () => {},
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

it('S1: the guard keeps getting commands, or it would fire at its last deadline', async () => {
  const said: string[] = [];
  const log = (_level: string, text: string): void => void said.push(text);
  const keeper = new GuardSupervisor({
    clock: scene.clock,
    target: scene.ward,
    log,
    onKill: () => {},
  });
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
