import { tmpdir } from 'node:os';
import { expect, it, onTestFinished, vi } from 'vitest';
import { requireRoom } from '../../src/backup/room.ts';
import { checkMember } from '../../src/restore/checks.ts';
import { Folders } from '../../src/restore/folders.ts';
import type { Work } from '../../src/restore/record.ts';
import { stopForReplacement } from '../../src/restore/replace-data.ts';
import { SWITCHED } from './records.ts';

it('refuses a restore in place in a container, and names the other way', async () => {
  vi.stubEnv('KUBERNETES_SERVICE_HOST', 'unused.invalid');
  onTestFinished(() => void vi.unstubAllEnvs());
  const folders = new Folders('/absent/data', () => undefined);
  expect(await checkMember({ context: {}, folders } as Work, {})).toEqual({
    problems: [expect.stringMatching(/in a container; .* backup restore --from/)],
  });
});

it('refuses a copy that does not fit', async () => {
  await expect(
    requireRoom(tmpdir(), 2 ** 52, 'free some', { dataDir: '/absent', stateDir: '/absent' }),
  ).rejects.toThrow(/needs at least \d+ MB more free space; free some/);
});

it('stops a returning member whose data directory cannot be renamed, and names the remedy', async () => {
  const stop = vi.fn();
  const parts = { options: {}, configuration: { settings: {} } };
  const context = { parts, postgres: { stop }, endJob: vi.fn(), observe: vi.fn() };
  const folders = new Folders('/absent/data', () => undefined);
  await expect(
    stopForReplacement({ context, folders } as unknown as Work, SWITCHED, undefined, vi.fn()),
  ).rejects.toThrow(/cannot write to .absent.*"If the data directory cannot be renamed"/);
  expect(stop).toHaveBeenCalled();
});
