/** The machines in network namespaces. Skipped where this user cannot create any. */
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
  it('lose power without closing or refusing a connection, and start again', async () => {
    const output = await inNamespaces(process.execPath, 'test/tools/lab/power-loss.ts');
    expect(JSON.parse(output)).toEqual({
      down: { request: 'AbortError', connection: 'open', etcdRuns: false },
      restored: 'written during the outage',
    });
  });

  it("give the benchmark's power-loss row, with no row lost", async () => {
    const output = await inNamespaces(
      ...[process.execPath, 'scripts/bench/main.ts', '--daemon', 'tenure=bin/tenure {config}'],
      ...['--rows', 'power-loss', '--rounds', '1'],
    );
    expect(output).toMatch(/\| power loss .* \| ≤ 1.7 s \| \d+\.\d\d s .* \| 0 \|/);
  });
});
