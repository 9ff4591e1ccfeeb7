/** A slip in the namespace, or another etcd, found by the former leader's next daemon: no second primary (S1). */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, expect, it } from 'vitest';
import { Cluster, guarantee, Lab } from '../../support/lab/index.ts';
import { logged, logMark, pair, tellOnFailure } from '../daemon/watching.ts';

const lab = Lab.open();
afterAll(() => lab.close());

/** In the lab ttl is 5 s and loop_wait 1 s: a store that was emptied gets so long, and an election some seconds more. */
const LED_BY_THEN_MS = 15_000;

it('a former leader that is started with another namespace does not lead there', {
  timeout: 120_000,
}, async () => {
  const cluster = await Cluster.start(lab, { nodes: 2, haproxy: false });
  tellOnFailure(cluster.nodes);
  const { primary, replica } = await pair(cluster);
  expect(await primary.stop()).toMatchObject({ code: 0 });
  await cluster.waitForPrimary();

  primary.configure({ namespace: '/slip/' });
  const mark = logMark(primary);
  await primary.start();
  await logged(primary, mark, new RegExp(`${replica.name} replaced this member as the leader`));
  await sleep(LED_BY_THEN_MS);
  await guarantee('two writers', async () =>
    expect(await cluster.primaries()).toEqual([replica.name]),
  );
  await primary.stop();

  primary.configure({ namespace: '/service/' });
  await primary.start();
  expect((await cluster.healthy()).name).toBe(replica.name);
});
