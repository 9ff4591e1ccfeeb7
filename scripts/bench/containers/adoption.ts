/** Debian's Patroni on systemd machines: its adoption and the way back, under a writer. */
import { FormerCluster } from '../../../test/e2e/containers/former-cluster.ts';
import { Tutorial } from '../../../test/e2e/containers/tutorial.ts';
import { query, waitFor } from '../../../test/support/lab/index.ts';
import { timeOutage, withWriter } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import type { Target } from '../target.ts';
import { usingMachines } from './machines.ts';

const MB_PER_SCALE = 15;
const BEHIND = 'SELECT FROM pg_stat_replication WHERE pg_current_wal_lsn() - replay_lsn > 1e6';

async function fill(cluster: FormerCluster, mb: number): Promise<void> {
  const commands = [
    `pgbench -iq -I dtGvp -s ${Math.max(1, Math.round(mb / MB_PER_SCALE))}`,
    'psql -c CHECKPOINT',
    'pgbackrest --stanza=shop --archive-timeout=600 check',
  ];
  for (const command of commands) await cluster.db(1).run(`sudo -iu postgres ${command}`);
  const caughtUp = async () => (await query(cluster.login(), BEHIND)).length === 0;
  await waitFor('the standbys', 600_000, caughtUp, 1000);
}

const row: Row<FormerCluster> = {
  figures: {
    adoption: figure('from `init` to the end of the last `join`'),
    'adoption-gap': figure('… longest gap between commits'),
    rollback: figure('the rollback on all machines'),
    'rollback-gap': figure('… longest gap between commits'),
    failed: figure('failed writes', ''),
  },
  measure: (cluster) =>
    withWriter({ ...cluster.login(), everyMs: 50, connectMs: 5000 }, async (writer) => {
      const follow = (heading: string) => {
        const inject = () =>
          new Tutorial(cluster.machines).follow(heading, 'migrating-from-patroni');
        return timeOutage(writer, { inject, rowsAfter: 20 });
      };
      await writer.acknowledges(20);
      const adoption = await follow('Adopt the cluster');
      const rollback = await follow('Go back');
      return {
        adoption: adoption.faultSeconds,
        'adoption-gap': adoption.seconds,
        rollback: rollback.faultSeconds,
        'rollback-gap': rollback.seconds,
        failed: writer.unknown.length,
      };
    }),
};

export const target: Target = {
  rows: [row],
  play(run) {
    const dynamic = { synchronous_mode: true };
    const cluster = new FormerCluster('198.18.25.', { files: 'debian', store: 'etcd3', dynamic });
    return usingMachines(run, cluster.machines, async () => {
      await cluster.start();
      for (const mb of run.options.mb) {
        await fill(cluster, mb);
        await run.repeat(row, [{ label: `${mb} MB` }], () => cluster);
      }
    });
  },
};
