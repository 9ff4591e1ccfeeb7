/** docker-compose.yml: the write outage through HAProxy when the primary loses its power. */
import { Composed } from '../../../test/e2e/containers/composed.ts';
import { figure, type Row, TENURE } from '../rows.ts';
import type { Target } from '../target.ts';
import { powerLoss } from './machines.ts';

const row: Row<Composed> = {
  figures: { 'power-loss': figure('write outage when the primary loses power', 's', { max: 2.5 }) },
  measure: async (cluster) => {
    const primary = await cluster.whole();
    const login = await cluster.login('haproxy', 5000);
    const outcome = await powerLoss(login, async () => {
      // The network goes first, because a machine without power closes no connection.
      await cluster.cut(primary);
      await cluster.kill(primary);
    });
    await cluster.join(primary);
    await cluster.start(primary);
    return outcome;
  },
};

export const target: Target = {
  rows: [row],
  async play(run) {
    const cluster = await Composed.up();
    const down = (): Promise<void> => cluster.down();
    await run.using(down, () => run.repeat(row, [TENURE], () => cluster));
  },
};
