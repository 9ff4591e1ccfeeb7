/**
 * Decides which failed files .ci/run may run again. A failure is retried only if it is known to be harmless, so an
 * ordinary `expect` in a new test is never retried.
 */

/**
 * In these files every check of rows, writers, restores and recovery throws a SafetyViolation. Read a file whole before
 * you add it.
 */
export const RETRIED_FILES: readonly string[] = [
  'test/ctl/program.real.test.ts',
  'test/e2e/cluster/candidates.real.test.ts',
  'test/e2e/cluster/lost-standbys.real.test.ts',
  'test/e2e/cluster/operations.real.test.ts',
  'test/e2e/cluster/promotion.real.test.ts',
  'test/e2e/cluster/store.real.test.ts',
  'test/e2e/cluster/synchronous.real.test.ts',
  'test/e2e/cluster/takeover.real.test.ts',
  'test/e2e/daemon/running.real.test.ts',
];

/** An error as vitest passes it from a worker. */
export interface Failure {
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

export function isViolation({ name, cause }: Failure): boolean {
  return (
    name === 'SafetyViolation' ||
    (typeof cause === 'object' && cause !== null && isViolation(cause))
  );
}
