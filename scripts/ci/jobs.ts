/** Every job of the ledger. A new real-server file becomes a job without being listed. */
import { mutants } from '../../test/mutants/tests/catalogue.ts';
import { atOnceOf, find, REAL_FILES, UNIT_FILES } from '../../test/support/files.ts';

export interface Job {
  readonly name: string;
  /** For the shell, in the root of the checkout. */
  readonly command: string;
  /** The test files that it must run. */
  readonly files: readonly string[];
  /** Globs of what else it reads or runs. keys.ts follows their imports. */
  readonly inputs?: readonly string[];
  /** How many jobs may run while it does, itself included. */
  readonly atOnce: number;
  /** Docker starts its processes, outside of the job's control group. */
  readonly inContainers?: boolean;
}

const PAGES = ['*.md', 'docs/**'];
export const FILES = 'TENURE_TEST_PART=files sh scripts/env/test.sh';

function job(name: string, command: string, more: Partial<Job> = {}): Job {
  return { name, command, files: [], atOnce: 1, ...more };
}

const fileJob = (file: string, name = file, command = FILES): Job =>
  job(name, `${command} ${file}`, { files: [file], atOnce: atOnceOf(file) });

const real = (names: string): string[] =>
  names.split(/\s+/).map((name) => `test/${name}.real.test.ts`);

/** The code that reads formats and catalogs which differ between the major versions. */
const FORMATS = `postgres/life postgres/wal/controlbytes postgres/process/conflict
  postgres/conf/held-values postgres/replication/slot-state health/queries health/transactions
  postgres/discarded/summary`;
/** Set-up with `init` and `join`, an upgrade and a switchover. */
const SET_UP = 'machines/setup/postgres-version';

/** Files that run on other versions instead of the installed one. `A-B` starts on PostgreSQL A, and B is the newer one. */
const MOVED: Readonly<Record<string, string>> = {
  'postgres-13': `machines/setup/lifecycle postgres/rewind/rejoin backup/backup upgrade/logical-slots
    importer/logical/rollback ctl/maintenance/upgrade/upgrade`,
  'postgres-14': `machines/setup/options postgres/rewind/rewind-standby e2e/cluster/logical-slots
    ctl/maintenance/upgrade/layout`,
  'postgres-16': `machines/setup/backups backup/verify e2e/cluster/slot-consumers
    ctl/maintenance/upgrade-backups`,
  'unstable-19': 'machines/full-disk e2e/cluster/failover-slots',
};
/** Files that run on other versions besides. */
const REPEATED: Readonly<Record<string, string>> = {
  'postgres-13': `${FORMATS} e2e/cluster/crash`,
  'postgres-14': `${FORMATS} e2e/cluster/crash e2e/cluster/former-glibc importer/logical/rollback`,
  'postgres-16': `${FORMATS} e2e/cluster/crash`,
  'postgres-14-16': 'machines/reversible-import',
  'unstable-17-19': `${FORMATS} ${SET_UP} postgres/rewind/rejoin`,
  'unstable-18-19': `${FORMATS} ${SET_UP} backup/page-errors postgres/replication/lost-slots`,
  'unstable-19': `${FORMATS} e2e/cluster/crash ctl/maintenance/restore/rewind`,
  'postgres-17-18': 'ctl/maintenance/upgrade/contents',
};

function onVersions([versions, names]: readonly [string, string]): Job[] {
  const command = `sh scripts/env/test-${versions.replace('-', '.sh ')}`;
  return real(names).map((file) => fileJob(file, `${versions}:${file}`, command));
}

function containers(name: string, args: string, glob: string, chosen?: string): Job {
  const files = find(`test/e2e/containers/${glob}.container.test.ts`);
  const filter = chosen === undefined ? '' : ` -t '^(${chosen}) '`;
  const command = `sh scripts/env/containers.sh ${args} ${files.join(' ')}${filter}`;
  return job(name, command, { files, inContainers: true });
}

const chaos = (name: string, options: string, inContainers = false): Job =>
  job(name, `sh scripts/env/in-memory.sh npm run ${options}`, {
    inputs: ['scripts/chaos/**'],
    inContainers,
  });

/** The simulator's modes, as options of `npm run sim`. The first draws the cluster's settings from the seed. */
const SIMULATIONS: Readonly<Record<string, string>> = {
  mixed: '',
  swarm: '--swarm --nodes 3..5',
  takeovers: '--takeovers --nodes 3..5',
  survivors: '--survivors',
  synchronous: `--modes '{"synchronous":"on"}'`,
  quorum: `--modes '{"synchronous":"quorum"}'`,
  'takeover-after': `--modes '{"takeover":true}'`,
  failsafe: `--modes '{"failsafe":true}'`,
  watchdog: `--modes '{"watchdog":true}'`,
  tags: `--modes '{"tagged":true}'`,
  'standby-cluster': `--modes '{"standbyCluster":true}'`,
  slots: `--modes '{"slots":true}'`,
  logins: "--kinds 'logins fail,all logins fail'",
};

const simulator = (name: string, options: string): Job =>
  job(`simulator-${name}`, `npm run sim -- ${options}`, { inputs: ['scripts/sim/*'] });

/** `npm run release` builds the last commit, so the work tree must not differ from it. */
const RELEASE =
  "git diff --exit-code --stat HEAD ':!.ci' && sh scripts/env/system-packages.sh rpm && npm run release";

const ROOT_ONLY = 'test/config/command-line.test.ts';
const SIMULATOR_MUTANTS = 'test/sim/tests/mutants.sim.test.ts';
const moved = Object.values(MOVED).flatMap(real);

export const JOBS: readonly Job[] = [
  job('unit', `${FILES} --project 'unit*'`, { files: UNIT_FILES, inputs: [...PAGES, '.ci/run'] }),
  fileJob(ROOT_ONLY, 'unit-as-root', 'npm run test:unit --'),
  ...find('test/**/*.sim.test.ts').map((file) =>
    fileJob(file, file, file === SIMULATOR_MUTANTS ? `TENURE_SIM_VARIANTS=all ${FILES}` : FILES),
  ),
  ...REAL_FILES.filter((file) => !moved.includes(file)).map((file) => fileJob(file)),
  ...[...Object.entries(MOVED), ...Object.entries(REPEATED)].flatMap(onVersions),
  job('mutants', 'npm run guards', {
    inputs: ['scripts/mutants/*', ...mutants.map(({ test }) => test)],
  }),
  ...Object.entries(SIMULATIONS).map(([name, options]) =>
    simulator(name, `--schedules 2000 --seed 60 --out .ci/logs/simulator-${name} ${options}`),
  ),
  chaos('takeovers', 'takeovers -- --count 6'),
  chaos('chaos-sick', 'sick'),
  job('incidents', 'npm run incidents', { inputs: ['scripts/incidents/*'] }),
  ...['asynchronous', 'quorum', 'synchronous', 'failsafe'].map((mode) =>
    chaos(`chaos-${mode}`, `chaos -- --mode ${mode} --seed 20 --minutes 0.5`),
  ),
  chaos('one-hour', 'chaos -- --machines --seed 2 --minutes 60 --logs .ci/logs/one-hour', true),
  job('site', 'npm run docs:site', { inputs: PAGES, atOnce: 3 }),
  job('install', 'npm run test:install', {
    files: find('test/e2e/install/*.test.ts'),
    inputs: PAGES,
  }),
  job('upgrade', 'npm run test:upgrade -- --no-machines', {
    files: find('test/e2e/upgrade/*.test.ts'),
  }),
  containers('upgrade-bb2eae79', '--from bb2eae79 tutorial', 'tutorial.release'),
  ...Object.entries({
    start: 'getting-started|backups',
    monitoring: 'monitoring',
    operations: 'operations|sudo|troubleshooting',
    upkeep: 'upkeep',
    damage: 'damage',
    restore: 'restore|recover',
    leaving: 'total-loss|leaving',
  }).map(([name, parts]) => containers(`tutorial-${name}`, 'tutorial', 'tutorial', parts)),
  containers('tutorial-12', '--debian 12 tutorial', 'tutorial', 'getting-started'),
  containers('tutorial-unstable', '--debian unstable-19 tutorial', 'tutorial', 'getting-started'),
  containers('applications', 'applications', 'applications'),
  containers('sites', 'sites', 'sites'),
  containers('os', 'os', 'os'),
  containers('ansible', 'ansible', 'ansible'),
  containers('hosts', 'hosts', 'hosts'),
  containers('hosts-sites', 'hosts', 'hosts.sites'),
  containers(
    'images',
    '--no-tutorial tests',
    '!(tutorial*|hosts|adoption|applications|ansible|os|*sites)',
  ),
  ...Object.entries({
    guide: 'Autobase with the guide',
    'lost-primaries': 'Autobase with lost primaries',
    'killed-init': 'Autobase with a killed init',
    'killed-join': 'Autobase with a killed join',
    'killed-switch': 'Autobase with a killed switch',
    'by-hand': 'Tenure by hand',
  }).map(([name, row]) => containers(`adoption-${name}`, 'adoption', 'adoption', row)),
  containers('adoption-postgres-14', '--debian 12-14 adoption', 'adoption', 'Patroni 3'),
  job('kubernetes', 'npm run test:kubernetes', {
    files: find('test/**/*.kubernetes.test.ts'),
    inContainers: true,
  }),
  ...['files', 'rpm', 'arm64'].map((part) =>
    job(`release-${part}`, `${RELEASE} && npm run test:release -- ${part}`, {
      files: [`test/e2e/release/${part}.release.test.ts`],
      inContainers: true,
    }),
  ),
];
