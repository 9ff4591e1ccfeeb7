/** The tutorial's cluster on loopback addresses: how long new commits exist only once after an upgrade. */
import { DEADLINE_MS, until } from '../../../test/ctl/maintenance/site.ts';
import { NEW, OLD, UPGRADE } from '../../../test/ctl/maintenance/upgrade/site.ts';
import { found, PORTS, siteIn, succeeded } from '../../../test/machines/site.ts';
import { query, waitFor } from '../../../test/support/lab/index.ts';
import { timeOutage, withWriter } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import { filling, LONG_MS, type SizeTurn } from './data.ts';

/** Commits wait for such a standby. */
const SECOND_COPY = `SELECT FROM pg_stat_replication WHERE state = 'streaming' AND sync_state <> 'async'
  AND current_setting('server_version_num')::int / 10000 = ${NEW}`;

export const secondCopy: Row<SizeTurn> = {
  figures: {
    'second-copy': figure('a second copy after an upgrade, from when writes resume', 's', 15),
    'second-copy-outage': figure('… the write outage before it'),
  },
  measure: async ({ lab, subject }) => {
    const machine = siteIn(lab);
    const [db1, db2, db3] = [machine('db1'), machine('db2'), machine('db3')];
    const options = ['--postgres-version', `${OLD}`, '--backup-repository', lab.path('backups')];
    await found([db1, db2, db3], ...options);
    const direct = db1.login(PORTS.postgres);
    await query({ ...direct, statementMs: LONG_MS }, filling(subject.mb));
    // The first backup, and the WAL of the table, would otherwise be measured too.
    const ctl = async (...args: string[]) => succeeded(await db1.ctl(...args));
    await waitFor('a backup', LONG_MS, () => ctl('backup', 'create'), 1000);
    await until('the checks to pass', () => ctl(...UPGRADE, '--dry-run'), 1000);
    return withWriter({ ...db1.login(PORTS.primary), everyMs: 20 }, async (writer) => {
      const hasCopy = async () => (await query(direct, SECOND_COPY)).length > 0;
      let copiedAt = 0;
      const inject = () =>
        Promise.all([
          ctl(...UPGRADE),
          waitFor('a second copy', LONG_MS + DEADLINE_MS, hasCopy, 250).then(() => {
            copiedAt = performance.now();
          }),
        ]);
      const { gap, seconds } = await timeOutage(writer, { inject, rowsAfter: 0 });
      return { 'second-copy': (copiedAt - gap.to) / 1000, 'second-copy-outage': seconds };
    });
  },
};
