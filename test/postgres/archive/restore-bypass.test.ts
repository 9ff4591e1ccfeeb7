import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RestoreBypass } from '../../../src/postgres/archive/restore-bypass.ts';
import type { Parts } from '../../../src/postgres/parts.ts';
import * as children from '../../../src/postgres/process/children.ts';
import { ManualClock } from '../../store/manual-clock.ts';

/** A standby that answers no query. */
function standby() {
  const clock = new ManualClock();
  const stateDir = mkdtempSync(join(tmpdir(), 'bypass.'));
  const bypass = new RestoreBypass({
    clock,
    places: { stateDir, conf: join(stateDir, 'postgresql.conf') },
    configuration: {
      settings: { skippableRestore: true },
      recoveryCommands: { restore_command: 'false' },
    },
    postmaster: { current: () => null },
    session: { query: async () => [] },
  } as unknown as Parts);
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await bypass.end();
    rmSync(stateDir, { recursive: true });
  });
  const expectFiles = (...names: string[]) =>
    expect.poll(() => readdirSync(stateDir), { timeout: 10_000 }).toEqual(names);
  return { clock, bypass, expectFiles };
}

it.each([
  [0, 'restore.local'],
  [10_000, 'restore.retry'],
])(
  'replaces the bypass of a switchover in a promotion that waits %i ms for the archive',
  async (archiveWaitMs, file) => {
    const { bypass, expectFiles } = standby();
    bypass.beforeStreamEnds();
    await expectFiles('restore.skip');
    await bypass.promoting({ archiveWaitMs, stallMs: 1000, histories: new Map() }, async () => {
      bypass.beforeStreamEnds();
      await expectFiles(file);
      return 2;
    });
    await expectFiles();
  },
);

it('bypasses the archive for as long as a standby that is not consistent reaches new segments', async () => {
  const { clock, bypass, expectFiles } = standby();
  clock.wait = async (ms) => clock.advance(ms);
  const since = clock.now();
  const seconds = (): number => Math.floor((clock.now() - since) / 1000);
  // From then on it waits for a record that spans two segments.
  vi.spyOn(children, 'recoverySegment').mockImplementation(() =>
    String(seconds() <= 8 ? seconds() : 8 - (seconds() % 2)),
  );
  bypass.whileConnecting();
  await expect.poll(seconds, { timeout: 10_000 }).toBe(11);
  await expectFiles();
});
