/** CI runs a part of the real-server files for each commit, because all of them take too long. */
import { globSync } from 'node:fs';
import { join } from 'node:path';
import { shareOf } from '../mutants/share.ts';
import { MAIN_PATHS } from './main-paths.ts';

/** Each of these keeps two cores busy, so they run one at a time, after the others. */
export const SERIAL_FILES: readonly string[] = [
  'test/machines/access.real.test.ts',
  'test/ctl/maintenance/restore/interrupted.real.test.ts',
  'test/machines/rotation.real.test.ts',
  'test/machines/services.real.test.ts',
  'test/ctl/maintenance/restore/restore.real.test.ts',
  'test/machines/rotation-absent.real.test.ts',
  'test/machines/migrate-config.real.test.ts',
  'test/machines/edit-config.real.test.ts',
  'test/machines/backups.real.test.ts',
  'test/machines/recover.real.test.ts',
  'test/machines/addresses.real.test.ts',
  'test/machines/restore-from.real.test.ts',
  'test/machines/options.real.test.ts',
  'test/machines/lifecycle.real.test.ts',
  'test/machines/pgbouncer.real.test.ts',
  'test/machines/etcd-replacement.real.test.ts',
  'test/machines/etcd-recovery.real.test.ts',
  'test/machines/full-disk.real.test.ts',
  'test/health/machines.real.test.ts',
  'test/machines/expected-members.real.test.ts',
  'test/notify/notify.real.test.ts',
  'test/health/unattended.real.test.ts',
  'test/machines/idle.real.test.ts',
  'test/e2e/cluster/held-logins.real.test.ts',
];

/** Every sixth file belongs to the same part. The order makes the parts take about equally long. */
export const ROTATED_FILES: readonly string[] = [
  'test/postgres/rewind/rewind-standby.real.test.ts',
  'test/postgres/rewind/rejoin.real.test.ts',
  'test/e2e/cluster/logical-slots.real.test.ts',
  'test/e2e/cluster/standby-cluster.real.test.ts',
  'test/postgres/wal/timelines.real.test.ts',
  'test/e2e/cluster/archive.real.test.ts',
  'test/e2e/cluster/slow-logins.real.test.ts',
  'test/e2e/cluster/etcd-restore.real.test.ts',
  'test/postgres/wal/same-wal.real.test.ts',
  'test/ctl/forecast.real.test.ts',
  'test/monitor/cluster.real.test.ts',
  'test/e2e/cluster/warnings.real.test.ts',
  'test/e2e/cluster/hung.real.test.ts',
  'test/e2e/cluster/adoption.real.test.ts',
  'test/postgres/provision/interrupted.real.test.ts',
  'test/e2e/cluster/patroni-behavior.real.test.ts',
  'test/postgres/process/slow-work.real.test.ts',
  'test/e2e/cluster/slow-shutdown.real.test.ts',
  'test/ctl/sites/sites.real.test.ts',
  'test/postgres/provision/bootstrap.real.test.ts',
  'test/postgres/process/stop.real.test.ts',
  'test/sim/fidelity/real.real.test.ts',
  'test/e2e/cluster/failover-history.real.test.ts',
  'test/e2e/daemon/refusals.real.test.ts',
  'test/e2e/prometheus/rules.real.test.ts',
  'test/e2e/daemon/garbage.real.test.ts',
  'test/e2e/cluster/mixed-synchronous.real.test.ts',
  'test/backup/repository.real.test.ts',
  'test/backup/verify.real.test.ts',
  'test/backup/backup.real.test.ts',
  ...SERIAL_FILES,
  'test/e2e/cluster/tokens.real.test.ts',
  'test/ctl/maintenance/rolling/rolling.real.test.ts',
  'test/ctl/maintenance/rolling/killed.real.test.ts',
  'test/ctl/maintenance/drain/drain.real.test.ts',
  'test/ctl/maintenance/drain/power-off.real.test.ts',
  'test/ctl/maintenance/upgrade-backups.real.test.ts',
  'test/ctl/maintenance/upgrade/interrupted.real.test.ts',
  'test/ctl/maintenance/upgrade/upgrade.real.test.ts',
  'test/ctl/maintenance/upgrade/layout.real.test.ts',
  'test/ctl/maintenance/drain/backups.real.test.ts',
  'test/machines/obstacles.real.test.ts',
  'test/e2e/cluster/failover-slots.real.test.ts',
  'test/e2e/cluster/unpromotable.real.test.ts',
  'test/e2e/cluster/broken-archive.real.test.ts',
  'test/e2e/cluster/causes.real.test.ts',
];

/** These check elections and fencing, so they run for every commit, like the main paths. */
export const CONSTANT_FILES: readonly string[] = [
  ...MAIN_PATHS,
  'test/e2e/cluster/candidates.real.test.ts',
  'test/e2e/cluster/guard.real.test.ts',
  'test/e2e/cluster/lost-standbys.real.test.ts',
  'test/e2e/cluster/promotion.real.test.ts',
  'test/e2e/cluster/shutdown-lsn.real.test.ts',
  'test/e2e/cluster/store.real.test.ts',
  'test/e2e/cluster/takeover.real.test.ts',
];

/** All other real-server files run in every second share. */
export const ALTERNATING_FILES: readonly string[] = globSync('test/**/*.real.test.ts', {
  cwd: join(import.meta.dirname, '../..'),
})
  .filter((file) => !ROTATED_FILES.includes(file) && !CONSTANT_FILES.includes(file))
  .sort();

/**
 * The items that a run with this share takes: one of `parts` equal parts.
 * @param share `K/N`, as for the mutants; undefined or `1/1` takes all
 */
export function partOf<T>(
  items: readonly T[],
  parts: number,
  share: string | undefined,
): readonly T[] {
  if (share === undefined || share === '1/1') return items;
  return shareOf(items, `${((Number.parseInt(share, 10) - 1) % parts) + 1}/${parts}`);
}

export function filesLeftOut(share: string | undefined): readonly string[] {
  const taken = [...partOf(ROTATED_FILES, 6, share), ...partOf(ALTERNATING_FILES, 2, share)];
  return [...ROTATED_FILES, ...ALTERNATING_FILES].filter((file) => !taken.includes(file));
}

interface MachineTests {
  readonly debian: 12 | 13;
  readonly files: readonly string[];
}

const tutorial = (...parts: string[]): string[] =>
  parts.map((part) => `test/e2e/containers/tutorial.${part && `${part}.`}container.test.ts`);

/** These shares test systemd machines. The remaining one tests the images, and a selection on PostgreSQL 17. */
const MACHINE_TESTS: Readonly<Record<string, MachineTests>> = {
  2: { debian: 13, files: tutorial('change', 'disk') },
  3: { debian: 13, files: tutorial('', 'system') },
  4: { debian: 13, files: tutorial('health') },
  5: { debian: 13, files: tutorial('restore', 'recover') },
  6: { debian: 12, files: tutorial('', 'release') },
};

export function machineTestsOf(share: string): MachineTests | undefined {
  return MACHINE_TESTS[Number.parseInt(share, 10)];
}

/** Whether another share runs this file of the project `containers`. */
export function isContainerFileLeftOut(file: string, share: string): boolean {
  if (share === '1/1') return false;
  const own = machineTestsOf(share);
  if (!file.includes('/tutorial.')) return own !== undefined;
  return (
    !own?.files.includes(file) &&
    Object.values(MACHINE_TESTS).some(({ files }) => files.includes(file))
  );
}
