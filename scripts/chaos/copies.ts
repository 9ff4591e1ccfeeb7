/** Finds acknowledged commits that only one machine has, by asking all other servers how much WAL they have. */
import type pg from 'pg';
import { ClientLoop } from '../../test/support/lab/client-loop.ts';
import { disconnect } from '../../test/support/lab/postgres.ts';
import type { Acknowledgement } from './history.ts';

const EVERY_MS = 200;
/** A standby that has just started has not received anything yet, but has replayed what its disk holds. */
const POSITION = `SELECT (CASE WHEN pg_is_in_recovery()
    THEN greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
    ELSE pg_current_wal_lsn() END - '0/0')::float8 AS lsn`;

/** One server's answer: at `askedAt`, its WAL ended at `lsn` or before. */
export interface Position {
  readonly askedAt: number;
  readonly lsn: number;
}

/**
 * The writes of `node` that every other server lacked at some moment after their acknowledgement. A server that gave no
 * answer afterwards may have had the write, so the result is a lower bound.
 * @param others the answers of each other server, oldest first
 */
export function onlyOn(
  node: string,
  writes: readonly Acknowledgement[],
  others: readonly (readonly Position[])[],
): Acknowledgement[] {
  const lacks = (answers: readonly Position[], { at, lsn }: Acknowledgement): boolean =>
    (answers.find(({ askedAt }) => askedAt > at)?.lsn ?? lsn) < lsn;
  return writes.filter((one) => one.node === node && others.every((other) => lacks(other, one)));
}

/**
 * @param others logs in to the server of each other machine
 * @returns a function that ends the watch, and counts the writes that only the sick machine had
 */
export function watchCopies(
  sick: string,
  others: readonly (() => Promise<pg.Client>)[],
): (writes: readonly Acknowledgement[]) => Promise<number> {
  const since = performance.now();
  const watches = others.map((open) => {
    const answers: Position[] = [];
    const pace = { everyMs: EVERY_MS, retryMs: EVERY_MS };
    const loop = new ClientLoop({ open, close: disconnect, ...pace }, async (client) => {
      const askedAt = performance.now();
      const { rows } = await client.query<Pick<Position, 'lsn'>>(POSITION);
      answers.push(...rows.map(({ lsn }) => ({ askedAt, lsn })));
    });
    return { answers, loop };
  });
  return async (writes) => {
    await Promise.all(watches.map(({ loop }) => loop.stop()));
    const silent = watches.find(({ answers }) => answers.length === 0);
    if (silent) throw new Error(`a server never gave its WAL position: ${silent.loop.lastError}`);
    const recent = writes.filter(({ at }) => at > since);
    const positions = watches.map(({ answers }) => answers);
    return onlyOn(sick, recent, positions).length;
  };
}
