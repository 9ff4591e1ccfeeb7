/** A certificate for etcd is renewed on disk without a reload. */
import { statSync } from 'node:fs';
import { setImmediate as turn } from 'node:timers/promises';
import { expect, it, vi } from 'vitest';
import { renewalCheck } from '../../src/daemon/renewed-files.ts';
import { ManualClock } from '../store/manual-clock.ts';

// The clock here does not wait for a real disk.
vi.mock('node:fs/promises', async (original) => ({
  ...(await original<typeof import('node:fs/promises')>()),
  stat: async (path: string) => statSync(path),
}));

function scene(paths: readonly string[]) {
  const clock = new ManualClock();
  let reads = 0;
  const renew = async (): Promise<void> => {
    reads += 1;
    throw new Error('half written');
  };
  const check = renewalCheck({ clock, files: () => paths, renew });
  const failing = async (ms: number): Promise<void> => {
    for (let gone = 0; gone < ms; gone += 500) {
      check();
      clock.advance(500);
      await turn();
    }
  };
  return { failing, reads: () => reads };
}

it('checks the files periodically while etcd is unreachable', async () => {
  const { failing, reads } = scene([import.meta.filename]);
  await failing(1000);
  expect(reads()).toBe(1);
  await failing(30_000);
  expect(reads()).toBe(4);
});

it('does not read a missing file', async () => {
  const { failing, reads } = scene(['/nowhere/client.crt']);
  await failing(12_000);
  expect(reads()).toBe(0);
});

it('renews without any files too, because the password may be new', async () => {
  const { failing, reads } = scene([]);
  await failing(1000);
  expect(reads()).toBe(1);
});
