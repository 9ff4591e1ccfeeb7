/** When a full disk costs the kept WAL of discarded commits. The disk's state and the sessions are simulated. */
import { mkdirSync } from 'node:fs';
import { afterEach, expect, it, vi } from 'vitest';
import { FullDisk } from '../../src/daemon/full-disk.ts';
import { type EndedSession, Relief } from '../../src/postgres/reserve/relief.ts';
import { Reserve } from '../../src/postgres/reserve/reserve.ts';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import type { DiskReserve } from '../../src/protocol/disk-reserve.ts';
import type { Snapshot } from '../../src/status/status.ts';
import { PostgresLab, until } from '../postgres/lab.ts';

const MB = 1024 ** 2;
const DEVICE = 7;
const NEARLY: DiskReserve = {
  ...{ use: 'data', bytes: 128 * MB, heldBytes: 128 * MB },
  ...{ usableBytes: 50 * MB, lackingBytes: 0, totalBytes: 1000 * MB },
};
const FULL = { ...NEARLY, heldBytes: 64 * MB, usableBytes: 0, lackingBytes: 40 * MB };
const SORT = { pid: 1, role: 'app', bytes: MB, builds: false } as EndedSession;

afterEach(() => vi.restoreAllMocks());

it.each([
  ['goes if the disk is full, and no session holds space', FULL, [], [DEVICE]],
  ['stays while there is a session to end', FULL, [SORT], []],
  ["stays if only the standbys' disks are full", NEARLY, [], []],
])('that WAL %s', async (_, disk, sessions, freed) => {
  const lab = new PostgresLab();
  const { postgres, dataDir } = await lab.node('db1');
  for (const folder of [`${dataDir}/pg_wal`, postgres.parts.places.stateDir])
    mkdirSync(folder, { recursive: true });
  vi.spyOn(Reserve.prototype, 'adjust').mockResolvedValue();
  const status = vi.spyOn(Reserve.prototype, 'status', 'get').mockReturnValue(NEARLY);
  vi.spyOn(Reserve.prototype, 'device', 'get').mockReturnValue(DEVICE);
  const search = vi.spyOn(Relief.prototype, 'endSpaceUsers').mockResolvedValue(sessions);
  const freeSpace = vi.spyOn(postgres.discarded, 'freeSpace');
  const snapshot = { leaderDeadline: 1, job: null, postgres: { postmaster: { kind: 'alive' } } };
  const fullDisk = new FullDisk({
    postgres,
    store: { writeFailover: () => Promise.reject(new Error('no etcd')) },
    configured: () => undefined,
    snapshot: () => snapshot as Snapshot,
    onRefusal: () => undefined,
  });
  const standby = {
    name: 'db2',
    health: { healthy: true },
    resources: { reserve: { disks: [FULL] } },
  };
  const running = fullDisk.run(async () => {
    status.mockReturnValue(disk);
    return {
      source: 'db1',
      leader: { name: 'db1' },
      members: [standby],
    } as unknown as ClusterStatus;
  });
  try {
    await until('the search for sessions', () => search.mock.calls.length > 0);
    expect([...new Set(freeSpace.mock.calls.flat(2))]).toEqual(freed);
  } finally {
    fullDisk.close();
    await running;
    await lab.close();
  }
});
