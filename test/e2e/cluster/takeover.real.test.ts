/** Takeovers on three real nodes (rule S13). The ttl outlasts the file, so no failover here is due to a lease. */

import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { FAST_FAILOVER } from '../../../src/machines/daemon/config.ts';
import type { ClusterStatus } from '../../../src/protocol/cluster-status.ts';
import { flushArchiver, WalArchive } from '../../support/lab/archive.ts';
import {
  CHECKOUT,
  Cluster,
  connect,
  guarantee,
  Lab,
  type Node,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { processesIn, signalAll } from '../../support/lab/processes.ts';
import { run } from '../../support/lab/run.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 90_000;
const PREFIX = '/service/takeover';
let lab: Lab;
let cluster: Cluster;
let archive: WalArchive;

beforeAll(async () => {
  lab = Lab.open();
  const tenure = { ...FAST_FAILOVER, takeover_limit: 3 };
  archive = new WalArchive(lab);
  const postgresql = { parameters: archive.parameters };
  const dcs = { ttl: 600, retry_timeout: 10, synchronous_mode: 'quorum', tenure, postgresql };
  cluster = await Cluster.start(lab, { scope: 'takeover', dcs });
}, 180_000);
afterAll(() => lab.close());

async function statusOf(node: Node): Promise<ClusterStatus> {
  return (await node.rest('/api/db/status', { deadlineMs: 10_000 })).json as ClusterStatus;
}

/** Returns the primary once all members stream and `/sync` lists so many standbys. */
async function ready(standbys: number): Promise<Node> {
  const primary = await cluster.healthy(DEADLINE_MS);
  await waitFor(`${standbys} synchronous standbys`, DEADLINE_MS, async (seen) => {
    const { value = '{}' } = (await cluster.etcd.get(`${PREFIX}/sync`)) ?? {};
    seen(value);
    return (
      (JSON.parse(value) as { sync_standby?: string }).sync_standby?.split(',').length === standbys
    );
  });
  return primary;
}

/** Returns the new primary once it acknowledges commits and has all earlier ones. */
async function replace(old: Node, table: string, fault: () => unknown): Promise<Node> {
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, table });
  try {
    await writer.acknowledges(20);
    await fault();
    const next = await guarantee('no recovery', () =>
      waitFor('a commit on another member', DEADLINE_MS, () =>
        cluster
          .others(old.name)
          .find(({ postgresPort }) => writer.acknowledged.at(-1)?.server === postgresPort),
      ),
    );
    await writer.stop();
    await everyRow(writer, next, DEADLINE_MS);
    return next;
  } finally {
    await writer.stop();
  }
}

it('keeps a leader whose programs stand still for 4 s, or of which only one answers', {
  timeout: 300_000,
}, async () => {
  const primary = await ready(2);
  const [standby = primary] = cluster.others(primary.name);
  // Nothing marks the absence of a takeover, so the fault has to outlast takeover_after.
  const staysLeader = async (): Promise<void> => {
    await standby.query('SELECT pg_sleep(4)');
    expect(await cluster.etcd.list(`${PREFIX}/tenure/votes/`)).toEqual([]);
    expect((await cluster.etcd.get(`${PREFIX}/leader`))?.value).toBe(primary.name);
  };
  const session = await connect({ port: cluster.haproxy.ports.primary, statementMs: DEADLINE_MS });
  onTestFinished(() => session.end());
  await session.query('CREATE TABLE stalled (id int)');
  const thaw = primary.freeze();
  const commit = session.query('INSERT INTO stalled VALUES (1)');
  await staysLeader().finally(thaw);
  expect((await commit).rowCount).toBe(1);
  expect(await ready(2)).toBe(primary);

  const server = primary.postgresProcesses();
  signalAll(server, 'SIGSTOP');
  await staysLeader().finally(() => signalAll(server, 'SIGCONT'));
  await primary.kill();
  await staysLeader();
  await primary.start();
});

it('replaces a killed leader in quorum mode, and records why', { timeout: 300_000 }, async () => {
  const old = await ready(2);
  const next = await replace(old, 'killed', () => old.killEverything());
  const record = await waitFor('the failover record', DEADLINE_MS, async () =>
    (await statusOf(next)).failovers.find(({ kind }) => kind === 'failover'),
  );
  expect(record).toMatchObject({ from: old.name, to: next.name });
  expect(record.cause).toMatch(/^takeover: PostgreSQL and the daemon of n\d /);
  expect(record.phases.map(({ name }) => name)).toEqual(['detection', 'election', 'promotion']);
  await old.start();
});

it('replaces a frozen leader, which then acknowledges nothing and rejoins', {
  timeout: 300_000,
}, async () => {
  const old = await ready(2);
  const next = await replace(old, 'frozen', () => signalAll(processesIn(old.folder), 'SIGSTOP'));
  expect(readFileSync(next.log, 'utf8')).toContain('do not answer within hang_timeout');
  signalAll(old.postgresProcesses(), 'SIGCONT');
  const client = await old.connect({ statementMs: DEADLINE_MS, applicationName: 'late' });
  client.on('error', () => undefined);
  const commit = client.query('INSERT INTO frozen (id) VALUES (-1)').then(
    () => 'acknowledged',
    () => 'failed',
  );
  const waiting =
    "SELECT FROM pg_stat_activity WHERE application_name = 'late' AND wait_event = 'SyncRep'";
  await guarantee('two writers', () =>
    waitFor('a commit that waits', DEADLINE_MS, async () => (await old.query(waiting)).length > 0),
  );
  // Its daemon cannot report this segment, which a restore would replay for want of a newer one.
  await flushArchiver(old);
  await guarantee('bad restore', () =>
    waitFor('a segment of the new timeline in the archive', DEADLINE_MS, () =>
      readdirSync(archive.folder).some((name) => /^00000003[\dA-F]{16}$/.test(name)),
    ),
  );
  signalAll(processesIn(old.folder), 'SIGCONT');
  await guarantee('two writers', async () => expect(await commit).toBe('failed'));
  expect((await ready(2)).name).toBe(next.name);
  await guarantee('two writers', async () =>
    expect(await old.query('SELECT FROM frozen WHERE id = -1')).toEqual([]),
  );
});

it('replaces a killed leader in strict priority mode, which uses up the budget', {
  timeout: 300_000,
}, async () => {
  const body = { synchronous_mode: true, synchronous_mode_strict: true };
  await (await ready(2)).rest('/config', { method: 'PATCH', body, deadlineMs: DEADLINE_MS });
  const old = await ready(1);
  const next = await replace(old, 'strict', () => old.killEverything());
  const why = (): Promise<string> =>
    run([join(CHECKOUT, 'bin', 'tenurectl'), '-c', next.configFile, 'why', next.name]);
  await expect
    .poll(why, { timeout: DEADLINE_MS })
    .toMatch(/Takeover: not possible.*takeover_limit is reached/);
});
