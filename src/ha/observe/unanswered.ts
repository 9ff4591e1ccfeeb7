/** Turns the failure of a query to another server into an unknown fact with a code that rules can read. */
import { messageOf } from '../../base/errors.ts';
import type { Known } from '../../core/model/known.ts';
import { isLoginPending } from '../../postgres/postgres.ts';

/** A newer event made the HA cycle stop waiting for the answer. */
export class QueryAbandoned extends Error {
  constructor(event: unknown) {
    super(`not waited for: ${event}`);
  }
}

export function unanswered(error: unknown): Known<never> {
  const why = messageOf(error);
  if (error instanceof QueryAbandoned) return { known: false, why, code: 'abandoned' };
  if (isLoginPending(error)) return { known: false, why, code: 'login-pending' };
  return { known: false, why };
}
