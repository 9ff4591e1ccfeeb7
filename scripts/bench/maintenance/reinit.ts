/** A delta restore and a whole clone of a standby, of whose rows 1 % changed after the backup. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { startWithBackups } from '../../../test/ctl/maintenance/restore/site.ts';
import { rolesIn } from '../../../test/ctl/maintenance/site.ts';
import { flushArchiver } from '../../../test/support/lab/archive.ts';
import { CHECKOUT, type Node, waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { secondsOf } from '../outage.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import { fill, LONG_MS, longQuery, ROWS_PER_MB, type SizeTurn } from './data.ts';

const ctl = ({ configFile }: Node, ...args: string[]): Promise<string> =>
  run([join(CHECKOUT, 'bin/tenurectl'), '-c', configFile, ...args], { deadlineMs: LONG_MS });

async function untilCaughtUp(primary: Node, standby: Node): Promise<void> {
  const [row] = await primary.query('SELECT pg_current_wal_lsn() AS lsn');
  const sql =
    "SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming' AND pg_last_wal_replay_lsn() >= $1";
  const streams = async () => (await standby.query(sql, [row?.lsn])).length === 1;
  await waitFor(`${standby.name} to catch up`, LONG_MS, streams, 100);
}

/** Seconds from the command until the standby streams and has replayed everything. */
async function timeReinit(primary: Node, standby: Node, ...options: string[]): Promise<number> {
  await run(['sync'], { deadlineMs: LONG_MS });
  return secondsOf(async () => {
    console.error(
      await ctl(primary, 'reinit', 'demo', standby.name, '--force', '--wait', ...options),
    );
    await untilCaughtUp(primary, standby);
  });
}

async function measure({ lab, subject: { mb } }: SizeTurn): Promise<Outcome> {
  const cluster = await startWithBackups(lab, { haproxy: false, pgbouncer: false });
  const [primary, standby, other] = await rolesIn(cluster);
  await fill(primary, mb);
  // Autovacuum would otherwise rewrite every page after the backup.
  await longQuery(primary, 'VACUUM (FREEZE, ANALYZE) filled');
  await waitFor('the archiver', LONG_MS, () => flushArchiver(primary).then(() => true));
  await ctl(primary, 'backup', 'create');
  const rows = mb * ROWS_PER_MB;
  // The newest rows. pgBackRest copies a whole file of up to 1 GB if any page of it differs.
  await longQuery(primary, `UPDATE filled SET note = upper(note) WHERE id > ${rows - rows / 100}`);
  for (const node of [standby, other]) await untilCaughtUp(primary, node);
  const delta = await timeReinit(primary, standby);
  const log = readFileSync(standby.log, 'utf8');
  if (!log.includes('reinitialized from the backup repository'))
    throw new Error(
      `no delta restore at ${mb} MB: ${/(?:not cloning|trying the next).*/.exec(log)}`,
    );
  const [found] = await longQuery(
    standby,
    `SELECT count(*) FROM filled WHERE id <= ${rows - rows / 100} OR note = upper(note)`,
  );
  await rolesIn(cluster);
  const whole = await timeReinit(primary, standby, '--from-leader');
  return { values: { reinit: delta, 'reinit-whole': whole }, lost: rows - Number(found?.count) };
}

export const reinit: Row<SizeTurn> = {
  figures: {
    reinit: figure('`reinit` by delta'),
    'reinit-whole': figure('… with `--from-leader`'),
  },
  measure,
};
