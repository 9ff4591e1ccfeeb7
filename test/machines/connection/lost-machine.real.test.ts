import { expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';
import { HAS_DRIVERS, NEEDED } from './clients.ts';

it(
  'a long statement ends, and one that is sent to a lost machine fails in every client',
  needs(HAS_DRIVERS && (await canCreateNamespaces()), `network namespaces, ${NEEDED}`, {
    timeout: 300_000,
  }),
  async () => {
    const output = await inNamespaces(
      [process.execPath, 'test/machines/connection/lost-machine.ts'],
      290_000,
    );
    expect(JSON.parse(output)).toEqual({ connected: 16, waiting: [] });
  },
);
