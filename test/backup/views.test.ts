/** The backup status in the metrics and in `tenurectl doctor`. */
import { expect, it } from 'vitest';
import { CLUSTER_METRICS } from '../../src/api/metrics/cluster-metrics.ts';
import { exposition } from '../../src/api/metrics/exposition.ts';
import { reportText } from '../../src/ctl/doctor/command.ts';
import { examine } from '../../src/ctl/doctor/examine.ts';
import { AT, clusterStatus } from '../api/monitoring/statuses.ts';
import { factsWith, known } from '../ctl/doctor/facts.ts';

const hoursAgo = (hours: number) => new Date(Date.parse(AT) - hours * 3_600_000).toISOString();
const status = clusterStatus({
  backup: {
    last: { label: 'I', at: hoursAgo(40) },
    verified: { label: 'F', at: hoursAgo(100), verifiedAt: hoursAgo(99) },
    backupOverdue: true,
    verificationOverdue: false,
    backupError: null,
    verificationError: 'a WAL file is missing',
    running: null,
  },
});

it('reports ages and failures as metrics', () => {
  const text = exposition(CLUSTER_METRICS, status, { scope: 's', name: 'n' }).replaceAll(
    /scope="s",name="n",?/g,
    '',
  );
  expect(text.match(/^tenure_backup.*/gm)).toEqual([
    'tenure_backup_age_seconds{} 144000',
    'tenure_backup_verified_age_seconds{} 360000',
    'tenure_backup_overdue{task="backup"} 1',
    'tenure_backup_overdue{task="verification"} 0',
    'tenure_backup_failing{task="backup"} 0',
    'tenure_backup_failing{task="verification"} 1',
  ]);
});

it('reports them in doctor', () => {
  const text = reportText(examine({ ...factsWith(), now: Date.parse(AT), status: known(status) }));
  expect(text).toContain('WARNING backup.overdue');
  expect(text).toContain(
    'ERROR backup.verification-failed\n  Problem: The verification failed: a WAL file is missing',
  );
  expect(text).toContain('Last backup: 40 h old. Last verified backup: 100 h old.');
});
