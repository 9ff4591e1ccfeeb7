/** How long new commits have one copy after a restore in place to five minutes ago. */
import { readFileSync } from 'node:fs';
import { RESTORE, startWithBackups } from '../../../test/ctl/maintenance/restore/site.ts';
import { rolesIn } from '../../../test/ctl/maintenance/site.ts';
import { flushArchiver } from '../../../test/support/lab/archive.ts';
import { type Node, waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { secondsOf } from '../outage.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import { fill, LONG_MS, longQuery, ROWS_PER_MB, type SizeTurn } from './data.ts';
import { ctl, untilCaughtUp } from './reinit.ts';

/** In five minutes. That is 100 a second at 10 GB, each with a full page in the WAL. */
const UPDATES_PER_MB = 3;

/** The changes of so many minutes, made at once. */
function update(primary: Node, mb: number, minutes: number, note: string): Promise<unknown> {
  const count = Math.ceil((mb * UPDATES_PER_MB * minutes) / 5);
  const ids = `SELECT (random() * ${mb * ROWS_PER_MB})::int FROM generate_series(1, ${count})`;
  return longQuery(primary, `UPDATE filled SET note = '${note}' WHERE id = ANY (ARRAY(${ids}))`);
}

async function measure({ lab, subject: { mb } }: SizeTurn): Promise<Outcome> {
  const cluster = await startWithBackups(lab, { haproxy: false, pgbouncer: false });
  const [primary, source, standby] = await rolesIn(cluster);
  await fill(primary, mb);
  await longQuery(primary, 'VACUUM (FREEZE, ANALYZE) filled');
  await waitFor('the archiver', LONG_MS, () => flushArchiver(primary).then(() => true));
  await ctl(primary, 'backup', 'create');
  // On average, a target lies halfway between two checkpoints.
  await update(primary, mb, 2.5, 'kept');
  const valid = Date.now() + 1000;
  await waitFor('the second after the backup', LONG_MS, () => Date.now() > valid);
  const kept = "SELECT count(*), now()::text FROM filled WHERE note IN ('kept', 'undone')";
  const [target] = await longQuery(primary, kept);
  await update(primary, mb, 5, 'undone');
  for (const node of [source, standby]) await untilCaughtUp(primary, node);
  await ctl(
    primary,
    ...RESTORE,
    '--time',
    target?.now,
    '--member',
    source.name,
    '--preview',
    '--force',
  );
  await run(['sync'], { deadlineMs: LONG_MS });
  const hasCopy = async (): Promise<boolean> =>
    (
      await source.query(
        "SELECT FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn > $1",
        [resumedAt],
      )
    ).length > 0;
  let resumedAt: unknown;
  const timed = async (): Promise<number> => {
    // This fails until the source is the primary.
    const sql = 'SELECT pg_current_wal_lsn() AS lsn, txid_current()';
    resumedAt = await waitFor(
      'writes',
      LONG_MS,
      async () => (await source.query(sql))[0]?.lsn,
      100,
    );
    return await secondsOf(() => waitFor('a second copy', LONG_MS, hasCopy, 100));
  };
  const [seconds, output] = await Promise.all([timed(), ctl(primary, ...RESTORE, '--force')]);
  if (!readFileSync(standby.log, 'utf8').includes('created from its rewound data'))
    throw new Error(`no rewind at ${mb} MB: ${/.*(?:not|instead of) rewound.*/.exec(output)}`);
  const [found] = await longQuery(standby, kept);
  return { values: { 'restore-copy': seconds }, lost: Math.abs(target?.count - found?.count) };
}

export const restoreCopy: Row<SizeTurn> = {
  figures: {
    'restore-copy': figure(
      'a second copy after a restore to five minutes ago, from when writes resume',
      's',
      20,
    ),
  },
  measure,
};
