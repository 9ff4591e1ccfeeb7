/** The whole suite takes hours, so CI runs a common part for every commit, and chooses among these jobs (scripts/ci). */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { shareOf } from '../mutants/share.ts';
import { MAIN_PATHS } from './main-paths.ts';

const ROOT = join(import.meta.dirname, '../..');

const find = (pattern: string): string[] =>
  globSync(pattern, { cwd: ROOT, exclude: ['**/node_modules'] }).sort();

const ALL_FILES = find('test/**/*.test.ts');
const REAL_FILES = ALL_FILES.filter((file) => file.endsWith('.real.test.ts'));

/** Each of these keeps two cores busy, as clusters of whole machines do, so they run one at a time. */
export const SERIAL_FILES: readonly string[] = [
  ...REAL_FILES.filter((file) =>
    /\b(siteIn|inNamespaces)\(/.test(readFileSync(join(ROOT, file), 'utf8')),
  ),
  ...find('test/ctl/maintenance/restore/*.real.test.ts'),
];

/** These take about two minutes, and spread evenly over the shares. */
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
  'test/ctl/maintenance/upgrade-backups.real.test.ts',
  'test/ctl/maintenance/upgrade/interrupted.real.test.ts',
  'test/ctl/maintenance/upgrade/upgrade.real.test.ts',
  'test/ctl/maintenance/upgrade/layout.real.test.ts',
  'test/ctl/maintenance/drain/backups.real.test.ts',
  'test/e2e/cluster/failover-slots.real.test.ts',
  'test/e2e/cluster/slot-consumers.real.test.ts',
  'test/e2e/cluster/unpromotable.real.test.ts',
  'test/e2e/cluster/broken-archive.real.test.ts',
  'test/e2e/cluster/causes.real.test.ts',
];

/** These check elections, fencing, `init` and `join`, so they run for every commit, like the main paths. */
export const CONSTANT_FILES: readonly string[] = [
  ...MAIN_PATHS,
  'test/e2e/cluster/candidates.real.test.ts',
  'test/e2e/cluster/guard.real.test.ts',
  'test/e2e/cluster/lost-standbys.real.test.ts',
  'test/e2e/cluster/promotion.real.test.ts',
  'test/e2e/cluster/shutdown-lsn.real.test.ts',
  'test/e2e/cluster/store.real.test.ts',
  'test/e2e/cluster/takeover.real.test.ts',
  'test/machines/power-loss.real.test.ts',
];

/** Runs in every share, with that share's mutants. */
export const MUTANTS_FILE = 'test/sim/tests/mutants.sim.test.ts';

export interface Job {
  /** Its name in .ci/run. `files` are run by vitest, and need no images or packages. */
  readonly suite: string;
  /** An estimate for two cores, with the building of images and packages. */
  readonly minutes: number;
  readonly files: readonly string[];
  /** It has the machine to itself. */
  readonly alone: boolean;
}

const tutorial = (part: string): string =>
  `test/e2e/containers/tutorial.${part && `${part}.`}container.test.ts`;

/** The files that differ clearly from the estimate of their kind, which is given below. */
export const MINUTES: Readonly<Record<string, number>> = {
  'test/health/one-cause.real.test.ts': 7,
  'test/machines/full-disk.real.test.ts': 5,
  'test/machines/recovery/recover.real.test.ts': 3,
  'test/machines/rotation/rotation.real.test.ts': 4,
  'test/machines/rotation/rotation-again.real.test.ts': 3,
  'test/e2e/containers/hosts.manual.container.test.ts': 11,
  'test/e2e/containers/adoption.faults.container.test.ts': 19,
  [tutorial('health')]: 11,
  [tutorial('manual')]: 13,
  [tutorial('system')]: 10,
};

const job = (suite: string, minutes: number, ...files: string[]): Job => ({
  suite,
  minutes: MINUTES[files[0] ?? ''] ?? minutes,
  files,
  alone: true,
});

const beside = (minutes: number, file: string): Job => ({
  ...job('files', minutes, file),
  alone: false,
});

const isRotated = (file: string): boolean => !CONSTANT_FILES.includes(file);

const MACHINE_FILES = find('test/e2e/containers/tutorial.*container.test.ts');
const HOST_FILES = find('test/e2e/containers/hosts.*container.test.ts');
const ADOPTION_FILES = find('test/e2e/containers/adoption.*.container.test.ts');
const IMAGE_FILES = ALL_FILES.filter(
  (file) =>
    file.endsWith('.container.test.ts') &&
    ![...MACHINE_FILES, ...HOST_FILES, ...ADOPTION_FILES].includes(file),
);

const MUTANT_JOBS = [job('mutants', 2), beside(2, MUTANTS_FILE)];

const PARALLEL_JOBS = [...new Set([...SLOW_FILES, ...REAL_FILES])]
  .filter((file) => isRotated(file) && !SERIAL_FILES.includes(file))
  .map((file) => beside(SLOW_FILES.includes(file) ? 2 : 1, file));

const LONE_JOBS: readonly Job[] = [
  ...SERIAL_FILES.filter(isRotated).map((file) => job('files', 2, file)),
  job('files', 7, 'test/model/takeover.sim.test.ts'),
  ...['asynchronous', 'quorum', 'synchronous', 'failsafe'].map((mode) => job(`chaos-${mode}`, 1.5)),
  job('takeovers', 3),
  job('upgrade', 8, ...find('test/e2e/upgrade/*.install.test.ts')),
  job('install', 5, ...find('test/e2e/install/*.install.test.ts')),
  job('site', 1),
  job('images', 15, ...IMAGE_FILES),
  ...HOST_FILES.map((file) => job('hosts', 18, file)),
  ...ADOPTION_FILES.map((file) => job('adoption13', 14, file)),
  // Debian 12 has Patroni 3.
  job('adoption12', 14, 'test/e2e/containers/adoption.etcd.container.test.ts'),
  job('postgres17', 10),
  ...['18', '19'].map((major) => job(`unstable-${major}`, 4)),
  ...['17-18', '17-19', '18-19'].map((majors) => job(`unstable-upgrade-${majors}`, 3)),
  ...['18', '19'].map((major) => job(`unstable-disk-${major}`, 6)),
  ...['18', '19'].map((major) => job(`unstable-tutorial-${major}`, 9)),
  ...MACHINE_FILES.filter((file) => file !== tutorial('release')).map((file) =>
    job('debian13', 9, file),
  ),
  job('debian12', 9, tutorial('')),
  job('debian12', 10, tutorial('release')),
  job('chaos-machines', 9),
];

/** Everything outside the common part. A new real-server or `tutorial.*` file is among them without being listed. */
export const JOBS: readonly Job[] = [...MUTANT_JOBS, ...PARALLEL_JOBS, ...LONE_JOBS];

export const ROTATED_FILES: readonly string[] = JOBS.flatMap(({ files }) => files);

export const minutesOf = (jobs: readonly Job[]): number =>
  jobs.reduce((sum, { minutes }) => sum + minutes, 0);

/**
 * Gives each job that runs alone, longest first, to the share with the least work.
 * @param share `K/N`, as for the mutants
 */
export function jobsOf(share: string): readonly Job[] {
  const shares = Array.from({ length: Number(share.split('/')[1]) }, (): Job[] => []);
  for (const next of LONE_JOBS.toSorted((one, other) => other.minutes - one.minutes))
    shares.toSorted((one, other) => minutesOf(one) - minutesOf(other))[0]?.push(next);
  return [...MUTANT_JOBS, ...shareOf(PARALLEL_JOBS, share), ...shareOf(shares, share).flat()];
}
