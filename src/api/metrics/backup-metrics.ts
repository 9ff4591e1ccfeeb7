/** The backup metrics. Every daemon with `tenure.backup` reports them for the whole cluster. */
import { FAULT_KINDS } from '../../protocol/backup-schema.ts';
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

function windowEdge(edge: 'from' | 'to'): Samples {
  return ({ backup }) => {
    const at = backup?.recovery?.windows.at(-1)?.[edge];
    return at ? number(Date.parse(at) / 1000) : [];
  };
}

const damagedFiles: Samples = ({ backup }) =>
  (backup?.recovery?.faults ?? []).flatMap(({ backup: damaged }) => {
    if (damaged === undefined) return [];
    const { label, member, files } = damaged;
    return (files.length > 0 ? files : ['']).map((file) => ({
      labels: { backup: label, member: member ?? '', file },
      value: 1,
    }));
  });

const OF_FIRST: readonly Metric<ClusterStatus>[] = [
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
  {
    name: 'tenure_backup_window_start_timestamp_seconds',
    type: 'gauge',
    help: 'Start of the newest restore window, as Unix time; omitted while there is none.',
    samples: windowEdge('from'),
  },
  {
    name: 'tenure_backup_window_end_timestamp_seconds',
    type: 'gauge',
    help: 'When the last WAL file of that window was archived, as Unix time.',
    samples: windowEdge('to'),
  },
  {
    name: 'tenure_backup_restorable',
    type: 'gauge',
    help: 'Whether a restore reaches the last WAL file that the primary archived; omitted while a new cluster takes its first backup.',
    samples: ({ backup }) => {
      const { restorable = false, faults = [] } = backup?.recovery ?? {};
      const isKnown = restorable || faults.length > 0 || backup?.noUsableBackup;
      return isKnown ? number(Number(restorable)) : [];
    },
  },
  {
    name: 'tenure_backup_fault',
    type: 'gauge',
    help: `By kind (${FAULT_KINDS.join(', ')}): 1 if such a fault limits restores.`,
    samples: ({ backup }) => {
      const faults = backup?.recovery?.faults;
      return FAULT_KINDS.flatMap((kind) =>
        faults
          ? [{ labels: { kind }, value: Number(faults.some((one) => one.kind === kind)) }]
          : [],
      );
    },
  },
  {
    name: 'tenure_backup_damaged_file',
    type: 'gauge',
    help: 'By backup, member and file: 1 for the first damaged files of the newest damaged backups.',
    samples: damagedFiles,
  },
];

/** Other names in place of a label, so that the first repository's series stay as they are. */
const OF_SECOND = OF_FIRST.map(
  ({ name, type, samples }): Metric<ClusterStatus> => ({
    name: name.replace('_backup_', '_backup_second_'),
    type,
    help: `Like ${name}, for the second repository.`,
    samples: (status) =>
      status.backup?.second ? samples({ ...status, backup: status.backup.second }) : [],
  }),
);

export const BACKUP_METRICS: readonly Metric<ClusterStatus>[] = [...OF_FIRST, ...OF_SECOND];
