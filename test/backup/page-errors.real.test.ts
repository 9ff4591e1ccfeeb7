/** From release 2.60 on, pgBackRest fails by default at a backup with an invalid page. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { tenurectl } from '../ctl/maintenance/site.ts';
import { Cluster, Node, waitFor, withLab } from '../support/lab/index.ts';

const DEADLINE_MS = 180_000;

it(
  'restores the only backup with a warning, although it has an invalid page',
  { timeout: 2 * DEADLINE_MS },
  () =>
    withLab(async (lab) => {
      const backup = {
        repository: join(lab.folder, 'repository'),
        schedule: { full: 0, incremental: 0, verify: 0 },
      };
      const config = {
        bootstrap: { initdb: ['data-checksums', { 'wal-segsize': 1 }] },
        tenure: { backup },
      };
      const cluster = await Cluster.create(lab, {
        nodes: 1,
        haproxy: false,
        dcs: { ttl: 60, retry_timeout: 20 },
        config,
      });
      const node = cluster.node('n1');
      await node.start();
      await waitFor(
        'a primary',
        DEADLINE_MS,
        async () => (await node.rest('/primary')).status === 200,
      );
      await node.query("CREATE TABLE t AS SELECT 'sound' AS word");
      await node.query('CHECKPOINT');
      const [{ file } = {}] = await node.query("SELECT pg_relation_filepath('t') AS file");
      const page = readFileSync(join(node.dataDir, file));
      page.write('wrong', page.indexOf('sound'));
      writeFileSync(join(node.dataDir, file), page);
      const damage = `invalid page checksums in ${file}`;
      await expect
        .poll(async () => (await tenurectl(lab, node, 'backup', 'create')).output, {
          timeout: DEADLINE_MS,
        })
        .toContain(damage);

      const copy = await Node.create(lab, {
        scope: 'copy',
        name: 'copy',
        etcdHosts: cluster.etcd.hosts,
        config,
      });
      const { code, output } = await tenurectl(
        lab,
        copy,
        'backup',
        'restore',
        '--from',
        'demo',
        '--end',
      );
      expect([code, output]).toEqual([0, expect.stringContaining(damage)]);
      expect(readFileSync(join(copy.dataDir, file)).includes('wrong')).toBe(true);
    }),
);
