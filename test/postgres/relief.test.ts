/** What the relief for a full disk must leave alone. */
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { TemporarySettings } from '../../src/postgres/conf/temporary.ts';
import type { Parts } from '../../src/postgres/parts.ts';
import { checkpointServer } from '../../src/postgres/process/checkpoint.ts';
import { Relief } from '../../src/postgres/reserve/relief.ts';

const query = vi.hoisted(() => vi.fn());
vi.mock('../../src/postgres/sql/local-session.ts', () => ({ ownSession: () => ({ query }) }));
vi.mock('../../src/postgres/process/checkpoint.ts');
vi.mock('../../src/postgres/archive/archiver.ts');
beforeEach(() => void vi.clearAllMocks());

const reliefWith = ({ wal = '', hasSettings = true }): Relief =>
  new Relief({
    clock: { now: () => 0 },
    places: { wal },
    options: { superuser: { username: 'postgres' }, replication: { username: 'replicator' } },
    configuration: {
      hasSettings,
      settings: { parameters: {} },
      temporary: new TemporarySettings(),
    },
  } as unknown as Parts);

it.each([
  ['ready', 0],
  ['done', 1],
])('a standby with a segment marked %s gets %d restartpoints', async (mark, count) => {
  const wal = await mkdtemp(join(tmpdir(), 'tenure-relief-'));
  onTestFinished(() => rm(wal, { recursive: true }));
  await mkdir(join(wal, 'archive_status'));
  await writeFile(join(wal, 'archive_status', `000000010000000000000003.${mark}`), '');
  await reliefWith({ wal }).removeOldWal(false);
  expect(checkpointServer).toHaveBeenCalledTimes(count);
});

it('ends sessions only on a server that the daemon has taken over', async () => {
  await reliefWith({ hasSettings: false }).stopWriters();
  expect(query).not.toHaveBeenCalled();
  await reliefWith({}).stopWriters();
  expect(query).toHaveBeenCalledOnce();
});
