/** From nothing to three streaming nodes, as PostgreSQL itself shows it. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { type Node, waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { figure, type Row } from '../rows.ts';
import { logBetween } from './outage.ts';
import { createOnLoopback, type DaemonTurn, STEP_MS } from './site.ts';

const STREAMING =
  "SELECT FROM pg_stat_replication WHERE state = 'streaming' AND application_name = ANY ($1)";

/** Only a postmaster writes this file. Refused connections until then would take time from initdb. */
const hasStarted = ({ dataDir }: Node): boolean => existsSync(join(dataDir, 'postmaster.opts'));

export const bootstrap: Row<DaemonTurn> = {
  figures: { bootstrap: figure('bootstrap, from nothing to three streaming nodes', 's', 3.5) },
  measure: async (turn) => {
    const cluster = await createOnLoopback(turn);
    const { nodes } = cluster;
    // The first fsync would otherwise wait for what the round before has left to write.
    await run(['sync'], { deadlineMs: STEP_MS });
    const from = performance.now();
    await cluster.startDaemons();
    const leader = await waitFor('a postmaster', STEP_MS, () => nodes.find(hasStarted));
    const client = await waitFor('a login', STEP_MS, () => leader.connect());
    turn.lab.onClose(() => client.end());
    await waitFor('all standbys to stream', STEP_MS, async () => {
      const { rowCount } = await client.query(STREAMING, [nodes.map(({ name }) => name)]);
      return rowCount === nodes.length - 1;
    });
    const to = performance.now();
    const log = logBetween(nodes, { leader }, from, to);
    return { values: { bootstrap: (to - from) / 1000 }, logs: { bootstrap: log } };
  },
};
