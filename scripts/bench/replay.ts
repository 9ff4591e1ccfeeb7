/**
 * A crash with much WAL to replay, in synchronous mode: what started again in place would be away for as
 * long as that takes, and a standby holds everything.
 */
import { type Node, waitFor } from '../../test/support/lab/index.ts';
import { run } from '../../test/support/lab/run.ts';
import { playFault } from './fault.ts';
import type { Measurement } from './measurement.ts';
import { DEADLINE_MS, type Stage } from './stage.ts';

/** Since the last checkpoint, bytes. */
const WAL_BYTES = 400_000_000;
const ROWS_AT_ONCE = 100_000;

export const crashWithMuchWal: Measurement = {
  rows: ['crash-replay'],
  settings: 'synchronous',
  round: async (stage) => {
    const { sample, story } = await playFault(stage, {
      row: 'crash-replay',
      prepare: muchWal,
      inject: async (primary) => primary.killPostmaster(),
      mayStay: true,
    });
    return { samples: { 'crash-replay': sample }, stories: [story] };
  },
};

async function muchWal(_stage: Stage, primary: Node): Promise<() => Promise<void>> {
  await confirmed(primary);
  const client = await primary.connect();
  try {
    await client.query('DROP TABLE IF EXISTS much');
    await client.query('CREATE TABLE much (id bigint, text text)');
    await client.query('CHECKPOINT');
    const { rows } = await client.query<{ at: string }>('SELECT pg_current_wal_lsn() AS at');
    const from = rows[0]?.at ?? '0/0';
    for (;;) {
      const found = await client.query<{ bytes: string }>(
        'SELECT pg_wal_lsn_diff(pg_current_wal_lsn(), $1) AS bytes',
        [from],
      );
      if (Number(found.rows[0]?.bytes) >= WAL_BYTES) break;
      await client.query(
        "INSERT INTO much SELECT i, repeat('x', 400) FROM generate_series(1, $1) AS i",
        [ROWS_AT_ONCE],
      );
    }
  } finally {
    void client.end().catch(() => undefined);
  }
  await confirmed(primary);
  // Three nodes share one disk here: whoever starts first would write the others' pages too (syncfs).
  await run(['sync'], { deadlineMs: DEADLINE_MS });
  return async () => undefined;
}

/** Waits until a synchronous standby has replayed all that there is. */
async function confirmed(primary: Node): Promise<void> {
  await waitFor('a synchronous standby that has everything', DEADLINE_MS, async (seen) => {
    const rows = await primary.query<{ sync_state: string; behind: string | null }>(
      'SELECT sync_state, pg_wal_lsn_diff(pg_current_wal_lsn(), replay_lsn) AS behind FROM pg_stat_replication',
    );
    seen(rows.map((row) => `${row.sync_state} ${row.behind}`).join(', ') || 'none');
    return rows.some((row) => row.sync_state !== 'async' && Number(row.behind ?? 1) === 0);
  });
}
