/** The whole suite takes hours, so CI runs a common part for every commit, and one share of the rest. */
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

/** Listed so that they spread evenly over the shares. */
const SLOW_FILES: readonly string[] = [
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

const find = (pattern: string): string[] =>
  globSync(pattern, {
    cwd: join(import.meta.dirname, '../..'),
    exclude: ['**/node_modules'],
  }).sort();

const ALL_FILES = find('test/**/*.test.ts');

/** The real-server files that run side by side. A new file is among them without being listed. */
const PARALLEL_FILES = [
  ...new Set([...SLOW_FILES, ...ALL_FILES.filter((file) => file.endsWith('.real.test.ts'))]),
].filter((file) => !SERIAL_FILES.includes(file) && !CONSTANT_FILES.includes(file));

/** Runs in every share, with that share's mutants. */
export const MUTANTS_FILE = 'test/sim/tests/mutants.sim.test.ts';

/** Work that has the machine to itself. */
export interface Job {
  /** Its name in .ci/run. */
  readonly suite: string;
  /** An estimate for two cores, with the building of images and packages. */
  readonly minutes: number;
  readonly files: readonly string[];
}

const job = (suite: string, minutes: number, ...files: string[]): Job => ({
  suite,
  minutes,
  files,
});

const tutorial = (part: string): string =>
  `test/e2e/containers/tutorial.${part && `${part}.`}container.test.ts`;

const MACHINE_FILES = find('test/e2e/containers/tutorial.*container.test.ts');
const IMAGE_FILES = ALL_FILES.filter(
  (file) => file.endsWith('.container.test.ts') && !MACHINE_FILES.includes(file),
);

const MACHINE_MINUTES: Readonly<Record<string, number>> = {
  [tutorial('disk')]: 8,
  [tutorial('health')]: 11,
  [tutorial('manual')]: 13,
  [tutorial('system')]: 10,
};

const JOBS: readonly Job[] = [
  ...SERIAL_FILES.map((file) => job('rest', 2, file)),
  job('rest', 7, 'test/model/takeover.sim.test.ts'),
  ...['asynchronous', 'quorum', 'synchronous', 'failsafe'].map((mode) => job(`chaos-${mode}`, 1.5)),
  job('takeovers', 3),
  job('upgrade', 6, ...find('test/e2e/upgrade/*.install.test.ts')),
  job('install', 5, ...find('test/e2e/install/*.install.test.ts')),
  job('site', 1),
  job('images', 10, ...IMAGE_FILES),
  job('postgres17', 10),
  job('debian12', 9, tutorial('')),
  job('debian12', 10, tutorial('release')),
  ...MACHINE_FILES.filter((file) => file !== tutorial('release')).map((file) =>
    job('debian13', MACHINE_MINUTES[file] ?? 9, file),
  ),
  job('chaos-machines', 9),
];

export const minutesOf = (jobs: readonly Job[]): number =>
  jobs.reduce((sum, { minutes }) => sum + minutes, 0);

/**
 * Gives each job, longest first, to the share with the least work.
 * @param share `K/N`, as for the mutants
 */
export function jobsOf(share: string): readonly Job[] {
  const shares = Array.from({ length: Number(share.split('/')[1]) }, (): Job[] => []);
  for (const next of JOBS.toSorted((one, other) => other.minutes - one.minutes))
    shares.toSorted((one, other) => minutesOf(one) - minutesOf(other))[0]?.push(next);
  return shareOf(shares, share).flat();
}

export function rotatedFilesOf(share: string): readonly string[] {
  const alone = jobsOf(share).flatMap(({ files }) => files);
  return [MUTANTS_FILE, ...shareOf(PARALLEL_FILES, share), ...alone];
}

/** @param part `common` or `rotated` limits the run to that part */
export function filesLeftOut(share = '1/1', part?: string): readonly string[] {
  const rotated = rotatedFilesOf('1/1');
  const taken = part === 'common' ? [] : rotatedFilesOf(share);
  return ALL_FILES.filter((file) =>
    rotated.includes(file) ? !taken.includes(file) : part === 'rotated',
  );
}
