/** Routes a read to a replica, or to the primary if no replica can serve it. */
import { setTimeout as delay } from 'node:timers/promises';
import type { QueryResult } from 'pg';
import type { Connection } from './connection.ts';
import type { Work } from './dispatcher.ts';
import { codeOf, isConnectionLoss, NotCommittedError } from './errors.ts';
import { hasReplayed, type Position, readInsertPosition } from './health.ts';
import type { Lag } from './lag.ts';
import type { Pool } from './pool.ts';
import { runStatement, type Statement } from './query.ts';
import type { Topology } from './topology.ts';

/** How long read-your-writes waits for a replica before it uses the primary. */
const REPLAY_WAIT_MILLIS = 50;
const REPLAY_POLL_MILLIS = 5;
/** How a standby cancels a query that conflicts with recovery. */
const RECOVERY_CONFLICTS = ['40001', '40P01'];

/** Asks the primary which position a replica must have replayed to show all commits so far. */
export function positionWork(topology: Topology, timeoutMillis: number): Work<Position> {
  return {
    pool: () => topology.primary?.pool('read'),
    async run(connection) {
      const position = await readInsertPosition(connection, timeoutMillis);
      if (position !== undefined) return position;
      throw new NotCommittedError('connection_lost', 'the server has been demoted');
    },
    mayRepeat: (error) => error instanceof NotCommittedError,
  };
}

export interface Freshness {
  readonly maxLag: Lag;
  readonly position: Position | undefined;
  readonly checkTimeoutMillis: number;
}

export class ReadWork implements Work<QueryResult> {
  onReplica = false;
  readonly #topology: Topology;
  readonly #statement: Statement;
  readonly #freshness: Freshness;
  #sent = false;

  constructor(topology: Topology, statement: Statement, freshness: Freshness) {
    this.#topology = topology;
    this.#statement = statement;
    this.#freshness = freshness;
  }

  pool(): Pool | undefined {
    const { primary } = this.#topology;
    const { maxLag, position } = this.#freshness;
    // After a failed attempt on a replica, the primary is next.
    const replica =
      this.onReplica && primary ? undefined : this.#topology.replica(maxLag, position?.timeline);
    this.onReplica = replica !== undefined;
    return (replica ?? primary)?.pool('read');
  }

  async run(connection: Connection): Promise<QueryResult> {
    const { position } = this.#freshness;
    this.#sent = false;
    if (this.onReplica && position) await this.#awaitReplay(connection, position);
    this.#sent = true;
    return await runStatement(connection, this.#statement);
  }

  mayRepeat(error: unknown): boolean {
    return (
      !this.#sent ||
      isConnectionLoss(error) ||
      (this.onReplica && RECOVERY_CONFLICTS.includes(codeOf(error)))
    );
  }

  async #awaitReplay(connection: Connection, { lsn }: Position): Promise<void> {
    const deadline = performance.now() + REPLAY_WAIT_MILLIS;
    while (!(await hasReplayed(connection, lsn, this.#freshness.checkTimeoutMillis))) {
      if (performance.now() >= deadline)
        throw new Error('the replica has not replayed the latest commits');
      await delay(REPLAY_POLL_MILLIS);
    }
  }
}
