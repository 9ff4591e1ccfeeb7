/**
 * Decides which failed files CI may run again. A failure is retried only if it is known to be harmless, so an
 * ordinary `expect` in a new test is never retried.
 */
import { writeFileSync } from 'node:fs';
import type { Reporter, TestModule } from 'vitest/node';

/**
 * These test reports, tools or settings. They check no rows, writers or restores, and they wait for a recovery only
 * with the lab's functions, which throw a SafetyViolation.
 */
export const RETRIED_FILES: readonly string[] = [
  'test/ctl/doctor/doctor.real.test.ts',
  'test/e2e/cluster/etcd-password.real.test.ts',
  'test/e2e/cluster/keepalived.real.test.ts',
  'test/e2e/cluster/removed-slots.real.test.ts',
  'test/e2e/daemon/configuration.real.test.ts',
  'test/e2e/daemon/patroni-options.real.test.ts',
  'test/e2e/daemon/running.real.test.ts',
  'test/e2e/dashboard/dashboard.real.test.ts',
  'test/e2e/kubernetes/templates.real.test.ts',
  'test/e2e/prometheus/rules.real.test.ts',
  'test/store/etcd/secure.real.test.ts',
  'test/store/etcd/srv.real.test.ts',
];

/** An error as vitest passes it from a worker. */
interface Failure {
  readonly name?: string;
  readonly cause?: unknown;
}

export function mayRetry(path: string, failures: readonly Failure[]): boolean {
  if (failures.length === 0 || failures.some(isViolation)) return false;
  return RETRIED_FILES.includes(path) || failures.every(({ name }) => name === 'FixtureFailure');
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
