/** Prepared transactions that nobody ends, as after a restore or the loss of a transaction manager. */

import { durationText } from '../../base/time-left.ts';
import { scaled } from '../../base/time-scale.ts';
import { type Facts, need, type Results, type Step, step } from '../facts.ts';
import { literal, psql } from '../remedies.ts';

/** A transaction manager normally takes milliseconds. */
const OPEN_SECONDS = scaled(60_000) / 1000;

export function* checkPreparedTransactions(facts: Facts): Results {
  const status = yield* need(null, facts.status);
  if (status === null) return;
  const leader = status.members.find(({ name }) => name === status.leader?.name);
  const limits = leader?.resources?.limits;
  if (!leader || !limits)
    return yield {
      member: leader?.name ?? null,
      reason: leader?.stale ?? 'no primary reports the ages of its databases',
    };
  const open = limits.prepared.filter(({ openSeconds }) => openSeconds >= OPEN_SECONDS);
  if (open.length === 0) return;
  const sentences = open.map(
    ({ name, database, openSeconds }) =>
      `The prepared transaction ${literal(name)} in database ${database} has been open for ${durationText(openSeconds)}.`,
  );
  yield {
    id: 'transactions.prepared',
    severity: 'warning',
    member: null,
    problem: sentences.join(' '),
    impact:
      'Until a prepared transaction ends, its changes are invisible, its locks stay, and VACUUM is held back. Neither a restart nor a failover ends it.',
    remedy:
      leader.role === 'standby_leader'
        ? [step('Run COMMIT PREPARED or ROLLBACK PREPARED on the remote primary.')]
        : open.map(({ name, database }) => endPrepared(facts, leader.name, name, database)),
  };
}

export function endPrepared(
  facts: Facts,
  member: string,
  gid: string,
  database: string | null,
): Step {
  // A subscription with two_phase names its transactions in this way, and fails if one is missing.
  const ask = /^pg_gid_\d+_\d+$/.test(gid)
    ? 'A subscription has prepared it, so end it on the publisher. Only if it has ended there and the subscription is disabled or gone'
    : 'Ask its transaction manager whether it needs COMMIT PREPARED. If not';
  return step(
    `${ask}, roll it back on ${member}`,
    psql(facts, member, [`ROLLBACK PREPARED ${literal(gid)}`], database ?? undefined),
  );
}
