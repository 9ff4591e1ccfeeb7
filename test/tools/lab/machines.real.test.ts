/** The machines in network namespaces. Skipped where this user cannot create any. */
import { describe, expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

describe('three machines', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('lose power without closing or refusing a connection, and start again', async () => {
    const output = await inNamespaces([process.execPath, 'test/tools/lab/power-loss.ts']);
    expect(JSON.parse(output)).toEqual({
      down: { request: 'AbortError', connection: 'open', etcdRuns: false },
      restored: 'written during the outage',
    });
  });

  it("give the benchmark's power-loss row, with no row lost", async () => {
    const output = await inNamespaces([
      ...[process.execPath, 'scripts/bench/main.ts', '--daemon', 'tenure=bin/tenure {config}'],
      ...['--rows', 'power-loss', '--rounds', '1'],
    ]);
    expect(output).toMatch(/\| power loss .* \| ≤ 1.7 s \| \d+\.\d\d s .* \| 0 \|/);
  });
});
