/** A cluster keeps or regains its primary when standbys cannot be promoted, or all machines are slow. */
import { chmodSync, readFileSync, rmSync, statfsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { hangDisk, hangStandbyDisk } from '../../support/lab/hung-disk.ts';
import { Cluster, Lab, type Node, SteadyWriter, waitFor } from '../../support/lab/index.ts';
import { CHECKOUT } from '../../support/lab/lab.ts';
import { LOOPBACK, type Place } from '../../support/lab/place.ts';
import { sampleSettings } from '../../support/lab/sample.ts';
import { needs } from '../../support/needs.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 90_000;
const OWN_MOUNTS = ['unshare', '--user', '--map-current-user', '--keep-caps', '--mount'];
const mounts = await execa({ reject: false })`${OWN_MOUNTS} mount -t tmpfs tmpfs /mnt`;

let lab: Lab;
// Not in afterEach, which would remove the logs before a failure prints them.
beforeEach(async () => {
  await lab?.close();
  lab = Lab.open();
});
afterAll(() => lab.close());

const logOf = (node: Node): string => readFileSync(node.log, 'utf8');

async function tenurectl(node: Node, ...words: string[]): Promise<string> {
  const program = join(CHECKOUT, 'bin', 'tenurectl');
  return (await execa({ reject: false, all: true })`${program} -c ${node.configFile} ${words}`).all;
}

async function allInSync(cluster: Cluster, primary: Node): Promise<void> {
  await waitFor('every standby in /sync', DEADLINE_MS, async () => {
    const members = await cluster.membersSeenBy(primary);
    return (
      members.filter(({ role }) => role === 'quorum_standby').length === cluster.nodes.length - 1
    );
  });
}

async function twoMembers(standbyPlace: Place = LOOPBACK) {
  const place = (name: string): Place => (name === 'n2' ? standbyPlace : LOOPBACK);
  const cluster = await Cluster.create(lab, { nodes: 2, dcs: sampleSettings(), place });
  const [primary, standby] = [cluster.node('n1'), cluster.node('n2')];
  await primary.start();
  await cluster.waitForPrimary();
  await standby.start();
  await cluster.healthy(DEADLINE_MS);
  await allInSync(cluster, primary);
  return { cluster, primary, standby };
}

async function crashUnderWriter(
  cluster: Cluster,
  primary: Node,
  deadlineMs = DEADLINE_MS,
): Promise<SteadyWriter> {
  const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary });
  onTestFinished(() => writer.stop());
  await writer.acknowledges(20, DEADLINE_MS);
  await primary.killPostgres();
  await writer.acknowledges(20, deadlineMs);
  await writer.stop();
  return writer;
}

it(
  'a standby with 10 MB free is no candidate',
  needs(!mounts.failed, 'mount namespaces'),
  async () => {
    const disk = lab.path('n2', 'disk');
    const mount = 'mount -t tmpfs -o size=200m,mode=0700 tmpfs "$0" && exec "$@"';
    const enter = [...OWN_MOUNTS, 'sh', '-c', mount, disk];
    const { cluster, primary, standby } = await twoMembers({ ...LOOPBACK, disk, enter });
    const mounted = `/proc/${standby.daemon?.pid}/root${disk}`;
    const { bavail, bsize } = statfsSync(mounted);
    await execa`fallocate -l ${bavail * bsize - 10 * 1024 * 1024} ${mounted}/filler`;

    const poll = (...words: string[]) =>
      expect.poll(() => tenurectl(primary, ...words), { timeout: DEADLINE_MS, interval: 1000 });
    await poll('doctor').toMatch(/n2: cannot be promoted: its disk is full/);
    await poll('why').toMatch(/its disk is full/);
    const refusal = await primary.rest('/switchover', {
      method: 'POST',
      body: { leader: 'n1' },
      deadlineMs: DEADLINE_MS,
    });
    expect(refusal).toMatchObject({
      status: 412,
      text: expect.stringContaining('its disk is full'),
    });

    const writer = await crashUnderWriter(cluster, primary);
    expect(logOf(primary)).toContain('[lead.restart-in-place]');
    expect(logOf(standby)).not.toContain('the leader key for timeline');

    rmSync(`${mounted}/filler`);
    await waitFor('a switchover', DEADLINE_MS, () =>
      primary.switchOver(DEADLINE_MS).then(() => true),
    );
    await everyRow(writer, standby, DEADLINE_MS);
  },
);

it('a winner that keeps failing makes way for the crashed primary, and then follows it', async () => {
  const { cluster, primary, standby } = await twoMembers();
  // The standby streams into its open segment, but cannot create the first one of a new timeline.
  const wal = join(standby.dataDir, 'pg_wal');
  chmodSync(wal, 0o500);
  const writer = await crashUnderWriter(cluster, primary).finally(() => chmodSync(wal, 0o700));
  expect(logOf(standby)).toMatch(/releasing the leader key \[lead.promote-failed\]/);
  expect((await cluster.healthy(DEADLINE_MS)).name).toBe('n1');
  for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
});

it('a stall of all disks leaves the primary and its unlogged tables', async () => {
  const { cluster, primary, standby } = await twoMembers();
  await primary.query('CREATE UNLOGGED TABLE cache AS SELECT 1 AS id');
  const postmaster = primary.postmaster();
  const ends = [await hangStandbyDisk(lab, standby), await hangDisk(lab, primary)];
  await waitFor('the end of hang_timeout', DEADLINE_MS, () =>
    /\[lead\.(disk-\w+|hung|unreadable)\]/.test(logOf(primary)),
  );
  for (const end of ends) await end();
  await waitFor('a steady leader', DEADLINE_MS, async () =>
    /"rule": ?"(lead|follow).steady"/.test((await primary.rest('/patroni')).text),
  );
  await cluster.healthy(DEADLINE_MS);
  expect(primary.postmaster()).toEqual(postmaster);
  expect(await primary.query('TABLE cache')).toEqual([{ id: 1 }]);
});

it('starved machines end with a primary', { timeout: 5 * DEADLINE_MS }, async () => {
  const flag = join(lab.path('starved'), 'now');
  const env = {
    NODE_OPTIONS: `--import=${join(import.meta.dirname, 'slow-files.mjs')}`,
    SLOW_WHILE: flag,
  };
  const cluster = await Cluster.start(lab, { nodes: 2, dcs: sampleSettings(), env });
  const primary = await cluster.waitForPrimary();
  await allInSync(cluster, primary);
  writeFileSync(flag, '');
  const writer = await crashUnderWriter(cluster, primary, 3 * DEADLINE_MS);
  rmSync(flag);
  expect(cluster.nodes.map(logOf).join('')).toContain('step setSynchronousNames failed');
  await everyRow(writer, await cluster.waitForPrimary(), DEADLINE_MS);
});
