/** `tenurectl scan` on a cluster whose members authenticate each other. */
import { expect, it } from 'vitest';
import { tenurectl } from '../../ctl/maintenance/site.ts';
import { relationFile, shortenFile } from '../../support/lab/damage.ts';
import { Cluster, type Node, waitFor, withLab } from '../../support/lab/index.ts';
import { expectEqualCopies } from '../../support/lab/scan.ts';

const DEADLINE_MS = 180_000;

it(
  'passes sound members, and names a table that one of them has lost half of',
  { timeout: 2 * DEADLINE_MS },
  () =>
    withLab(async (lab) => {
      const cluster = await Cluster.create(lab, {
        nodes: 2,
        haproxy: false,
        dcs: { ttl: 60, retry_timeout: 20 },
        config: { restapi: { authentication: { username: 'admin', password: 'the password' } } },
      });
      const [n1, n2] = cluster.nodes as [Node, Node];
      await n1.start();
      await waitFor(
        'a primary',
        DEADLINE_MS,
        async () => (await n1.rest('/primary')).status === 200,
      );
      await n1.query(
        'CREATE TABLE bare WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 20000)',
      );
      await n2.start();
      await waitFor(
        'a standby',
        DEADLINE_MS,
        async () => (await n2.rest('/replica')).status === 200,
      );
      await expectEqualCopies(cluster.nodes, {
        headers: { authorization: `Basic ${btoa('admin:the password')}` },
      });
      expect(await tenurectl(lab, n1, 'scan')).toMatchObject({
        code: 0,
        output: expect.stringMatching(/n1: passed \(.* compared with n2\).*n2: passed/s),
      });
      expect(await tenurectl(lab, n1, 'scan', 'n9')).toMatchObject({
        code: 1,
        output: expect.stringContaining('n9 is not a member'),
      });

      await shortenFile(await relationFile(n2, 'bare'));
      const { code, output } = await tenurectl(lab, n1, 'scan', 'n2', '-f', 'json');
      expect([code, JSON.parse(/^\[.*/m.exec(output)?.[0] ?? '')]).toMatchObject([
        1,
        [
          {
            member: 'n2',
            outcome: 'damaged',
            damaged: [{ kind: 'short-file', relation: 'public.bare in database postgres' }],
          },
        ],
      ]);
    }),
);
