/** Every job of .ci/run. A new real-server file becomes a job without being listed. */
import { dirname, matchesGlob } from 'node:path';
import {
  COMMON_FILES,
  find,
  QUICK_FILES,
  REAL_FILES,
  SERIAL_FILES,
  UNIT_FILES,
  WORKERS,
} from '../../test/support/files.ts';

export interface Job {
  readonly name: string;
  readonly half: 1 | 2;
  /** A function of .ci/parts.sh. It gets the name of a report, and then `args`. */
  readonly by: 'suite' | 'check' | 'files' | 'unstable' | 'containers';
  readonly args: readonly string[];
  /** The test files that it runs. */
  readonly files: readonly string[];
  /** How many such jobs run at once. */
  readonly workers?: number;
  /** A glob of the files whose change selects the job, besides its tests. */
  readonly sources?: string;
  /** A glob of all that its result depends on. It runs only if these files have changed since it last passed. */
  readonly inputs?: string;
}

function job(half: Job['half'], name: string, command: string, more: Partial<Job> = {}): Job {
  const [by, ...args] = command.split(' ') as [Job['by'], ...string[]];
  return { name, half, by, args, files: [], ...more };
}

/** `test/` mirrors `src/`. */
const fileJob = (half: Job['half'], file: string, more: Partial<Job> = {}): Job =>
  job(half, file, `files ${file}`, {
    files: [file],
    sources: `${dirname(file).replace(/^test/, 'src')}/*`,
    ...more,
  });

/** They run for every commit. */
export const COMMON_JOBS: readonly Job[] = [
  job(1, 'quick', 'suite npm test', { files: [...UNIT_FILES, ...QUICK_FILES] }),
  job(1, 'rest', `files ${COMMON_FILES.join(' ')}`, { files: COMMON_FILES }),
];

const HA_LOOP = 'src/{core,ha,fence,peers}/**';
const CONTAINERS = 'test/e2e/containers';
const containerTests = (glob: string): string[] => find(`${CONTAINERS}/${glob}.container.test.ts`);

/** The code that reads formats which differ between the major versions. */
const FORMATS =
  'test/postgres/{life,wal/controlbytes,process/conflict,conf/held-values}.real.test.ts';
/** These run only on the newest programs. */
const ON_NEWEST = [
  'test/machines/full-disk.real.test.ts',
  'test/e2e/cluster/failover-slots.real.test.ts',
];

/** Debian unstable's programs, with PostgreSQL `MAJOR` or an upgrade `FROM-MAJOR`. */
function onUnstable(versions: string, ...more: readonly string[]): Job {
  const files = [...find(FORMATS), ...more];
  return job(2, `unstable-${versions}`, `unstable ${versions} ${files.join(' ')}`, {
    files: files.filter((file) => ON_NEWEST.includes(file)),
    sources: '{src/base/program-versions.ts,src/postgres/wal/*,scripts/env/*unstable*}',
  });
}

const UPGRADE = 'test/machines/setup/postgres-version.real.test.ts';
const FIRST_PART = 'tutorial tutorial.container -t ^getting-started';

export const SLOW_JOBS: readonly Job[] = [
  ...REAL_FILES.filter(
    (file) => ![...QUICK_FILES, ...COMMON_FILES, ...ON_NEWEST].includes(file),
  ).map((file) => fileJob(1, file, SERIAL_FILES.includes(file) ? {} : { workers: WORKERS })),
  fileJob(1, 'test/model/takeover.sim.test.ts', { inputs: 'test/model/*' }),
  fileJob(1, 'test/sim/tests/mutants.sim.test.ts', {
    inputs: `{${HA_LOOP},scripts/sim/*,test/mutants/simulator/*,test/sim/**}`,
  }),
  job(2, 'mutants', 'check npm run --silent guards', { sources: `{${HA_LOOP},test/mutants/**}` }),
  job(2, 'takeovers', 'check in_memory npm run --silent takeovers -- --count 6', {
    sources: `{${HA_LOOP},scripts/{chaos,lib}/**}`,
  }),
  ...['asynchronous', 'quorum', 'synchronous', 'failsafe'].map((mode) =>
    job(
      2,
      `chaos-${mode}`,
      `check in_memory npm run --silent chaos -- --mode ${mode} --seed 20 --minutes 0.5`,
      {
        sources: `{${HA_LOOP},scripts/{chaos,lib}/**}`,
      },
    ),
  ),
  job(2, 'site', 'check npm run --silent docs:site', { sources: '{docs,scripts/site}/**' }),
  job(2, 'install', 'suite npm run --silent test:install', {
    files: find('test/e2e/install/*.install.test.ts'),
    sources: '{src/client/*,deploy/{client,debian}/*,scripts/build/*,package*.json}',
  }),
  job(2, 'upgrade', 'suite npm run --silent test:upgrade -- --no-machines', {
    files: find('test/e2e/upgrade/*.install.test.ts'),
    sources: 'src/{store,state,protocol}/**',
  }),
  onUnstable('17-19', UPGRADE, 'test/postgres/rewind/rejoin.real.test.ts'),
  onUnstable('18-19', UPGRADE, 'test/backup/page-errors.real.test.ts'),
  onUnstable(
    '19',
    'test/e2e/cluster/crash.real.test.ts',
    'test/ctl/maintenance/restore/rewind.real.test.ts',
    ...ON_NEWEST,
  ),
  job(2, 'tutorial', 'containers tutorial tutorial tutorial.container', {
    files: containerTests('tutorial'),
    sources: `{docs/guide/*,src/ctl/machines/**,deploy/{debian,systemd}/*,${CONTAINERS}/journey/*}`,
  }),
  job(2, 'tutorial-12', `containers tutorial --debian 12 ${FIRST_PART}`),
  job(2, 'tutorial-unstable', `containers tutorial --debian unstable-19 ${FIRST_PART}`),
  job(2, 'release', 'containers tutorial --debian 12 tutorial tutorial.release', {
    files: containerTests('tutorial.release'),
    sources: '{deploy/{debian,systemd}/*,src/ctl/machines/migrate-config/*}',
  }),
  job(2, 'applications', 'containers applications applications', {
    files: containerTests('applications'),
    sources: `{src/ctl/machines/connection/*,src/machines/pgbouncer/*,${CONTAINERS}/applications*}`,
  }),
  job(2, 'hosts', 'containers hosts hosts', {
    files: containerTests('hosts*'),
    sources: '{docs/guide/docker-hosts.md,src/ctl/machines/setup/container/*,deploy/containers/**}',
  }),
  job(2, 'images', 'containers tests --no-tutorial tests', {
    files: containerTests('*').filter(
      (file) => !/\/(tutorial|hosts|adoption|applications)/.test(file),
    ),
    sources: '{Dockerfile,docker-compose*.yml,deploy/containers/**}',
  }),
  ...['13', '12'].map((debian) =>
    job(2, `adoption-${debian}`, `containers adoption --debian ${debian} adoption`, {
      files: containerTests('adoption*'),
      sources:
        '{docs/guide/migrating-from-patroni.md,src/{machines/adoption,ctl/machines/adopt}/*}',
    }),
  ),
  job(
    2,
    'chaos-machines',
    'check with_docker npm run --silent chaos -- --machines --seed 1 --minutes 3',
    {
      sources: 'scripts/chaos/machines/*',
    },
  ),
];

export function isSelectedBy({ files, sources }: Job, changed: readonly string[]): boolean {
  return changed.some(
    (file) => files.includes(file) || (sources !== undefined && matchesGlob(file, sources)),
  );
}
