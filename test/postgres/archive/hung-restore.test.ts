/** A standby that waits for a hung archive cannot report its LSN. After a power failure this may affect all members. */
import { setImmediate } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { identify } from '../../../src/base/proc.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import { untilReady } from '../../../src/postgres/process/ready.ts';
import { ManualClock } from '../../store/manual-clock.ts';

vi.mock('../../../src/postgres/process/stop.ts', () => ({ leaveStandby: async () => undefined }));

const MINUTE = 60_000;
const leader = { name: 'n1', host: '127.0.0.1', port: 5432 };

/**
 * The outcome of a start that may take 15 minutes.
 * @param commandOf the pid of the recovery command at a given time in ms
 */
async function start(upstream: typeof leader | null, commandOf: (at: number) => number) {
  const clock = new ManualClock();
  const begun = clock.now();
  const self = identify(process.pid);
  if (self === null) throw new Error('this process is not there');
  const suspendArchive = vi.fn();
  const parts = {
    ...{ clock, places: { postmasterPid: '/nowhere' }, configuration: { suspendArchive } },
    session: { reset: () => undefined, connect: async () => Promise.reject(new Error('starting')) },
    postmaster: { current: () => self },
    instance: {
      kill: () => undefined,
      recoveryCommand: () => ({ pid: commandOf(clock.now() - begun), startTicks: 1 }),
    },
  } as unknown as Parts;
  let end: string | null = null;
  const started = { identity: self, exited: new Promise<never>(() => undefined) };
  untilReady(parts, started, begun + 15 * MINUTE, {
    ...{ as: 'standby', upstream, timeoutMs: 15 * MINUTE, progress: () => undefined },
    signal: new AbortController().signal,
  }).catch((error: Error) => {
    end = error.message;
  });
  while (end === null) {
    clock.advance(1000);
    await setImmediate();
  }
  return {
    end,
    minutes: (clock.now() - begun) / MINUTE,
    isGivenUp: suspendArchive.mock.calls.length,
  };
}

it.each([
  ['a minute without a leader', null, 1],
  ['ten minutes with a leader', leader, 10],
])('does without it after %s', async (_how, upstream, after) => {
  const { end, minutes, isGivenUp } = await start(upstream, () => 7);
  expect(end).toMatch(/restore_command hangs \(process 7\)/);
  expect(Math.floor(minutes)).toBe(after);
  expect(isGivenUp).toBe(1);
});

it('keeps waiting while the archive delivers WAL', async () => {
  const { end, isGivenUp } = await start(null, (at) => Math.floor(at / 20_000));
  expect(end).toMatch(/is still starting/);
  expect(isGivenUp).toBe(0);
});
