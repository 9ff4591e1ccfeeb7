import { beforeEach, expect, test } from 'vitest';
import { type Ask, listen, Scene, said } from '../operating.ts';
import { AT, clusterStatus, down, leader, standby } from './statuses.ts';

let scene: Scene;
let ask: Ask;
beforeEach(async () => {
  scene = new Scene();
  scene.status = clusterStatus({
    state: 'degraded',
    members: [leader(), down(standby('n2')), standby('n3')],
  });
  ({ ask } = await listen(scene));
});

const get = async (path: string): Promise<unknown> => JSON.parse((await ask('GET', path)).text);

test('/api/db/health shows each server, and a replica that answers', async () => {
  const replica = { name: 'n3', in_recovery: true, replica_time: AT, wal_replay_lsn: '0/10' };
  expect(await get('/api/db/health')).toMatchObject({
    timestamp: AT,
    database: {
      type: 'postgresql',
      master: { in_recovery: false, master_time: AT, wal_lsn: '0/40' },
      replica,
      replicas: [{ in_recovery: null, stale: 'connection refused' }, replica],
    },
  });
});

test.each([
  ['all is well', {}, 200, 'healthy'],
  ['a failover is complete', { state: 'failover_complete' }, 200, 'healthy'],
  [
    'the old primary is still down',
    { state: 'failover_complete', members: [leader(), down(standby('n2'))] },
    200,
    'degraded',
  ],
  ['the state is unknown', { state: 'unknown' }, 200, 'degraded'],
  ['there is no leader', { leader: null }, 503, 'unhealthy'],
  ['the leader is down', { members: [down(leader())] }, 503, 'unhealthy'],
  ['the leader is in recovery', { members: [standby('n1')] }, 503, 'unhealthy'],
] as const)('health when %s', async (_when, changes, code, status) => {
  scene.status = clusterStatus(changes);
  for (const path of ['/api/db/health', '/failover/health']) {
    expect(await get(path)).toMatchObject({ status });
    expect((await ask('HEAD', path)).status).toBe(code);
  }
  expect((await ask('GET', '/failover/status')).status).toBe(200);
});

test('lag and connections are null, not 0, when unknown', async () => {
  expect(await get('/api/db/replication/lag')).toMatchObject({
    replicas: [
      { lag_bytes: null, lag_seconds: null },
      {
        sent_lsn: '0/38',
        write_lsn: '0/30',
        flush_lsn: '0/20',
        replay_lsn: '0/10',
        lag_bytes: 48,
        lag_seconds: 0.25,
      },
    ],
  });
  expect(await get('/api/db/connections')).toMatchObject({
    nodes: [{ used: 7, maximum: 100, by_state: { idle: 5 } }, { used: null }, { used: 7 }],
  });
});

test.each(['/failover/status', '/api/db/failover/status'])(
  '%s explains ineligibility',
  async (path) => {
    expect(await get(path)).toMatchObject({
      state: 'degraded',
      primary: { healthy: true, lastHealthCheck: AT, responseTime: 4, downSince: null },
      standbys: [
        { failureCount: 3, downSince: AT, promotionEligible: false, reason: 'does not answer' },
        { promotionEligible: true, reason: null },
      ],
    });
  },
);

test('history and metrics tell failovers from switchovers', async () => {
  expect(await get('/failover/history?kind=failover&limit=1')).toMatchObject({
    history: [{ timeline: 3 }],
    total: 2,
  });
  expect(await get('/failover/metrics')).toMatchObject({
    totalFailovers: 2,
    averageFailoverMs: 400,
    healthyStandbys: 1,
  });
});

test.each(['limit=0', 'limit=-1', 'limit=1.5', 'limit=', 'limit=1&limit=2', 'kind=x'])(
  'history names the bad parameter in %s',
  async (query) => {
    const named = expect.stringContaining(`${query.split('=')[0]} must be`);
    expect(said(await ask('GET', `/failover/history?${query}`))).toEqual([400, named]);
  },
);

test('only check-health forces a collection', async () => {
  expect((await ask('GET', '/metrics')).text).toContain('\nfailover_state{');
  const health = await get('/failover/health');
  expect(JSON.parse((await ask('POST', '/failover/check-health')).text)).toEqual(health);
  expect(scene.freshChecks).toBe(1);
});

test.each(['/failover', '/failover/trigger', '/api/db/health/x', '/api/db/members/n1/restart'])(
  'GET %s stays a health check',
  async (path) => {
    expect(await get(path)).toHaveProperty('patroni.name', 'n1');
  },
);

test('history refuses an unknown parameter', async () => {
  expect(said(await ask('GET', '/failover/history?limt=1'))).toEqual([
    400,
    expect.stringContaining('limt'),
  ]);
});

test.each([1, 2])('the average omits failovers that lack their first %i phases', async (count) => {
  const failovers = scene.status.failovers.map((one) => ({
    ...one,
    phases: one.phases.slice(count),
  }));
  scene.status = clusterStatus({ failovers });
  expect(await get('/failover/metrics')).toMatchObject({ averageFailoverMs: null });
});
