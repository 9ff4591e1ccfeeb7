/** "With hand-written files" of docs/guide/upgrades.md, from the release that scripts/build/upgrade-test.sh has built. */
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { execa } from 'execa';
import { afterAll, beforeEach, expect, it, onTestFinished } from 'vitest';
import { RecordFile } from '../../../src/base/record-file.ts';
import { FAST_FAILOVER } from '../../../src/machines/daemon/config.ts';
import { extract } from '../../ctl/report/reports.ts';
import {
  CHECKOUT,
  Cluster,
  Lab,
  type Node,
  SteadyWriter,
  waitFor,
} from '../../support/lab/index.ts';
import { guardIs } from '../cluster/guarded.ts';
import { everyRow } from '../cluster/rows.ts';

/** The built checkout of that release. */
const previous = process.env.TENURE_TEST_PREVIOUS?.split('=')[1] ?? '';
if (!previous) throw new Error('run this file with `npm run test:upgrade`');

const DEADLINE_MS = 60_000;
const daemonOf = (release: string): string[] => [join(release, 'bin/tenure')];
const stateDir = (node: Node): string => `${node.dataDir}.tenure`;

async function tenurectl(release: string, node: Node, ...args: string[]): Promise<void> {
  await execa(join(release, 'bin/tenurectl'), ['-c', node.configFile, ...args], {
    timeout: DEADLINE_MS,
  });
}

/** The timelines that the node has promoted itself to, according to its `state_dir`. */
async function promotions(node: Node): Promise<number[]> {
  const text = await new RecordFile(join(stateDir(node), 'node.record')).read();
  return (JSON.parse(text ?? '') as { promotedHere: number[] }).promotedHere;
}

async function restartWith(release: string, node: Node): Promise<void> {
  expect(await node.stop(DEADLINE_MS)).toMatchObject({ code: 0 });
  node.useDaemon(daemonOf(release));
  const { pid } = await node.start();
  await waitFor(
    `${node.name} to be ready`,
    DEADLINE_MS,
    async () => (await node.rest('/readiness')).status === 200,
  );
  expect(readFileSync(`/proc/${pid}/cmdline`, 'utf8')).toContain(join(release, 'dist/agent.js'));
}

/** Returns a check that no clone has replaced the data. pg_rewind leaves PG_VERSION alone. */
async function watchForClone(node: Node): Promise<() => Promise<void>> {
  const path = join(node.dataDir, 'PG_VERSION');
  // While the file is open, no other file can get its inode number.
  const original = await open(path);
  onTestFinished(() => original.close());
  return async () => {
    expect(statSync(path).ino, `${node.name} was cloned`).toBe((await original.stat()).ino);
  };
}

let lab: Lab;
// A lab outlives its test, so that a failure can print its logs.
beforeEach(async () => {
  await lab?.close();
  lab = Lab.open();
});
afterAll(() => lab?.close());

it.each([true, false])(
  'upgrades node by node under a writer, with synchronous_mode %s and then the opposite',
  { timeout: 400_000 },
  async (isSynchronousFirst) => {
    let isSynchronous = isSynchronousFirst;
    const cluster = await Cluster.start(lab, {
      daemon: daemonOf(previous),
      dcs: {
        ttl: 30,
        loop_wait: 10,
        retry_timeout: 10,
        synchronous_mode: isSynchronous,
        synchronous_node_count: 2,
        tenure: FAST_FAILOVER,
      },
    });
    const first = await cluster.healthy();
    const [second, third] = cluster.others(first.name) as [Node, Node];
    const cloneChecks = await Promise.all(cluster.nodes.map(watchForClone));
    const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary, everyMs: 20 });
    onTestFinished(() => writer.stop());

    const expectLeader = async (leader: Node): Promise<void> => {
      expect((await cluster.healthy()).name).toBe(leader.name);
      await guardIs(leader, 'armed');
      const role = isSynchronous ? '/sync' : '/async';
      for (const node of cluster.others(leader.name))
        await waitFor(
          `${role} on ${node.name}`,
          DEADLINE_MS,
          async () => (await node.rest(role)).status === 200,
        );
      await writer.acknowledges(20);
      expect(writer.acknowledged.at(-1)?.server).toBe(leader.postgresPort);
    };
    const switchOver = async (client: string, to: Node): Promise<void> => {
      await tenurectl(client, to, 'switchover', '--candidate', to.name, '--force');
      await expectLeader(to);
    };

    // The previous release records a promotion in state_dir.
    await expectLeader(first);
    await switchOver(previous, second);
    const recorded = await promotions(second);
    expect(recorded).not.toEqual([]);

    // Each version leads the other, and obeys the other's tenurectl.
    await restartWith(CHECKOUT, first);
    await expectLeader(second);
    const archive = join(lab.path('reports'), 'mixed.tar.gz');
    await tenurectl(CHECKOUT, second, 'report', '-o', archive);
    const report = extract(archive);
    for (const { name } of [first, second, third])
      expect(report[`members/${name}/decisions.jsonl`]).toContain('"observation"');
    expect(report[`members/${third.name}/api/patroni.json`]).toContain('"rule"');
    await switchOver(CHECKOUT, first);
    isSynchronous = !isSynchronous;
    await tenurectl(
      CHECKOUT,
      first,
      'edit-config',
      '--force',
      '-s',
      `synchronous_mode=${isSynchronous}`,
    );
    await expectLeader(first);
    await switchOver(previous, third);
    await restartWith(CHECKOUT, second);
    await expectLeader(third);

    // In maintenance mode, the primary's daemon is replaced while PostgreSQL keeps running.
    const postmaster = third.postmaster();
    expect(postmaster).toBeDefined();
    await tenurectl(CHECKOUT, third, 'pause', '--wait');
    await restartWith(CHECKOUT, third);
    await tenurectl(CHECKOUT, third, 'resume', '--wait');
    await expectLeader(third);
    expect(third.postmaster()).toEqual(postmaster);

    // The new release extends the record of the previous one.
    await switchOver(CHECKOUT, second);
    expect(await promotions(second)).toEqual([...recorded, expect.any(Number)]);

    // A standby can go back.
    await restartWith(previous, first);
    await expectLeader(second);

    await writer.stop();
    for (const node of cluster.nodes) {
      await everyRow(writer, node, DEADLINE_MS);
      expect(readdirSync(stateDir(node)).filter((file) => file.endsWith('.broken'))).toEqual([]);
    }
    for (const expectNoClone of cloneChecks) await expectNoClone();
  },
);
