/** What the page says about the commits that a change of the primary has lost. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { FailoverRecord } from '../../protocol/failover-record.ts';

type Loss = NonNullable<FailoverRecord['loss']>;

/** Only the daemon's answer counts. `bytesLost` is 0 at first even if commits were lost. */
export function lossOf({ loss }: FailoverRecord): Loss {
  return loss ?? { state: 'unknown', text: 'Whether commits were lost is not known.' };
}

/** What the operator can do about the loss. Null: there was none. */
export function adviceOn(record: FailoverRecord, { members }: ClusterStatus): string | null {
  const { from, discarded } = record;
  const { state } = lossOf(record);
  if (state === 'none') return null;
  if (state === 'unknown' || discarded === undefined) {
    const former = members.find(({ name }) => name === from);
    return former === undefined || former.state === 'streaming'
      ? 'The runbook says which commits can be affected.'
      : `${from} counts them when it rejoins, so keep its data directory.`;
  }
  const holder = members.find(({ name }) => name === discarded.member);
  if (holder?.state === 'unknown')
    return `Their rows can be read only once ${holder.name} answers.`;
  return holder?.discarded?.some(({ id, keptCommits }) => id === discarded.id && keptCommits > 0)
    ? 'Read their rows as shown under "Discarded commits", and copy back those that you need.'
    : `${discarded.member} has no WAL of them, so look for them in the logs of your applications.`;
}
