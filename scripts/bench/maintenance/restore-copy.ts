/** How long new commits have one copy after a restore in place to five minutes ago. */
import { RESTORE } from '../../../test/ctl/maintenance/restore/site.ts';
import type { TestMachine } from '../../../test/machines/site.ts';
import { waitFor } from '../../../test/support/lab/index.ts';
import { run } from '../../../test/support/lab/run.ts';
import { secondsOf } from '../outage.ts';
import { figure, type Outcome, type Row } from '../rows.ts';
import { LONG_MS, ROWS_PER_MB, type SizeTurn } from './data.ts';
import { ctlOn, filledMachines, sqlOn } from './machines.ts';

/** In five minutes. That is 100 a second at 10 GB, each with a full page in the WAL. */
const UPDATES_PER_MB = 3;

/** The changes of so many minutes, made at once. */
function update(primary: TestMachine, mb: number, minutes: number, note: string): Promise<unknown> {
  const count = Math.ceil((mb * UPDATES_PER_MB * minutes) / 5);
  const ids = `SELECT (random() * ${mb * ROWS_PER_MB})::int FROM generate_series(1, ${count})`;
  return sqlOn(primary, `UPDATE filled SET note = '${note}' WHERE id = ANY (ARRAY(${ids}))`);
}

/** Waits until the server is the primary. @returns the seconds from then until a standby has replayed its new WAL */
async function untilSecondCopy(primary: TestMachine): Promise<number> {
  const write = 'SELECT pg_current_wal_lsn() AS lsn, txid_current()';
  const lsn = await waitFor(
    'writes',
    LONG_MS,
    async () => (await sqlOn(primary, write))[0]?.lsn,
    100,
  );
  const copy = `SELECT FROM pg_stat_replication WHERE state = 'streaming' AND replay_lsn > '${lsn}'`;
  const hasCopy = async (): Promise<boolean> => (await sqlOn(primary, copy)).length > 0;
  return await secondsOf(() => waitFor('a second copy', LONG_MS, hasCopy, 250));
}

async function measure(turn: SizeTurn): Promise<Outcome> {
  const { mb } = turn.subject;
  const [primary, source, standby] = await filledMachines(turn);
  // On average, a target lies halfway between two checkpoints.
  await sqlOn(primary, 'CHECKPOINT');
  await update(primary, mb, 2.5, 'kept');
  const valid = Date.now() + 1000;
  await waitFor('the second after the backup', LONG_MS, () => Date.now() > valid);
  const kept = "SELECT count(*), now()::text FROM filled WHERE note IN ('kept', 'undone')";
  const [target] = await sqlOn(primary, kept);
  await update(primary, mb, 5, 'undone');
  const restore = (...args: string[]) => ctlOn(primary, ...RESTORE, ...args, '--force');
  await restore('--time', target?.now, '--member', source.name, '--preview');
  await run(['sync'], { deadlineMs: LONG_MS });
  const [seconds, output] = await Promise.all([untilSecondCopy(source), restore()]);
  if (!output.includes(`${standby.name} will be rewound`) || output.includes('instead of rewound'))
    throw new Error(`no rewind at ${mb} MB: ${output}`);
  const [found] = await sqlOn(standby, kept);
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
