/** Which page of the manual resolves a finding. */
import type { Finding } from './health.ts';

export const FAILOVER_RUNBOOK = 'docs/incidents/failover-happened.md';
export const ISOLATION_RUNBOOK = 'docs/incidents/most-machines-lost.md';

/**
 * An entry is an id, or an id and a subject. Findings that are not listed are no incident, and their remedy is all that
 * the operator needs. docs/guide/troubleshooting.md shows the same table.
 */
export const RUNBOOKS: Readonly<Record<string, readonly string[]>> = {
  'docs/incidents/writes-stopped.md': [
    'failover.commits-wait',
    'failover.no-daemon',
    'failover.no-leader',
    'failover.no-primary',
    'transactions.lock-queue',
    'transactions.unwritable',
  ],
  'docs/incidents/clients-cannot-connect.md': [
    'connections.near-limit',
    'failover.logins-fail',
    'hba.session-excluded',
    'poolers.lookup-fails',
    'poolers.paused',
    'poolers.starved',
    'poolers.unreachable',
    'services.path-fails',
    'services.ports-closed',
    'services.stopped tenure-haproxy',
    'services.stopped tenure-pgbouncer',
  ],
  'docs/incidents/standby-not-streaming.md': [
    'failover.lagging',
    'failover.no-candidate',
    'failover.no-synchronous-standby',
    'failover.not-streaming',
    'failover.replay-paused',
    'failover.single-copy',
    'failover.wal-gone',
  ],
  'docs/incidents/damaged-data.md': ['data.damaged', 'data.repaired'],
  'docs/incidents/disk-filling.md': ['disk.full', 'disk.inodes', 'disk.space', 'slots.idle'],
  'docs/incidents/etcd-down.md': [
    'etcd.alarm',
    'etcd.data-lost',
    'etcd.no-quorum',
    'etcd.quota',
    'etcd.slow',
    'etcd.slow-disk',
    'etcd.unreachable',
    'etcd.voter-down',
    'services.stopped tenure-etcd',
  ],
  'docs/incidents/machine-lost.md': ['failover.member-down', 'services.stopped tenure@main'],
  [ISOLATION_RUNBOOK]: ['failover.isolated'],
  'docs/incidents/site-lost.md': ['sites.link-stalled', 'sites.no-primary'],
  'docs/incidents/backups-fail.md': [
    'archive.backlog',
    'archive.failing',
    'archive.gap',
    'backup.damaged',
    'backup.failed',
    'backup.member-cannot-archive',
    'backup.none-usable',
    'backup.overdue',
    'backup.repository-mismatch',
    'backup.repository-unreadable',
    'backup.verification-failed',
    'backup.verification-overdue',
    'backup.wal-gap',
  ],
  'docs/guide/member-faults.md#a-standby-was-promoted-by-hand': ['failover.several-primaries'],
  'docs/guide/member-faults.md#tenures-own-logins-fail': ['hba.login-failed'],
};

const BY_FINDING = new Map(
  Object.entries(RUNBOOKS).flatMap(([page, findings]) => findings.map((one) => [one, page])),
);

export function withRunbook<T extends Finding>(finding: T): T {
  const runbook = BY_FINDING.get(`${finding.id} ${finding.subject}`) ?? BY_FINDING.get(finding.id);
  return runbook === undefined ? finding : { ...finding, runbook };
}
