import type { VNode } from 'preact';
import type { BackupStatus } from '../../protocol/backup-status.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, dateTime, label } from '../model/format.ts';
import { Bar } from '../widgets/indicators.tsx';
import { Figure } from './summary.tsx';

export function Backups({
  status: { backup, collectedAt },
}: {
  status: ClusterStatus;
}): VNode | null {
  if (backup === undefined) return null;
  const { second } = backup;
  const first = second?.running ? { ...backup, running: null } : backup;
  return (
    <>
      <Repository
        backup={first}
        collectedAt={collectedAt}
        suffix={second ? ' in repository 1' : ''}
      />
      {second && <Repository backup={second} collectedAt={collectedAt} suffix=" in repository 2" />}
    </>
  );
}

function Repository({
  backup,
  collectedAt,
  suffix,
}: {
  backup: BackupStatus;
  collectedAt: string;
  suffix: string;
}): VNode {
  const { last, verified, running, backupError, verificationError } = backup;
  const faults = backup.recovery?.faults ?? [];
  const isDamaged = (name: string | undefined): boolean =>
    name !== undefined && faults.some((fault) => fault.backup?.label === name);
  const age = (at: string | undefined, overdue: boolean): string =>
    (at === undefined ? 'None' : label(ago(at, collectedAt))) + (overdue ? ', overdue' : '');
  return (
    <dl class="summary full" aria-label={`Backups${suffix}`}>
      <Figure
        name={`Last backup${suffix}`}
        value={age(last?.at, backup.backupOverdue)}
        alarm={backup.backupOverdue || backupError !== null || isDamaged(last?.label)}
      >
        {backupError === null ? last?.label : `Backup failed: ${backupError}`}
      </Figure>
      <Figure
        name="Last verified backup"
        value={age(verified?.at, backup.verificationOverdue)}
        alarm={
          backup.verificationOverdue || verificationError !== null || isDamaged(verified?.label)
        }
      >
        {verificationError === null
          ? verified && `${verified.label}, verified ${ago(verified.verifiedAt, collectedAt)}`
          : `Verification failed: ${verificationError}`}
      </Figure>
      <RestoreWindow backup={backup} now={collectedAt} />
      <Figure name="Backup job" value={running ? label(running.kind) : 'Idle'} alarm={false}>
        {running && `On ${running.member}: ${running.phase}`}
        {running?.percent != null && (
          <>
            , {running.percent}%<Bar share={running.percent / 100} />
          </>
        )}
      </Figure>
      {faults.length > 0 && (
        <div class="faults">
          <dt class="note">What limits restores</dt>
          {faults.map(({ text }) => (
            <dd key={text}>{text.charAt(0).toUpperCase() + text.slice(1)}</dd>
          ))}
        </div>
      )}
    </dl>
  );
}

function RestoreWindow({ backup, now }: { backup: BackupStatus; now: string }): VNode {
  const { recovery, noUsableBackup = false } = backup;
  const { windows = [], faults = [], restorable = false } = recovery ?? {};
  const newest = windows.at(-1);
  const isUnreadable = faults.some(({ kind }) => kind === 'unreadable');
  const absent = recovery === undefined || isUnreadable ? 'Unknown' : 'None';
  return (
    <Figure
      name="Restore window"
      value={newest ? `Until ${ago(newest.to, now)}` : absent}
      alarm={noUsableBackup || (!restorable && faults.length > 0)}
    >
      {windows.toReversed().map(({ from, to }) => (
        <div key={from}>
          {dateTime(from)} to {dateTime(to)}
        </div>
      ))}
    </Figure>
  );
}
