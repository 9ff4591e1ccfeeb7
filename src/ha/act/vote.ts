/** Casts this standby's vote for a takeover (rule S13). */
import type { Step } from '../../core/model/model.ts';
import { replayLag } from '../../core/model/replay-obstacle.ts';
import type { Vote } from '../../core/model/takeover.ts';
import { walPosition } from '../../core/model/wal-position.ts';
import type { Store } from '../../store/store.ts';
import { type JobStarterOptions, refuseUnless, StepRefused } from './start-job.ts';

export type VoteOptions = Pick<JobStarterOptions, 'name' | 'postgres' | 'lease'> & {
  readonly store: Pick<Store, 'writeVote'>;
};

/**
 * The key is written twice, first without an LSN. A single write could reach etcd late, after this
 * daemon or its successor has seen no vote and reconnected. The second write depends on the first,
 * which every later read shows and a withdrawal deletes.
 */
export async function castVote(
  { name, postgres, lease, store }: VoteOptions,
  { leaderRevision, priority }: Extract<Step, { do: 'vote' }>,
): Promise<void> {
  const { leaseId } = lease.facts();
  if (leaseId === null) throw new StepRefused('this member has no lease');
  const vote = { name, leaseId, leaderRevision, priority };
  const writing = store.writeVote({ ...vote, lsn: null }, null);
  const disconnecting = finalPosition(postgres);
  // If one fails, the other must not run on into the next HA cycle.
  await Promise.allSettled([writing, disconnecting]);
  const [revision, end] = await Promise.all([writing, disconnecting]);
  const cast = revision !== null && (await store.writeVote({ ...vote, ...end }, revision)) !== null;
  refuseUnless(cast, 'the vote was changed or deleted in etcd');
}

async function finalPosition(
  postgres: VoteOptions['postgres'],
): Promise<Pick<Vote, 'lsn' | 'replay'>> {
  if (postgres.disconnect === undefined) throw new StepRefused('this server cannot disconnect');
  await postgres.disconnect();
  const { sql } = await postgres.observe({ searchWalEnd: false });
  if (!sql.known) throw new StepRefused(`cannot read the standby's LSN: ${sql.why}`);
  const { inRecovery, follows, walReceiver, receiveLsn } = sql.value;
  const lsn = walPosition(sql.value);
  if (!inRecovery || follows || walReceiver !== null)
    throw new StepRefused('PostgreSQL is not a disconnected standby');
  if (receiveLsn === null || lsn === null)
    throw new StepRefused("the end of this standby's WAL is not known");
  return { lsn, replay: replayLag(sql.value) };
}
