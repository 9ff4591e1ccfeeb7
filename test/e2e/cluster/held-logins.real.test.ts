/** Port 5000 in front of three machines in network namespaces. */
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { CHECKOUT } from '../../support/lab/index.ts';
import { run } from '../../support/lab/run.ts';
import { needs } from '../../support/needs.ts';

function inNamespaces(...command: readonly string[]): Promise<string> {
  const enter = join(CHECKOUT, 'scripts/chaos/enter.sh');
  return run(['sh', enter, ...command], { cwd: CHECKOUT, deadlineMs: 170_000 });
}

const network = await inNamespaces('printenv', 'TENURE_CHAOS_NETWORK');

describe('three machines', needs(network.trim() === 'namespaces', 'network namespaces'), () => {
  it('fail no login while the primary moves, and hold none for ever', async () => {
    const output = await inNamespaces(process.execPath, 'test/e2e/cluster/held-logins.ts');
    expect(JSON.parse(output)).toEqual({
      switchover: ['ok'],
      crash: ['ok'],
      powerLoss: ['ok'],
      noPrimary: expect.stringMatching(/terminated unexpectedly|ECONNRESET/),
    });
  }, 180_000);
});
