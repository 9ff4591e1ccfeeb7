import { expect, it } from 'vitest';
import { canCreateNamespaces, inNamespaces } from '../../support/lab/namespaces.ts';
import { needs } from '../../support/needs.ts';
import type { Played } from './routes.ts';

const DEADLINE_MS = 900_000;

it(
  'serves the clients of all routes while one machine or link fails, and holds them in a failover',
  needs(await canCreateNamespaces(), 'network namespaces', { timeout: DEADLINE_MS + 10_000 }),
  async ({ annotate }) => {
    const script = [process.execPath, 'test/machines/routes/routes.ts'];
    const played: Record<string, Played> = JSON.parse(await inNamespaces(script, DEADLINE_MS));
    const all = Object.entries(played);
    for (const [name, { seconds }] of all) await annotate(`${name}: ${JSON.stringify(seconds)}`);
    const names = (text: RegExp) => ({ doctor: [expect.stringMatching(text)] });
    expect(Object.fromEntries(all.map(([name, { seconds: _, ...rest }]) => [name, rest]))).toEqual({
      'its link to the primary': { closed: ['db2'], ...names(/at the link between db1 and db2/) },
      "PostgreSQL's port, in one direction": { closed: ['db2'] },
      "the daemon's port": { closed: ['db2'] },
      'large packets': { closed: ['db2'], ...names(/meet at db2.* Only large packets are lost/) },
      'heavy loss': { closed: ['db2'] },
      "the other standby's port": { closed: [] },
      'a hung HAProxy': { closed: [] },
      'a hung PgBouncer': { closed: [] },
      'a failover': { closed: [] },
    });
  },
);
