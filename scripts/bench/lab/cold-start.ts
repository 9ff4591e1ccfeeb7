/** From the start of three daemons whose servers are all down to an application's first commit. */
import { connect, type Node, waitFor } from '../../../test/support/lab/index.ts';
import { waitForVoters } from '../../lib/takeover.ts';
import { secondsOf } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import { hasQuorumMode } from './daemons.ts';
import { type DaemonTurn, STEP_MS, startOnLoopback } from './site.ts';

async function commits(node: Node): Promise<boolean> {
  if ((await node.rest('/primary')).status !== 200) return false;
  const client = await connect({ port: node.postgresPort, user: 'app', password: 'app' });
  await client.query('INSERT INTO t VALUES (1)').finally(() => client.end());
  return true;
}

export const coldStart: Row<DaemonTurn> = {
  figures: {
    'cold-start': figure('cold start, after all servers were killed'),
    clean: figure('… after all were shut down'),
  },
  measure: async (turn) => {
    const { cluster, primary } = await startOnLoopback(turn, { mode: 'takeover' });
    const { nodes } = cluster;
    const start = (): Promise<number> =>
      secondsOf(async () => {
        await cluster.startDaemons();
        const anyCommits = async (): Promise<boolean> =>
          (await Promise.all(nodes.map((node) => commits(node).catch(() => false)))).includes(true);
        await waitFor('a commit', STEP_MS, anyCommits, 25);
      });
    await primary.query(`CREATE ROLE app LOGIN PASSWORD 'app';
      CREATE TABLE t AS SELECT generate_series(1, 20000); GRANT INSERT ON t TO app`);
    // Frozen first, so that no member sees another one end.
    for (const node of nodes) node.freeze();
    await Promise.all(nodes.map((node) => node.killEverything()));
    const killed = await start();

    const leader = await cluster.healthy(STEP_MS);
    await waitForVoters(cluster, STEP_MS, hasQuorumMode(turn.subject) ? 'quorum' : 'synchronous');
    await Promise.all(cluster.others(leader.name).map((node) => node.stop(STEP_MS)));
    await leader.stop(STEP_MS);
    return { values: { 'cold-start': killed, clean: await start() } };
  },
};
