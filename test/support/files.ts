/** Which test files run together. vitest.config.ts, .ci/run and the ledger's jobs (scripts/ci/jobs.ts) go by these lists. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export const ROOT = join(import.meta.dirname, '../..');
export const LEDGER = join(ROOT, '.ci/ledger.json');

export const find = (pattern: string): string[] =>
  globSync(pattern, { cwd: ROOT, exclude: ['**/node_modules'] }).sort();

const mentions = (file: string, pattern: RegExp): boolean =>
  pattern.test(readFileSync(join(ROOT, file), 'utf8'));

const OTHER_KINDS = ['real', 'sim', 'install', 'container', 'kubernetes', 'release'];
export const NOT_UNIT = `test/**/*.{${OTHER_KINDS.join()}}.test.ts`;
export const UNIT_FILES: readonly string[] = find('test/**/*.test.ts').filter(
  (file) => !OTHER_KINDS.some((kind) => file.endsWith(`.${kind}.test.ts`)),
);

/** These replace modules or change their process, so each gets its own. The other unit tests share the loaded modules. */
export const ISOLATED_FILES: readonly string[] = UNIT_FILES.filter((file) =>
  mentions(
    file,
    /\bvi\.(mock|doMock|resetModules|stub|spyOn|useFakeTimers|setConfig)|\bprocess\.(env\.\w+ =|chdir|umask|on)/,
  ),
);

export const REAL_FILES: readonly string[] = find('test/**/*.real.test.ts');

/** What `npm test` runs beside the unit tests. */
export const QUICK_FILES: readonly string[] = [
  'test/sim/tests/schedules.sim.test.ts',
  'test/e2e/cluster/crash.real.test.ts',
  'test/e2e/cluster/operations.real.test.ts',
  'test/e2e/cluster/synchronous.real.test.ts',
  'test/e2e/cluster/failsafe.real.test.ts',
  'test/e2e/cluster/haproxy.real.test.ts',
  'test/e2e/daemon/etcd-unreachable.real.test.ts',
  'test/e2e/daemon/running.real.test.ts',
  'test/ctl/program.real.test.ts',
  'test/postgres/life.real.test.ts',
  'test/store/etcd/etcd.real.test.ts',
];

/** These check elections, fencing, `init` and `join`, so CI runs them for every commit too. */
export const GATE_FILES: readonly string[] = [
  'test/sim/tests/further-seeds.sim.test.ts',
  'test/core/sync/zones.sim.test.ts',
  'test/e2e/cluster/candidates.real.test.ts',
  'test/e2e/cluster/guard.real.test.ts',
  'test/e2e/cluster/lost-standbys.real.test.ts',
  'test/e2e/cluster/promotion.real.test.ts',
  'test/e2e/cluster/shutdown-lsn.real.test.ts',
  'test/e2e/cluster/store.real.test.ts',
  'test/e2e/cluster/takeover.real.test.ts',
  'test/machines/power-loss.real.test.ts',
];

/** Clusters of whole machines, and restores in place. */
const HEAVY_FILES: readonly string[] = REAL_FILES.filter(
  (file) =>
    /^test\/(ctl\/maintenance\/restore|machines\/sites)\//.test(file) ||
    mentions(file, /\b(siteIn|inNamespaces)\(/),
);

/** Heavy files that run two at a time. Add one after three clean runs beside another, unless it asserts a time. */
export const PAIRED_FILES: readonly string[] = [
  'test/ctl/maintenance/drain/power-off.real.test.ts',
  'test/e2e/cluster/held-logins.real.test.ts',
  'test/health/subscriber.real.test.ts',
  'test/machines/change-capture.real.test.ts',
  'test/machines/daemon/migrate-config.real.test.ts',
  'test/machines/pgbouncer/pgbouncer.real.test.ts',
  'test/machines/recovery/recover.real.test.ts',
];

export const SERIAL_FILES: readonly string[] = HEAVY_FILES.filter(
  (file) => !PAIRED_FILES.includes(file),
);

/** How many of the other real-server files run at once. Three keep two cores busy, and more only slow each of them. */
export const WORKERS = 3;

/** How many files may run while this one does, itself included. */
export function atOnceOf(file: string): number {
  if (SERIAL_FILES.includes(file)) return 1;
  return PAIRED_FILES.includes(file) ? 2 : WORKERS;
}
