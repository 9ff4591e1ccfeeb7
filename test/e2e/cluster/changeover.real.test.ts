/** A running Patroni cluster changes over to Tenure and back, node by node, under a writer (appendix B). */
import { statSync } from 'node:fs';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import {
  Cluster,
  guarantee,
  Lab,
  type Node,
  SteadyWriter,
  TENURE,
  waitFor,
} from '../../support/lab/index.ts';
import { needs } from '../../support/needs.ts';
import { PATRONI, patronictl, patroniIsInstalled } from './patroni.ts';
import { everyRow } from './rows.ts';

const DEADLINE_MS = 120_000;
const SCOPE = 'changeover';
let lab: Lab;
let cluster: Cluster;

async function value(name: string): Promise<string | undefined> {
  return (await cluster.etcd.get(`/service/${SCOPE}/${name}`))?.value;
}

function untilItLeads({ name }: Node): Promise<unknown> {
  return guarantee('no recovery', () =>
    waitFor(`${name} to lead`, DEADLINE_MS, async () => (await value('leader')) === name),
  );
}

function untilItStreams(standby: Node, from: Node): Promise<unknown> {
  return guarantee('no recovery', () =>
    waitFor(`${standby.name} to stream from ${from.name}`, DEADLINE_MS, async (seen) => {
      const rows = await from.query<{ name: string; state: string }>(
        'SELECT application_name AS name, state FROM pg_stat_replication',
      );
      seen(JSON.stringify(rows));
      return rows.some(({ name, state }) => name === standby.name && state === 'streaming');
    }),
  );
}

/** A copy would come with new files. */
const dataOf = ({ dataDir }: Node): number => statSync(`${dataDir}/global/pg_control`).ino;

/** Stops one daemon as systemd does, and starts the other with the same file and data. */
async function exchange(standby: Node, leader: Node, daemon: readonly string[]): Promise<void> {
  const before = dataOf(standby);
  expect((await standby.stop(DEADLINE_MS)).code).toBe(0);
  standby.useDaemon(daemon);
  await standby.start();
  await untilItStreams(standby, leader);
  await guarantee('lost commit', () =>
    expect([standby.name, 'cloned', dataOf(standby) !== before]).toEqual([
      standby.name,
      'cloned',
      false,
    ]),
  );
  expect(await value('leader')).toBe(leader.name);
}

async function switchOver(from: Node, to: Node): Promise<void> {
  const names = ['--leader', from.name, '--candidate', to.name];
  const said = await patronictl(from, 'switchover', SCOPE, ...names, '--force');
  expect(said).toContain(`Successfully switched over to "${to.name}"`);
  await untilItStreams(from, to);
}

describe('a cluster of Patroni', needs(patroniIsInstalled(), 'Patroni'), () => {
  beforeAll(async () => {
    lab = Lab.open();
    cluster = await Cluster.create(lab, {
      scope: SCOPE,
      nodes: 2,
      daemon: [PATRONI],
      // Nothing here waits for a lease to end, and nobody is to lose one on a machine that is busy.
      dcs: { ttl: 60, loop_wait: 1, retry_timeout: 10 },
    });
    const [first, second] = cluster.nodes as [Node, Node];
    await first.start();
    await untilItLeads(first);
    await second.start();
    await untilItStreams(second, first);
  });
  afterAll(async () => lab?.close());

  it('changes over to Tenure and back, node by node, without a copy or a lost row', async () => {
    const [first, second] = cluster.nodes as [Node, Node];
    const writer = await SteadyWriter.start({ port: cluster.haproxy.ports.primary });
    let [leader, standby] = [first, second];
    for (const daemon of [TENURE, [PATRONI]]) {
      await exchange(standby, leader, daemon);
      await switchOver(leader, standby);
      [leader, standby] = [standby, leader];
      await exchange(standby, leader, daemon);
      await writer.acknowledges(20, DEADLINE_MS);
    }
    await writer.stop();
    for (const node of cluster.nodes) await everyRow(writer, node, DEADLINE_MS);
    const history = JSON.parse((await value('history')) ?? '[]') as unknown[][];
    expect(history.map(([timeline, , , , name]) => [timeline, name])).toEqual([
      [1, second.name],
      [2, first.name],
    ]);
  }, 300_000);
});
