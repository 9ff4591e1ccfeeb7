/** The backup status in the metrics and in `tenurectl doctor`. */
import { expect, it } from 'vitest';
import { CLUSTER_METRICS } from '../../src/api/metrics/cluster-metrics.ts';
import { exposition } from '../../src/api/metrics/exposition.ts';
import { reportText } from '../../src/ctl/doctor/command.ts';
import { examine } from '../../src/health/examine.ts';
import { summarize } from '../../src/health/summary.ts';
import type { BackupStatus, RecoveryStatus } from '../../src/protocol/backup-status.ts';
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

it('reports ages and failures as metrics', async () => {
  const text = (await exposition(CLUSTER_METRICS, status, { scope: 's', name: 'n' })).replaceAll(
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

const DAMAGE = 'backup I, taken on n2, is damaged: invalid page checksums in base/5/16384';
const withRecovery = (changes: Partial<RecoveryStatus>) =>
  clusterStatus({
    backup: {
      ...(status.backup as BackupStatus),
      recovery: {
        checkedAt: AT,
        windows: [
          {
            from: '2026-03-01T01:00:00Z',
            to: '2026-03-02T00:00:00Z',
            fromLsn: '0/100',
            toLsn: '0/900',
          },
        ],
        restorable: true,
        faults: [],
        ...changes,
      },
    },
  });
const damaged = withRecovery({
  faults: [
    {
      kind: 'damaged-backup',
      text: DAMAGE,
      backup: { label: 'I', member: 'n2', files: ['base/5/16384'] },
    },
  ],
});
const report = (of: typeof status) =>
  examine({ ...factsWith(), now: Date.parse(AT), status: known(of) });

it('names the repository that is down, and keeps the series of the first', async () => {
  const fault = { kind: 'unreadable', text: 'no answer' } as const;
  const [sound, down] = [{}, { windows: [], restorable: false, faults: [fault] }].map(
    (changes) => ({ ...(withRecovery(changes).backup as BackupStatus), verificationError: null }),
  ) as [BackupStatus, BackupStatus];
  const firstDown = clusterStatus({ backup: { ...down, second: sound } });
  expect(reportText(report(firstDown))).toMatch(
    /Problem: Repository 1: No answer.*Repository 2 restores the present data.*backup list --repo 1/s,
  );
  expect(reportText(report(firstDown))).toMatch(/^Repository 2: Last backup/m);
  const facts = { ...factsWith(), now: Date.parse(AT), status: known(firstDown) };
  expect(summarize(facts, []).restore).toMatch(/^Repository 2: A restore could bring back/);
  const text = await exposition(CLUSTER_METRICS, firstDown, { scope: 's', name: 'n' });
  expect(text.match(/^tenure_backup\w*_restorable.*/gm)).toEqual([
    'tenure_backup_restorable{scope="s",name="n"} 0',
    'tenure_backup_second_restorable{scope="s",name="n"} 1',
  ]);
});

it('reports the restore window and a damaged file as metrics', async () => {
  const text = await exposition(CLUSTER_METRICS, damaged, { scope: 's', name: 'n' });
  expect(
    text
      .replaceAll(/scope="s",name="n",?/g, '')
      .match(/^tenure_backup.*/gm)
      ?.slice(6),
  ).toEqual([
    'tenure_backup_window_start_timestamp_seconds{} 1772326800',
    'tenure_backup_window_end_timestamp_seconds{} 1772409600',
    'tenure_backup_restorable{} 1',
    'tenure_backup_fault{kind="mismatch"} 0',
    'tenure_backup_fault{kind="unreadable"} 0',
    'tenure_backup_fault{kind="wal-gap"} 0',
    'tenure_backup_fault{kind="damaged-backup"} 1',
    'tenure_backup_fault{kind="damaged-repository"} 0',
    'tenure_backup_damaged_file{backup="I",member="n2",file="base/5/16384"} 1',
  ]);
});

it('reports them in doctor, with the member', () => {
  expect(report(damaged).findings).toContainEqual(
    expect.objectContaining({ id: 'backup.damaged', severity: 'error', member: 'n2' }),
  );
  expect(reportText(report(damaged))).toContain(
    '100 h old. Restore window: 2026-03-01T01:00:00Z to 2026-03-02T00:00:00Z (0/100 to 0/900).',
  );
});

it('says in doctor what a gap after the newest backup costs', () => {
  const faults = [{ kind: 'wal-gap', text: 'a gap' } as const];
  expect(report(withRecovery({ restorable: false, faults })).findings).toContainEqual(
    expect.objectContaining({
      id: 'backup.wal-gap',
      severity: 'error',
      impact: 'Nothing after 2026-03-02T00:00:00Z can be restored.',
    }),
  );
});

it('asks for no further backup after a gap that a backup has followed', () => {
  const faults = [{ kind: 'wal-gap', text: 'a gap' } as const];
  const { findings } = report(withRecovery({ restorable: true, faults }));
  expect(findings.find(({ id }) => id === 'backup.wal-gap')).toMatchObject({
    severity: 'warning',
    remedy: [{ command: null }, { command: null }],
  });
});

it('does not pass a restore window that is unknown or old', () => {
  const reasons = (of: typeof status) => report(of).unchecked.map(({ reason }) => reason);
  expect(reasons(status)).toContain('the primary has not reported the restore window');
  expect(reasons(withRecovery({ checkedAt: hoursAgo(1) }))).toContain(
    `the restore window was last checked at ${hoursAgo(1)}`,
  );
});

it('reports backups that all belong to another history, although no file is at fault', async () => {
  const { backup } = withRecovery({ restorable: false, windows: [] });
  const left = clusterStatus({ backup: { ...(backup as BackupStatus), noUsableBackup: true } });
  expect(reportText(report(left))).toContain('ERROR backup.none-usable');
  expect(summarize({ ...factsWith(), status: known(left) }, []).restore).toContain(
    'restore nothing',
  );
  expect(await exposition(CLUSTER_METRICS, left, { scope: 's', name: 'n' })).toMatch(
    /^tenure_backup_restorable\S+ 0$/m,
  );
});
