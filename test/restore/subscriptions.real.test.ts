import { expect, it } from 'vitest';
import {
  backUp,
  mark,
  primaryOf,
  RESTORE,
  startWithBackups,
} from '../ctl/maintenance/restore/site.ts';
import { DEADLINE_MS } from '../ctl/maintenance/site.ts';
import { succeeds } from '../ctl/maintenance/upgrade/site.ts';
import { withLab } from '../support/lab/index.ts';

it('disables a subscription in a restore in place, and in its rollback', { timeout: 400_000 }, () =>
  withLab(async (lab) => {
    const cluster = await startWithBackups(lab, { nodes: 1, pgbouncer: false });
    const node = await primaryOf(cluster);
    const states = async () =>
      (await primaryOf(cluster)).query('SELECT subenabled FROM pg_subscription');
    await node.query(`CREATE SUBSCRIPTION feed CONNECTION 'host=127.0.0.1 port=${await lab.port()}'
      PUBLICATION feed WITH (connect = false); ALTER SUBSCRIPTION feed ENABLE`);
    await backUp(lab, node);
    const time = await mark(cluster, 'kept');
    await mark(cluster, 'undone');

    await succeeds(lab, node, ...RESTORE, '--time', time, '--force');
    expect(await states()).toEqual([{ subenabled: false }]);
    await cluster.healthy(DEADLINE_MS);

    const output = await succeeds(lab, node, ...RESTORE, '--rollback', '--force');
    expect(await states()).toEqual([{ subenabled: false }]);
    expect(output).toContain('the subscription feed in the database postgres is disabled');
  }),
);
