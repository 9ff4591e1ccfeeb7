/** docs/recovery/own-data.md: what pg_upgrade leaves has another system identifier. */
import { chmodSync, copyFileSync, cpSync, renameSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { Cluster, guarantee, Lab, PostgresServer } from '../../support/lab/index.ts';
import { expectRefusal, pair, replicates, tellOnFailure } from '../daemon/watching.ts';

const lab = Lab.open();
afterAll(() => lab.close());

it('one node begins anew with other data, and the others copy them', {
  timeout: 120_000,
}, async () => {
  const cluster = await Cluster.start(lab, { nodes: 2, haproxy: false });
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  await primary.rest('/config', { method: 'PATCH', body: { maximum_lag_on_failover: 4321 } });
  await replicates(primary, replica);
  await replica.stop();
  await primary.stop();

  const upgraded = await PostgresServer.start(lab, { name: 'upgraded', ownIdentity: true });
  await upgraded.query('CREATE TABLE kept AS SELECT 1 AS a');
  await upgraded.stop();
  for (const { dataDir } of cluster.nodes) renameSync(dataDir, `${dataDir}.old`);
  cpSync(upgraded.dataDir, primary.dataDir, { recursive: true });
  chmodSync(primary.dataDir, 0o700);
  const settings = 'patroni.dynamic.json';
  copyFileSync(join(`${primary.dataDir}.old`, settings), join(primary.dataDir, settings));
  await guarantee('bad restore', () =>
    expectRefusal(primary, [/belongs to another cluster.*own-data\.md/]),
  );

  // As `tenurectl remove` does.
  const base = `/service/${cluster.scope}/`;
  for (const { key } of await cluster.etcd.list(base)) await cluster.etcd.delete(key);
  await primary.start();
  await cluster.waitForPrimary();
  await replica.start();
  expect(await cluster.healthy()).toBe(primary);
  await guarantee('bad restore', async () =>
    expect(await replica.query('SELECT a FROM kept')).toEqual([{ a: 1 }]),
  );
  expect((await primary.rest('/config')).json).toMatchObject({ maximum_lag_on_failover: 4321 });
});
