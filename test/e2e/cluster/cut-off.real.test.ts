/** A primary that is cut off from etcd and its standbys, on three machines in network namespaces. */
import { describe, expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

const DEADLINE_MS = 400_000;

describe('a primary', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('falls silent only when it is cut off, and goes on if it was not replaced', {
    timeout: DEADLINE_MS + 10_000,
  }, async () => {
    const script = [process.execPath, 'test/e2e/cluster/cut-off.ts'];
    expect(JSON.parse(await inNamespaces(script, DEADLINE_MS))).toEqual({
      frozenPeers: 'answered',
      networkReturns: 'answered',
      daemonRestarts: 'answered',
      replaced: { read: 'failed', localCommit: 'failed', cancelledCommit: 'failed', rows: [] },
    });
  });
});
