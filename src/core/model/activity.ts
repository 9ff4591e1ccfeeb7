/** The facts of a running primary that change from moment to moment. They are cheap to query between two HA cycles. */
import type { PostgresFacts, SlotFacts, SqlFacts, WalSenderFacts } from './server.ts';

export interface Activity
  extends Pick<SqlFacts, 'currentLsn' | 'synchronousStandbyNames' | 'waitingCommits'>,
    Pick<PostgresFacts, 'diskPendingSince'> {
  readonly walSenders: readonly Pick<
    WalSenderFacts,
    'pid' | 'state' | 'syncState' | 'flushLsn' | 'flushLagMs' | 'replayLsn' | 'repliedAt'
  >[];
  readonly slots: readonly Pick<
    SlotFacts,
    'name' | 'active' | 'restartLsn' | 'confirmedLsn' | 'lost'
  >[];
}

/**
 * Returns `facts` with the LSNs and waiting commits of `activity`. Returns null if anything else has changed, such as
 * the set of walsenders or slots, because a full observation is then needed.
 */
export function withActivity(facts: PostgresFacts, activity: Activity): PostgresFacts | null {
  if (!facts.sql.known || outline(facts.sql.value) !== outline(activity)) return null;
  const { diskPendingSince: _former, ...rest } = facts;
  const { diskPendingSince, currentLsn, waitingCommits } = activity;
  const sql = facts.sql.value;
  const value: SqlFacts = {
    ...sql,
    currentLsn,
    waitingCommits,
    commitsWait: waitingCommits.length > 0,
    walSenders: sql.walSenders.map((sender) => ({
      ...sender,
      ...activity.walSenders.find(({ pid }) => pid === sender.pid),
    })),
    slots: sql.slots.map((slot) => ({
      ...slot,
      ...activity.slots.find(({ name }) => name === slot.name),
    })),
  };
  return {
    ...rest,
    ...(diskPendingSince !== undefined && { diskPendingSince }),
    sql: { known: true, value },
  };
}

/** Other daemons connect as walsenders to ask a question; those never leave the state `startup`. */
function outline({ synchronousStandbyNames, walSenders, slots }: Activity): string {
  return [
    synchronousStandbyNames,
    ...walSenders
      .filter(({ state }) => state !== 'startup')
      .map(({ pid, state }) => `${pid} ${state}`)
      .sort(),
    ...slots.map(({ name, active, lost }) => `${name} ${active} ${lost === true}`).sort(),
  ].join('\n');
}
