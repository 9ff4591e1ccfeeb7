import { expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';
import { HAS_DRIVERS, NEEDED } from './clients.ts';

it(
  'a cluster on IPv6 only is set up, serves each driver, takes backups, and moves its primary',
  needs(HAS_DRIVERS && (await canCreateNamespaces()), `network namespaces, ${NEEDED}`, {
    timeout: 600_000,
  }),
  async () => {
    const script = [process.execPath, 'test/machines/connection/ipv6-only.ts'];
    expect(JSON.parse(await inNamespaces(script, 590_000))).toEqual({});
  },
);
