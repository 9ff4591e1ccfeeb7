import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, label } from '../model/format.ts';
import { Bar } from '../widgets/indicators.tsx';
import { Figure } from './summary.tsx';

export function Backups({
  status: { backup, collectedAt },
}: {
  status: ClusterStatus;
}): VNode | null {
  if (backup === undefined) return null;
  const { last, verified, running, backupError, verificationError } = backup;
  const age = (at: string | undefined, overdue: boolean): string =>
    (at === undefined ? 'None' : label(ago(at, collectedAt))) + (overdue ? ', overdue' : '');
  return (
    <dl class="summary full" aria-label="Backups">
      <Figure
        name="Last backup"
        value={age(last?.at, backup.backupOverdue)}
        alarm={backup.backupOverdue || backupError !== null}
      >
        {backupError === null ? last?.label : `Backup failed: ${backupError}`}
      </Figure>
      <Figure
        name="Last verified backup"
        value={age(verified?.at, backup.verificationOverdue)}
        alarm={backup.verificationOverdue || verificationError !== null}
      >
        {verificationError === null
          ? verified && `${verified.label}, verified ${ago(verified.verifiedAt, collectedAt)}`
          : `Verification failed: ${verificationError}`}
      </Figure>
      <Figure name="Backup job" value={running ? label(running.kind) : 'Idle'} alarm={false}>
        {running && `On ${running.member}: ${running.phase}`}
        {running?.percent != null && (
          <>
            , {running.percent}%<Bar share={running.percent / 100} />
          </>
        )}
      </Figure>
    </dl>
  );
}
