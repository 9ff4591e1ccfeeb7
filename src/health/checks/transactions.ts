/** What keeps the applications' transactions from committing on a primary that works. */
import type { Facts, Results } from '../facts.ts';
import type { FindingKinds } from '../finding-kind.ts';
import { checkLockQueues, LOCK_QUEUE } from './lock-queues.ts';
import { checkPreparedTransactions } from './prepared-transactions.ts';
import { checkUnwritableDatabases, UNWRITABLE } from './unwritable-databases.ts';

export const TRANSACTIONS_FINDINGS: FindingKinds = {
  [LOCK_QUEUE]: { cluster: true, stopsWrites: 'wait' },
  'transactions.prepared': { cluster: true },
  [UNWRITABLE]: { cluster: true, stopsWrites: 'fail' },
};

export function* checkTransactions(facts: Facts): Results {
  yield* checkLockQueues(facts);
  yield* checkUnwritableDatabases(facts);
  yield* checkPreparedTransactions(facts);
}
