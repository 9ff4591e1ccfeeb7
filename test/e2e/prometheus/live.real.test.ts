/** Prometheus watches one real cluster through a series of incidents. The tests run in order. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  SCALED_TIME,
  waitFor,
} from '../../support/lab/index.ts';
import { instanceOf, startPrometheus } from './prometheus.ts';
import { DASHBOARD, QUERIES, RULES, selectorsOf } from './shipped.ts';

const POLL = { timeout: 60_000, interval: 250 };
let lab: Lab;
let cluster: Cluster;
let prometheus: Awaited<ReturnType<typeof startPrometheus>>;
let archiveWorks: string;

beforeAll(async () => {
  lab = Lab.open();
  archiveWorks = join(lab.folder, 'archive-works');
  const parameters = { archive_mode: 'on', archive_command: `test -f ${archiveWorks}` };
  const dcs = { ttl: 10, retry_timeout: 4, synchronous_mode: true, postgresql: { parameters } };
  cluster = await Cluster.create(lab, { nodes: 2, haproxy: false, dcs, env: SCALED_TIME });
  prometheus = await startPrometheus(lab, cluster.nodes);
  await cluster.startDaemons();
  await cluster.healthy();
});
afterAll(() => lab.close());

const query = (expr: string) =>
  prometheus.query(expr.replaceAll('$cluster', 'demo').replaceAll('$__rate_interval', '10s'));
const expectAlert = (name: string) => expect.poll(() => prometheus.firing(name), POLL);
const expectPanel = (title: string) =>
  expect.poll(() => query(QUERIES.find((one) => one.title === title)?.expr ?? ''), POLL);

async function roles(): Promise<{ primary: Node; standby: Node }> {
  const primary = await cluster.healthy();
  const standby = await guarantee('no recovery', () =>
    waitFor('a synchronous standby', POLL.timeout, async () =>
      (await cluster.members())?.find(({ role }) => role === 'sync_standby'),
    ),
  );
  return { primary, standby: cluster.node(standby.name) };
}

it('a failing archive_command fires an alert that names the member', async () => {
  const { primary } = await roles();
  await primary.query('CREATE TABLE t (); SELECT pg_switch_wal()');
  await expectAlert('TenureArchiveFailing').toEqual([
    `WAL archiving fails on ${primary.name} of demo.`,
  ]);
  await expectAlert('TenureFinding').toContain(
    `Cluster demo has the finding archive.failing on ${primary.name}.`,
  );
  expect(await query('ALERTS{id="archive.failing",severity="critical"}')).not.toEqual([]);
});

it('every query of the dashboard returns data with the labels of its legend', async () => {
  for (const { title, expr, legendFormat } of QUERIES) {
    // This cluster has no backups.
    if (expr.includes('tenure_backup_')) {
      expect(await query(expr)).toEqual([]);
      continue;
    }
    const samples = await waitFor(
      `data for "${title}": ${expr}`,
      POLL.timeout,
      async () => {
        const found = await query(expr);
        return found.length > 0 && found;
      },
      POLL.interval,
    );
    // Only some findings have a member or a subject.
    for (const label of legendFormat.match(/(?<=\{\{)\w+/g) ?? [])
      if (label !== 'member' && label !== 'subject')
        expect(samples[0]?.labels, title).toHaveProperty(label);
  }
  const variable = DASHBOARD.templating.list.find(({ name }) => name === 'cluster')?.query ?? '';
  const values = await query(
    variable.replace(/^label_values\((.+), (\w+)\)$/, 'group by ($2) ($1)'),
  );
  expect(values).toEqual([{ labels: { cluster: 'demo' }, value: 1 }]);
});

it('the daemons report every metric of the rules and the dashboard', async () => {
  const selectors = [...RULES, ...QUERIES]
    .flatMap(({ expr }) => selectorsOf(expr))
    // This cluster has no backups; test/backup covers their metrics.
    .filter((one) => !one.startsWith('tenure_backup_'));
  for (const metric of new Set(selectors.map((one) => one.replace(/\{.*/, ''))))
    await expect.poll(() => query(metric), { ...POLL, message: metric }).not.toEqual([]);
});

it('no alert is left once the archive works', async () => {
  writeFileSync(archiveWorks, '');
  const { primary, standby } = await roles();
  // A new file wakes the archiver, which otherwise waits a minute after three failures.
  await primary.query('DROP TABLE t; SELECT pg_switch_wal()');
  // Renewals may really be slow on a loaded machine, and this cluster has other findings, such as its open API.
  const left = 'ALERTS{alertname!="TenureSlowLeaseRenewals",id=~"|archive.*"}';
  await expect.poll(() => query(left), POLL).toEqual([]);
  await expectPanel('Primary').toEqual([{ labels: { name: primary.name }, value: 1 }]);
  await expectPanel('Roles').toContainEqual({
    labels: { instance: instanceOf(primary) },
    value: 4,
  });
  await expectPanel('Roles').toContainEqual({
    labels: { instance: instanceOf(standby) },
    value: 3,
  });
});

it('neither a switchover nor the restart of a daemon counts as a failover', async () => {
  const { primary, standby } = await roles();
  const body = { leader: primary.name, candidate: standby.name };
  const answer = await primary.rest('/switchover', {
    method: 'POST',
    body,
    deadlineMs: POLL.timeout,
  });
  await guarantee('no recovery', () => expect(answer.status, answer.text).toBe(200));
  await cluster.healthy();
  await primary.stop();
  await expectAlert('TenureNoSynchronousStandby').toHaveLength(1);
  await expectAlert('TenureMemberDown').toEqual([
    `Member ${primary.name} of demo is down or unreachable.`,
  ]);
  await primary.start();
  await guarantee('no recovery', async () => {
    await expect.poll(() => query('tenure_switchovers_total == 1'), POLL).toHaveLength(2);
    await expectAlert('TenureNoSynchronousStandby').toEqual([]);
  });
  expect(await query('max_over_time(ALERTS{alertname="TenureFailoverOccurred"}[1h])')).toEqual([]);
});

it("the primary's death fires one alert for the failover", async () => {
  const { primary, standby } = await roles();
  await primary.killEverything();
  await guarantee('no recovery', async () => {
    await expectAlert('TenureFailoverOccurred').toEqual([
      'Cluster demo had an unplanned failover.',
    ]);
    await expectPanel('Primary').toEqual([{ labels: { name: standby.name }, value: 1 }]);
    await expectAlert('TenurePrimaryDown').toEqual([]);
  });
});

it('a stopped primary fires an alert, and so does the loss of the last daemon', async () => {
  const primary = await cluster.waitForPrimary();
  await primary.rest('/config', {
    method: 'PATCH',
    body: { pause: true },
    deadlineMs: POLL.timeout,
  });
  await expectPanel('Automatic failover').toMatchObject([{ value: 1 }]);
  await primary.killPostgres();
  await expectAlert('TenurePrimaryDown').toEqual(['Cluster demo has no working primary.']);
  await primary.killEverything();
  await expectAlert('TenurePrimaryDown').toEqual([]);
  await expectAlert('TenureAllDown').toEqual(['All members of demo are down or unreachable.']);
  await expectPanel('Primary').toEqual([{ labels: { name: 'None' }, value: 0 }]);
  await expectPanel('Members down').toMatchObject([{ value: 2 }]);
  expect(await query('ALERTS{alertname="TenureMemberDown"}')).toEqual([]);
});
