import { tmpdir, userInfo } from 'node:os';
import { join } from 'node:path';
import { defineConfig, type TestProjectInlineConfiguration } from 'vitest/config';
import {
  ISOLATED_FILES,
  NOT_UNIT,
  PAIRED_FILES,
  QUICK_FILES,
  SERIAL_FILES,
  WORKERS,
} from './test/support/files.ts';
import { Results } from './test/support/results.ts';
import { LongestFirst } from './test/support/times.ts';

type Project = NonNullable<TestProjectInlineConfiguration['test']>;

/** A file for the results as JSON. */
const report = process.env.TENURE_TEST_REPORT;
/** Only what `npm test` runs without arguments. */
const quick = process.env.TENURE_TEST_PART === 'quick';

const filesOf = (kind: string): string[] =>
  quick
    ? QUICK_FILES.filter((file) => file.endsWith(`.${kind}.test.ts`))
    : [`test/**/*.${kind}.test.ts`];

const unit: Project = {
  name: 'unit',
  include: ['test/**/*.test.ts'],
  exclude: [NOT_UNIT, ...ISOLATED_FILES],
  isolate: false,
  maxWorkers: 3,
  testTimeout: 60_000,
  sequence: { groupOrder: 0 },
};

const isolated: Project = {
  ...unit,
  name: 'unit-isolated',
  include: [...ISOLATED_FILES],
  exclude: [],
  isolate: true,
};

/** Runs at a low priority, on the processor time that the real servers leave. */
const simulation: Project = {
  name: 'simulation',
  include: filesOf('sim'),
  maxWorkers: WORKERS,
  maxConcurrency: 2,
  sequence: { groupOrder: 1 },
};

/** Real PostgreSQL, etcd and HAProxy. They need an unprivileged user: scripts/env/unprivileged.sh. */
const realServers: Project = {
  globalSetup: ['test/support/initdb-cache.ts'],
  setupFiles: ['test/support/violations.ts', 'test/support/failure-logs.ts'],
  maxWorkers: WORKERS,
  // A last resort: each wait has its own deadline, which says what was missing.
  testTimeout: 180_000,
  hookTimeout: 180_000,
  sequence: { groupOrder: 1 },
};

const integration: Project = {
  ...realServers,
  name: 'integration',
  include: filesOf('real'),
  exclude: [...PAIRED_FILES, ...SERIAL_FILES],
};

const paired: Project = {
  ...realServers,
  name: 'integration-paired',
  include: quick ? [] : [...PAIRED_FILES],
  maxWorkers: 2,
  sequence: { groupOrder: 2 },
};

const serial: Project = {
  ...realServers,
  name: 'integration-serial',
  include: quick ? [] : [...SERIAL_FILES],
  maxWorkers: 1,
  sequence: { groupOrder: 3 },
};

/** Needs the packages that `npm run test:install` and `test:upgrade` prepare. */
const install: Project = {
  ...realServers,
  name: 'install',
  include: ['test/**/*.install.test.ts'],
};

/** Needs the images that scripts/env/containers.sh builds. */
const containers: Project = {
  name: 'containers',
  include: ['test/**/*.container.test.ts'],
  setupFiles: ['test/support/violations.ts'],
  maxWorkers: 2,
  testTimeout: 300_000,
  hookTimeout: 300_000,
};

/** Needs the cluster that scripts/kubernetes/test.sh starts. Each test builds on the previous one. */
const kubernetes: Project = {
  name: 'kubernetes',
  include: ['test/**/*.kubernetes.test.ts'],
  bail: 1,
  testTimeout: 900_000,
  hookTimeout: 900_000,
};

/** Needs the files of `npm run release`, and the images that scripts/build/release-test.sh builds. */
const release: Project = {
  ...containers,
  name: 'release',
  include: ['test/**/*.release.test.ts'],
  testTimeout: 900_000,
};

const prepared = [install, containers, kubernetes, release].filter(({ name }) =>
  process.argv.includes(String(name)),
);

export default defineConfig({
  cacheDir: join(tmpdir(), `tenure-vitest-${userInfo().uid}`),
  test: {
    silent: 'passed-only',
    sequence: { sequencer: LongestFirst },
    fsModuleCache: false, // its folder would be in the checkout, which the unprivileged user cannot write
    reporters: report ? ['default', 'json', new Results(`${report}.results`)] : ['default'],
    slowTestThreshold: 60_000,
    ...(report ? { outputFile: { json: report }, includeTaskLocation: true } : {}),
    projects: [unit, isolated, simulation, integration, paired, serial, ...prepared].map(
      (test) => ({
        extends: true,
        test,
      }),
    ),
  },
});
