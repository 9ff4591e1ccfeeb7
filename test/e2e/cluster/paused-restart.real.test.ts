/** `POST /restart` in pause, where nothing else starts a server or gives it its primary back. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Cluster, guarantee, Lab, type Node, waitFor } from '../../support/lab/index.ts';

const DEADLINE_MS = 60_000;
let lab: Lab;
let cluster: Cluster;
let primary: Node;
let standby: Node;

const says = (node: Node, text: string) =>
  waitFor(`${node.name} to say "${text}"`, DEADLINE_MS, async () =>
    (await node.rest('/patroni')).text.includes(text),
  );
const restart = () =>
  standby.rest('/restart', { method: 'POST', body: {}, deadlineMs: DEADLINE_MS });
const streams = () =>
  guarantee('no recovery', () =>
    waitFor('the standby to stream', DEADLINE_MS, async () => {
      const found = await standby.query(
        "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'",
      );
      return found.length === 1;
    }),
  );

beforeAll(async () => {
  lab = Lab.open();
  const dcs = { ttl: 60, loop_wait: 1, retry_timeout: 10 };
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, dcs });
  primary = await cluster.healthy(DEADLINE_MS);
  standby = cluster.others(primary.name)[0] as Node;
  await primary.rest('/config', {
    method: 'PATCH',
    body: { pause: true },
    deadlineMs: DEADLINE_MS,
  });
  await Promise.all([says(primary, 'paused.keep'), says(standby, 'paused.follow')]);
}, 180_000);
afterAll(() => lab.close());

test('starts a standby that has crashed', async () => {
  await standby.killPostgres();
  await says(standby, 'not started automatically');
  await guarantee('no recovery', async () =>
    expect((await restart()).text).toBe('restarted successfully'),
  );
  await streams();
});

test('leaves a standby with the primary whose daemon and key are gone', async () => {
  await primary.stop(DEADLINE_MS);
  await cluster.etcd.delete('/service/demo/leader');
  await says(standby, 'there is no leader');
  expect((await restart()).text).toContain('would not reconnect');
  await streams();
});
