import { expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';

it(
  'a copy of a machine at another address changes nothing, and the real machine may get its address late or anew',
  needs(await canCreateNamespaces(), 'network namespaces', { timeout: 600_000 }),
  async () => {
    const script = [process.execPath, 'test/machines/recovery/copied-machine.ts'];
    expect(JSON.parse(await inNamespaces(script, 590_000))).toEqual({});
  },
);
