/** The backup metrics. Every daemon with `tenure.backup` reports them for the whole cluster. */
import type { BackupStatus } from '../../protocol/backup-status.ts';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { type Metric, number } from './exposition.ts';

type Samples = Metric<ClusterStatus>['samples'];

function ageOf(which: 'last' | 'verified'): Samples {
  return ({ backup, collectedAt }) => {
    const at = backup?.[which]?.at;
    return at ? number(Math.max(0, Date.parse(collectedAt) - Date.parse(at)) / 1000) : [];
  };
}

function byTask(read: (status: BackupStatus, task: 'backup' | 'verification') => boolean): Samples {
  return ({ backup }) =>
    (['backup', 'verification'] as const).flatMap((task) =>
      backup ? [{ labels: { task }, value: Number(read(backup, task)) }] : [],
    );
}

export const BACKUP_METRICS: readonly Metric<ClusterStatus>[] = [
  {
    name: 'tenure_backup_age_seconds',
    type: 'gauge',
    help: 'Time since the newest backup ended; omitted while there is none.',
    samples: ageOf('last'),
  },
  {
    name: 'tenure_backup_verified_age_seconds',
    type: 'gauge',
    help: 'Time since the newest verified backup ended; omitted while there is none.',
    samples: ageOf('verified'),
  },
  {
    name: 'tenure_backup_overdue',
    type: 'gauge',
    help: 'By task (backup, verification): 1 after one and a half scheduled intervals without a success.',
    samples: byTask((status, task) => status[`${task}Overdue`]),
  },
  {
    name: 'tenure_backup_failing',
    type: 'gauge',
    help: 'By task: 1 if its last run failed, or if no backup can start.',
    samples: byTask((status, task) => status[`${task}Error`] !== null),
  },
];
