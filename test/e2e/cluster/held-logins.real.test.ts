/** Port 5000 in front of three machines in network namespaces. */
import { describe, expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

describe('three machines', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('fail no login while the primary moves, and hold none for ever', async () => {
    const output = await inNamespaces([process.execPath, 'test/e2e/cluster/held-logins.ts']);
    expect(JSON.parse(output)).toEqual({
      switchover: ['ok'],
      crash: ['ok'],
      powerLoss: ['ok'],
      noPrimary: expect.stringMatching(/terminated unexpectedly|ECONNRESET/),
    });
  }, 180_000);
});
