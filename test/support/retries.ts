/**
 * Decides which failed files CI may run again. A failure is retried only if it is known to be harmless, so an
 * ordinary `expect` in a new test is never retried.
 */
import { writeFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';

/**
 * In these files every check of rows, writers, restores and recovery throws a SafetyViolation. Read a file whole before
 * you add it.
 */
export const RETRIED_FILES: readonly string[] = [
  'test/ctl/doctor/archive-gap.real.test.ts',
  'test/ctl/doctor/doctor.real.test.ts',
  'test/ctl/program.real.test.ts',
  'test/e2e/cluster/adoption.real.test.ts',
  'test/e2e/cluster/candidates.real.test.ts',
  'test/e2e/cluster/changeover.real.test.ts',
  'test/e2e/cluster/container.real.test.ts',
  'test/e2e/cluster/etcd-password.real.test.ts',
  'test/e2e/cluster/failover-history.real.test.ts',
  'test/e2e/cluster/idle.real.test.ts',
  'test/e2e/cluster/keepalived.real.test.ts',
  'test/e2e/cluster/logical-slots.real.test.ts',
  'test/e2e/cluster/lost-standbys.real.test.ts',
  'test/e2e/cluster/monitoring-routes.real.test.ts',
  'test/e2e/cluster/operations.real.test.ts',
  'test/e2e/cluster/other-data.real.test.ts',
  'test/e2e/cluster/patroni-behavior.real.test.ts',
  'test/e2e/cluster/paused-restart.real.test.ts',
  'test/e2e/cluster/promotion.real.test.ts',
  'test/e2e/cluster/reinitialize.real.test.ts',
  'test/e2e/cluster/removed-slots.real.test.ts',
  'test/e2e/cluster/replication-links.real.test.ts',
  'test/e2e/cluster/scripts.real.test.ts',
  'test/e2e/cluster/secure.real.test.ts',
  'test/e2e/cluster/slow-logins.real.test.ts',
  'test/e2e/cluster/slow-shutdown.real.test.ts',
  'test/e2e/cluster/standby-cluster.real.test.ts',
  'test/e2e/cluster/store.real.test.ts',
  'test/e2e/cluster/synchronous.real.test.ts',
  'test/e2e/cluster/takeover.real.test.ts',
  'test/e2e/cluster/upkeep.real.test.ts',
  'test/e2e/cluster/warnings.real.test.ts',
  'test/e2e/cluster/zones.real.test.ts',
  'test/e2e/daemon/configuration.real.test.ts',
  'test/e2e/daemon/input.real.test.ts',
  'test/e2e/daemon/json-log.real.test.ts',
  'test/e2e/daemon/patroni-options.real.test.ts',
  'test/e2e/daemon/running.real.test.ts',
  'test/e2e/daemon/service.real.test.ts',
  'test/e2e/daemon/stalled-log.real.test.ts',
  'test/e2e/daemon/unexpected.real.test.ts',
  'test/e2e/dashboard/dashboard.real.test.ts',
  'test/e2e/kubernetes/templates.real.test.ts',
  'test/e2e/prometheus/live.real.test.ts',
  'test/e2e/prometheus/rules.real.test.ts',
  'test/monitor/cluster.real.test.ts',
  'test/postgres/conf/reload.real.test.ts',
  'test/e2e/kubernetes/proxies.real.test.ts',
  'test/postgres/conf/settings.real.test.ts',
  'test/postgres/replication/lost-slots.real.test.ts',
  'test/postgres/sql/encryption.real.test.ts',
  'test/postgres/sql/locked-catalogue.real.test.ts',
  'test/postgres/sql/logins.real.test.ts',
  'test/postgres/sql/password.real.test.ts',
  'test/postgres/sql/upstream-pool.real.test.ts',
  'test/postgres/wal/controlbytes.real.test.ts',
  'test/store/etcd/secure.real.test.ts',
  'test/store/etcd/silent-member.real.test.ts',
  'test/store/etcd/srv.real.test.ts',
  'test/store/etcd/variants.real.test.ts',
  'test/tools/lab/shared-memory.real.test.ts',
];

/** An error as vitest passes it from a worker. */
interface Failure {
  readonly name?: string;
  readonly message?: string;
  readonly cause?: unknown;
}

export function mayRetry(path: string, failures: readonly Failure[]): boolean {
  if (failures.length === 0 || failures.some(isViolation) || failures.some(isTimeout)) return false;
  return RETRIED_FILES.includes(path) || failures.every(({ name }) => name === 'FixtureFailure');
}

/** Vitest may have cut off a wait for a recovery before that wait could report its violation. */
function isTimeout({ message = '' }: Failure): boolean {
  return /^(Test|Hook) timed out/.test(message);
}

function isViolation({ name, cause }: Failure): boolean {
  return (
    name === 'SafetyViolation' ||
    (typeof cause === 'object' && cause !== null && isViolation(cause))
  );
}

/** Vitest's JSON report omits the errors of a suite's hooks, and all but the first error of a file. */
function failuresOf(file: TestModule): readonly Failure[] {
  return [
    ...file.errors(),
    ...[...file.children.allSuites()].flatMap((suite) => suite.errors()),
    ...[...file.children.allTests()].flatMap((test) => test.result().errors ?? []),
  ];
}

export class Retries implements Reporter {
  readonly #file: string;

  /** @param file gets the path of each failed test file that may be retried, for .ci/results.mjs */
  constructor(file: string) {
    this.#file = file;
  }

  onTestRunEnd(files: readonly TestModule[]): void {
    const paths = files
      .filter((file) => mayRetry(file.relativeModuleId, failuresOf(file)))
      .map(({ relativeModuleId }) => `${relativeModuleId}\n`);
    writeFileSync(this.#file, paths.join(''));
  }
}
