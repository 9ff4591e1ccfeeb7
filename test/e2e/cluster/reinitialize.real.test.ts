/** What the daemon deletes on its own, and what only a reinitialize does. */
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, guarantee, Lab, type Node } from '../../support/lab/index.ts';
import { logged, logMark, pair, replicates, tellOnFailure } from '../daemon/watching.ts';

let lab: Lab;
let cluster: Cluster;
beforeAll(async () => {
  lab = Lab.open();
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs: { ttl: 20 } });
}, 90_000);
afterAll(() => lab.close());

async function reinitialize(node: Node): Promise<void> {
  const mark = logMark(node);
  const request = { method: 'POST', body: { force: true }, deadlineMs: 30_000 };
  expect(await node.rest('/reinitialize', request)).toMatchObject({ status: 200 });
  await guarantee('no recovery', () => logged(node, mark, /reinitialized from/));
  await replicates(await cluster.healthy(), node);
}

it('a forced reinitialize cancels a rewind that hangs', async () => {
  tellOnFailure(cluster.nodes);
  const { replica } = await pair(cluster);
  const hanging = join(lab.folder, 'pg_rewind');
  writeFileSync(hanging, '#!/bin/sh\necho "pg_rewind: need to copy 1 MB" >&2\nexec sleep 100\n', {
    mode: 0o755,
  });
  await replica.kill();
  await replica.query('SELECT pg_promote()');
  await replica.killPostgres();
  replica.configure({ postgresql: { bin_name: { pg_rewind: hanging } } });
  const mark = logMark(replica);
  await replica.start();
  await logged(replica, mark, /rewind .* in progress: pg_rewind/);
  await reinitialize(replica);
});

it('a half-rewound data directory is moved aside, and a left-over waldir waits for a reinitialize', async () => {
  tellOnFailure(cluster.nodes);
  const { replica } = await pair(cluster);
  const stateDir = `${replica.dataDir}.tenure`;
  await replica.stop();
  writeFileSync(join(stateDir, 'work.json'), JSON.stringify({ kind: 'rewind' }));
  replica.configure({ postgresql: { basebackup: [{ waldir: join(lab.folder, 'wal') }] } });
  const mark = logMark(replica);
  await replica.start();
  await guarantee('no recovery', () => logged(replica, mark, /replica has been created/));
  await replicates(await cluster.healthy(), replica);
  expect(mark.since()).toContain('a rewind was interrupted, so');
  expect(readdirSync(stateDir)).not.toContain('work.json');

  await replica.stop();
  rmSync(replica.dataDir, { recursive: true });
  await replica.start();
  await guarantee('lost commit', () => logged(replica, mark, /is not empty.*tenurectl reinit/));
  await reinitialize(replica);
  await guarantee('lost commit', () =>
    expect(readdirSync(stateDir).filter((name) => name.startsWith('failed-rewind.'))).toHaveLength(
      1,
    ),
  );
});
