/** The monitoring routes, the metrics and the audit log of one cluster, through the death of its primary. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Cluster, guarantee, Lab, type Node } from '../../support/lab/index.ts';
import { logged, logMark, pair, tellOnFailure } from '../daemon/watching.ts';

const WAIT = { timeout: 60_000, interval: 500 };
const lsn = expect.stringMatching(/^[0-9A-F]+\/[0-9A-F]+$/);
const time = expect.stringMatching(/^\d{4}-\d\d-\d\dT/);

let lab: Lab;
let cluster: Cluster;
beforeAll(async () => {
  lab = Lab.open();
  const config = { restapi: { authentication: { username: 'admin', password: 'opensesame' } } };
  cluster = await Cluster.start(lab, { nodes: 2, haproxy: false, config, dcs: { ttl: 20 } });
}, 180_000);
afterAll(() => lab.close());

const get = (node: Node, path: string): ReturnType<Node['rest']> =>
  node.rest(path, { deadlineMs: 10_000 });

async function post(node: Node, path: string, body?: object): Promise<string> {
  const headers = { authorization: `Basic ${btoa('admin:opensesame')}` };
  const { status, text } = await node.rest(path, {
    method: 'POST',
    body,
    headers,
    deadlineMs: 90_000,
  });
  return `${status} ${text}`;
}

async function shows(node: Node, path: string, json: object, status = 200): Promise<void> {
  await expect.poll(() => get(node, path), WAIT).toMatchObject({ status, json });
}

/** Ignores labels: with two members, each metric used here has one sample. */
async function exposes(node: Node, expected: Record<string, number>): Promise<void> {
  const scrape = async (): Promise<object> => {
    const samples = (await get(node, '/metrics')).text.matchAll(/^(\w+)\{.*\} (\S+)$/gm);
    return Object.fromEntries([...samples].map(([, name, value]) => [name, Number(value)]));
  };
  await expect.poll(scrape, WAIT).toMatchObject(expected);
}

it('follows a forwarded restart, a triggered switchover, a death and a recovery', async () => {
  tellOnFailure(cluster.nodes);
  const { primary: first, replica: second } = await pair(cluster);
  const [firstLog, secondLog] = [logMark(first), logMark(second)];
  expect(await post(first, `/api/db/members/${second.name}/restart`)).toMatch(/^200 restarted/);
  await logged(second, secondLog, /restart from \S+ for \S+ user "admin" succeeded: 200/);
  await guarantee('no recovery', () =>
    shows(second, '/api/db/health', {
      status: 'healthy',
      database: {
        master: { in_recovery: false, master_time: time, wal_lsn: lsn },
        replica: { in_recovery: true, replica_time: time, wal_replay_lsn: lsn },
      },
    }),
  );
  await shows(second, '/api/db/replication/lag', { replicas: [{ sent_lsn: lsn, lag_bytes: 0 }] });
  await exposes(second, { failover_total: 0, tenure_replication_lag_seconds: 0 });

  expect(await post(first, '/failover/trigger', { reason: 'drill' })).toBe(
    `200 Successfully switched over to "${second.name}"`,
  );
  await logged(first, firstLog, /trigger from \S+ user "admin" succeeded: 200 .*reason: drill/);
  await cluster.healthy();
  await shows(first, '/api/db/replication/lag', { replicas: [{ name: first.name, lag_bytes: 0 }] });

  await second.killEverything();
  await shows(first, '/failover/health', { status: 'unhealthy' }, 503);
  await exposes(first, { failover_primary_healthy: 0, failover_state: 1 });
  await guarantee('no recovery', async () =>
    expect(await post(first, '/failover/trigger')).toContain(
      `200 Successfully failed over to "${first.name}"`,
    ),
  );
  await shows(first, '/failover/status', {
    primary: { name: first.name, healthy: true },
    standbys: [{ healthy: false, downSince: time, promotionEligible: false }],
  });
  await shows(first, '/failover/history', {
    history: [{ kind: 'failover' }, { kind: 'switchover' }],
  });
  await exposes(first, { failover_total: 1, failover_standby_healthy: 0 });

  const before = (await get(first, '/failover/metrics')).json as { totalRecoveries: number };
  await second.start();
  await cluster.healthy();
  await expect
    .poll(() => post(first, '/failover/check-health'), WAIT)
    .toContain('"status": "healthy"');
  await exposes(first, { failover_recoveries_total: before.totalRecoveries + 1 });
}, 300_000);
