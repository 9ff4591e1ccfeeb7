/** What the agent relies on, of the guard process. */
import { describe } from 'vitest';
import { readProcess, signalProcess } from '../../../src/base/proc.ts';
import { findGuards } from '../../../src/fence/guard-start.ts';
import { GuardSupervisor } from '../../../src/fence/guard-supervisor.ts';
import { DEADLINE_MS, GuardScene } from '../../fence/guard-scene.ts';
import { waitFor } from '../../support/lab/wait.ts';
import { describeGuard, type GuardSubject } from './guard.ts';

function realGuard(): GuardSubject {
  const scene = new GuardScene();
  const { clock, ward } = scene;
  const until = async (what: string, holds: () => boolean): Promise<void> => {
    await waitFor(what, 3 * DEADLINE_MS, holds);
  };
  return {
    clock,
    until,
    guard: (onShot) =>
      new GuardSupervisor({ clock, target: ward, log: () => undefined, onKill: onShot }),
    server: async () => scene.begun(),
    signal: async (signal) => {
      const guards = findGuards(ward);
      for (const guard of guards) signalProcess(guard, signal);
      // The supervisor may kill a stopped guard before this test has seen it stopped.
      const states = signal === 'SIGSTOP' ? ['T', undefined] : [undefined];
      await until(signal, () =>
        guards.every(({ pid }) => states.includes(readProcess(pid)?.state)),
      );
    },
    close: async () => scene.close(),
  };
}

describe('the guard process', () => {
  describeGuard(realGuard);
});
