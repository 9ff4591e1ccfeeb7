import { describe, expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

describe('a fault of a link', needs(await canCreateNamespaces(), 'network namespaces'), () => {
  it('drops the chosen packets and no others, until the network is mended', async () => {
    const output = await inNamespaces([process.execPath, 'test/tools/lab/link-faults.ts']);
    const { half, ...seen } = JSON.parse(output);
    expect(seen).toEqual({
      otherLink: 64,
      sent: 0,
      sizes: [64, 0],
      ports: [false, true],
      flaps: true,
      mended: 64,
    });
    // Six standard deviations.
    expect(Math.abs(half - 32)).toBeLessThan(24);
  });
});
