/** A standby whose files have lost their end takes the backup. All its remaining pages are valid. */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { tenurectl } from '../ctl/maintenance/site.ts';
import { relationFile, shortenFile } from '../support/lab/damage.ts';
import { Cluster, type Node, waitFor, withLab } from '../support/lab/index.ts';

const DEADLINE_MS = 180_000;
const ROWS = 'WITH (autovacuum_enabled = off) AS SELECT generate_series(1, 20000) AS n';

it(
  'fails the verification of a backup with half a table, with an index or without',
  { timeout: 3 * DEADLINE_MS },
  () =>
    withLab(async (lab) => {
      const backup = {
        repository: join(lab.folder, 'repository'),
        port: await lab.port(),
        schedule: { full: 0, incremental: 0, verify: 0 },
      };
      const cluster = await Cluster.create(lab, {
        nodes: 2,
        haproxy: false,
        dcs: { ttl: 60, retry_timeout: 20 },
        config: {
          bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
          tenure: { backup },
        },
      });
      const [n1, n2] = cluster.nodes as [Node, Node];
      await n1.start();
      await waitFor(
        'a primary',
        DEADLINE_MS,
        async () => (await n1.rest('/primary')).status === 200,
      );
      await n1.query(
        `CREATE TABLE keyed ${ROWS}; ALTER TABLE keyed ADD PRIMARY KEY (n); CREATE TABLE bare ${ROWS}`,
      );
      await n1.query('CHECKPOINT');
      await n2.start();
      await waitFor(
        'a standby',
        DEADLINE_MS,
        async () => (await n2.rest('/replica')).status === 200,
      );
      for (const table of ['keyed', 'bare']) await shortenFile(await relationFile(n2, table));

      await expect
        .poll(async () => (await tenurectl(lab, n1, 'backup', 'create')).code, {
          timeout: DEADLINE_MS,
        })
        .toBe(0);
      const { code, output } = await tenurectl(lab, n1, 'backup', 'verify');
      expect(output).toContain('taken on n2, is damaged');
      for (const table of ['keyed', 'bare'])
        expect(output).toMatch(
          new RegExp(`public.${table} in database postgres: \\S+ is too short`),
        );
      expect(code).toBe(1);
    }),
);
