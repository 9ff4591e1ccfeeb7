import { expect, it, onTestFinished } from 'vitest';
import { Cluster, guarantee, Lab, type Node, SteadyWriter } from '../../support/lab/index.ts';
import { tellOnFailure } from '../daemon/watching.ts';

it("elects the only survivor of the leader's zone, with every commit", async () => {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const dcs = {
    ttl: 15,
    retry_timeout: 5,
    synchronous_mode: 'quorum',
    tenure: { synchronous_cross_zone: true },
  };
  const cluster = await Cluster.create(lab, {
    haproxy: false,
    dcs,
    config: { tags: { zone: 'a' } },
  });
  tellOnFailure(cluster.nodes);
  const [leader, local, remote] = cluster.nodes as [Node, Node, Node];
  remote.configure({ tags: { zone: 'b' } });
  await leader.start();
  await cluster.waitForPrimary();
  await Promise.all([local.start(), remote.start()]);
  await cluster.healthy(120_000);
  const selection = async (): Promise<unknown> => ({
    ...JSON.parse((await cluster.etcd.get('/service/demo/sync'))?.value ?? '{}'),
    ...(await leader.query('SHOW synchronous_standby_names'))[0],
  });
  await expect
    .poll(selection, { timeout: 60_000, interval: 200 })
    .toMatchObject({ sync_standby: 'n3', synchronous_standby_names: 'ANY 1 ("n3")' });

  const writer = await SteadyWriter.start({ port: leader.postgresPort });
  onTestFinished(() => writer.stop());
  await writer.acknowledges(50);
  await Promise.all([leader.killEverything(), local.killEverything()]);
  await writer.stop();

  expect(await cluster.waitForPrimary()).toBe(remote);
  const client = await remote.connect();
  onTestFinished(() => client.end());
  await guarantee('lost commit', async () => expect(await writer.missing(client)).toEqual([]));
  await guarantee('no recovery', () => client.query('CREATE TABLE after_failover ()'));
}, 300_000);
