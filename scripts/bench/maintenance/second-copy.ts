/** How long new commits exist only once after an upgrade. */
import { DEADLINE_MS, until } from '../../../test/ctl/maintenance/site.ts';
import { NEW, UPGRADE } from '../../../test/ctl/maintenance/upgrade/site.ts';
import { PORTS } from '../../../test/machines/site.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import { timeOutage, withWriter } from '../outage.ts';
import { figure, type Row } from '../rows.ts';
import { LONG_MS, type SizeTurn } from './data.ts';
import { ctlOn, filledMachines, sqlOn } from './machines.ts';

/** Commits wait for such a standby. */
const SECOND_COPY = `SELECT FROM pg_stat_replication WHERE state = 'streaming' AND sync_state <> 'async'
  AND current_setting('server_version_num')::int / 10000 = ${NEW}`;

export const secondCopy: Row<SizeTurn> = {
  figures: {
    'second-copy': figure('a second copy after an upgrade, from when writes resume', 's', 15),
    'second-copy-outage': figure('… the write outage before it'),
  },
  measure: async (turn) => {
    const [db1] = await filledMachines(turn);
    await until('the checks to pass', () => ctlOn(db1, ...UPGRADE, '--dry-run'), 1000);
    return withWriter({ ...db1.login(PORTS.primary), everyMs: 20 }, async (writer) => {
      const hasCopy = async () => (await sqlOn(db1, SECOND_COPY)).length > 0;
      let copiedAt = 0;
      const inject = () =>
        Promise.all([
          ctlOn(db1, ...UPGRADE),
          waitFor('a second copy', LONG_MS + DEADLINE_MS, hasCopy, 250).then(() => {
            copiedAt = performance.now();
          }),
        ]);
      const { gap, seconds } = await timeOutage(writer, { inject, rowsAfter: 0 });
      return { 'second-copy': (copiedAt - gap.to) / 1000, 'second-copy-outage': seconds };
    });
  },
};
