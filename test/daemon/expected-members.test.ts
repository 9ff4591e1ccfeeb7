import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { RealClock } from '../../src/base/clock.ts';
import { recordExpectedMembers } from '../../src/daemon/expected-members.ts';
import { view } from '../api/snapshots.ts';

it.each([
  ['2\n', [['expected', { members: [], removed: [] }, 7]], 0],
  ['3', [], 0],
  ['', [], 1],
])('with %j in tenure.replicas_file and the pod db-2 absent', async (text, writes, warnings) => {
  const folder = mkdtempSync(join(tmpdir(), 'replicas-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const replicasFile = () => join(folder, 'replicas');
  writeFileSync(replicasFile(), text);
  const members = [{ name: 'db-2', host: null, port: null, apiUrl: null }];
  const cluster = view({ members: [], expected: { members, removed: [], modRevision: 7 } });
  const [stopped, writeList, log] = [new AbortController(), vi.fn(), vi.fn()];
  const clock = Object.assign(new RealClock(), { wait: async () => stopped.abort() });
  const snapshot = () => ({ name: 'db-0', cluster });
  await recordExpectedMembers(
    { clock, log, store: { writeList }, snapshot, replicasFile },
    stopped.signal,
  );
  expect(writeList.mock.calls).toEqual(writes);
  expect(log).toHaveBeenCalledTimes(warnings);
});
