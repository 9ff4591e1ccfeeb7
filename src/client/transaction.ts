/** Runs a callback between BEGIN and COMMIT. */

import type { Connection } from './connection.ts';
import type { Work } from './dispatcher.ts';
import { isConnectionLoss, NotCommittedError, OutcomeUnknownError } from './errors.ts';
import type { TransactionCallback } from './types.ts';

function refuseRelease(): never {
  throw new TypeError('transaction: the callback must not release its client');
}

async function complete<T>(connection: Connection, callback: TransactionCallback<T>): Promise<T> {
  const { release, possibleCommits } = connection;
  connection.release = refuseRelease;
  try {
    const result = await callback(connection);
    const { command } = await connection.run('COMMIT');
    if (command === 'COMMIT') return result;
    throw new NotCommittedError(
      'rolled_back',
      'PostgreSQL answered COMMIT with ROLLBACK, because a statement in the transaction had failed',
    );
  } catch (error) {
    if (connection.inTransaction) {
      await connection.run('ROLLBACK').catch(() => connection.destroy('ROLLBACK failed'));
    }
    if (
      error instanceof NotCommittedError &&
      error.reason !== 'rolled_back' &&
      connection.possibleCommits > possibleCommits
    ) {
      throw new OutcomeUnknownError(
        error.reason,
        'the connection was lost after the callback had sent a query that may commit',
        error.cause,
      );
    }
    throw error;
  } finally {
    connection.release = release;
  }
}

export function transactionWork<T>(
  pool: Work<T>['pool'],
  callback: TransactionCallback<T>,
  idempotent: boolean,
): Work<T> {
  let called = false;
  return {
    pool,
    async run(connection) {
      await connection.run('BEGIN');
      called = true;
      return complete(connection, callback);
    },
    // Even after a certain rollback, the callback may have had effects outside the database.
    mayRepeat: (error) => isConnectionLoss(error) && (idempotent || !called),
  };
}
