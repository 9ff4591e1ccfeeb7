/**
 * Drains three machines in turn, each with an etcd member, and cuts their power. The machines are network namespaces, so
 * this file runs itself again under scripts/chaos/enter.sh. It is skipped where this user cannot create namespaces.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SafetyViolation, type ViolationKind } from '../../../support/lab/failures.ts';
import { CHECKOUT } from '../../../support/lab/index.ts';
import { hasNamespaces } from '../../../support/lab/network.ts';
import { run } from '../../../support/lab/run.ts';
import { needs } from '../../../support/needs.ts';
import { LIMIT_MS, testDrainedMachines } from './power-off.ts';

function inNamespaces(script: string): Promise<string> {
  const command = ['sh', join(CHECKOUT, 'scripts/chaos/enter.sh'), 'sh', '-c', script];
  const env = { TENURE_TEST_REPORT: '', TENURE_TEST_PART: '', NO_COLOR: '1' };
  return run([...command, import.meta.filename], { cwd: CHECKOUT, deadlineMs: LIMIT_MS, env });
}

const canEnter =
  !hasNamespaces() && (await inNamespaces('echo $TENURE_CHAOS_NETWORK')).trim() === 'namespaces';

if (hasNamespaces()) testDrainedMachines();
else
  it(
    'passes in network namespaces',
    needs(canEnter, 'network namespaces', { timeout: LIMIT_MS }),
    async () => {
      const output = await inNamespaces(
        'node_modules/.bin/vitest run --configLoader native "$0" 2>&1; echo "exit code $?"',
      );
      const [, violated] = /SafetyViolation: ([a-z ]+):/.exec(output) ?? [];
      if (violated) throw new SafetyViolation(violated as ViolationKind, output);
      if (!/Tests +3 passed[\s\S]*exit code 0\n$/.test(output)) expect.fail(output);
    },
  );
