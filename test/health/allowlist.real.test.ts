/** The costly checks in a hand-written cluster whose allowlist keeps the members from writing to each other. */
import { readFileSync } from 'node:fs';
import { expect, it, onTestFinished } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/cluster-status.ts';
import { MEMBER_KEY_HEADER } from '../../src/protocol/health-schemas.ts';
import { Cluster, Lab, type Node, SCALED_TIME } from '../support/lab/index.ts';

const SOON = { timeout: 150_000, interval: 1000 };

async function differsSince(node: Node): Promise<string | undefined> {
  const { health } = JSON.parse((await node.rest('/api/db/status')).text) as ClusterStatus;
  return health?.findings.find(
    ({ id, subject }) => id === 'settings.differ' && subject === 'work_mem',
  )?.since;
}

it('compares the members, remembers since when, and clears after the remedy', {
  timeout: 500_000,
}, async () => {
  const lab = Lab.open();
  onTestFinished(() => lab.close());
  const config = { restapi: { allowlist: ['192.0.2.1'] } };
  const cluster = await Cluster.create(lab, {
    nodes: 2,
    haproxy: false,
    dcs: { ttl: 30, retry_timeout: 10 },
    env: SCALED_TIME,
    config,
  });
  const [n1, n2] = cluster.nodes as [Node, Node];
  await n1.start();
  await cluster.waitForPrimary({ deadlineMs: SOON.timeout });
  n2.configure({ postgresql: { parameters: { work_mem: '9MB' } } });
  await n2.start();
  await expect
    .poll(async () => ((await differsSince(n1)) ?? 'none') === (await differsSince(n2)), SOON)
    .toBe(true);

  const { checks } = JSON.parse((await n2.rest('/api/db/node')).text);
  for (const headers of [{}, { [MEMBER_KEY_HEADER]: checks.keyDigest }])
    expect((await n1.rest('/api/db/node/diagnostics', { headers })).status).toBe(404);

  const since = await differsSince(n1);
  const saved = (node: Node) =>
    JSON.parse(readFileSync(`${node.dataDir}.tenure/findings.json`, 'utf8'));
  const entry = expect.objectContaining({
    finding: expect.objectContaining({ subject: 'work_mem', since }),
  });
  for (const node of [n1, n2]) await expect.poll(() => saved(node), SOON).toContainEqual(entry);
  for (const node of [n2, n1]) await node.stop();
  for (const node of [n1, n2]) await node.start();
  await cluster.healthy(SOON.timeout);
  expect([await differsSince(n1), await differsSince(n2)]).toEqual([since, since]);

  await n2.query("ALTER SYSTEM SET work_mem = '4MB'");
  await n2.query('SELECT pg_reload_conf()');
  await expect.poll(() => differsSince(n1), SOON).toBeUndefined();
});
