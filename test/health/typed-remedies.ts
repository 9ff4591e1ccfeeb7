/** What shows for each finding that its remedy works. Every id is in exactly one of these lists. */

const ids = (text: string): string[] => text.trim().split(/\s+/);

/** By the file that causes the finding, runs the printed commands as they stand, and sees it clear. */
export const TYPED: Readonly<Record<string, readonly string[]>> = {
  'test/backup/unusable.real.test.ts': ids(`
    backup.damaged backup.failed backup.none-usable backup.overdue backup.repository-mismatch
    backup.verification-failed backup.verification-overdue backup.wal-gap failover.restore-open`),
  'test/ctl/doctor/archive-gap.real.test.ts': ids('archive.gap'),
  'test/ctl/doctor/doctor.real.test.ts': ids(`
    api.no-password api.sample-password certificates.expired certificates.expiring collation.version-mismatch
    connections.wal-senders etcd.alarm etcd.quota failover.drained failover.no-candidate failover.no-hang-timeout
    failover.no-standby-timeout failover.short-standby-timeout failover.zone-asynchronous failover.zone-missing
    failover.zone-no-candidate hba.invalid hba.key-ignored hba.replication-rejected hba.rewind-rejected hba.rules-differ
    rewind.disabled rewind.no-full-page-writes rewind.no-hints rewind.no-privileges settings.differ
    settings.pending-restart slots.idle slots.near-limit timing.contradictory timing.delayed-candidate
    timing.delayed-standbys transactions.prepared`),
  'test/e2e/cluster/broken-logins.real.test.ts': ids(
    'failover.logins-fail rewind.inaccessible-files',
  ),
  'test/e2e/cluster/causes.real.test.ts': ids('failover.wal-gone'),
  'test/e2e/cluster/damage.real.test.ts': ids('data.damaged'),
  'test/e2e/cluster/failover-slots.real.test.ts': ids('slots.not-synchronized'),
  'test/e2e/cluster/logical-slots.real.test.ts': ids('slots.consumer-ahead'),
  'test/e2e/cluster/slot-consumers.real.test.ts': ids('slots.logical-unusable'),
  'test/e2e/containers/journey/monitoring.ts': ids('services.stopped'),
  'test/e2e/containers/journey/operations.ts': ids('poolers.startup-hang software.missing'),
  'test/e2e/containers/journey/restore.ts': ids('disk.full'),
  'test/e2e/dashboard/production.real.test.ts': ids('failover.replay-paused'),
  'test/health/daemon-remedies.real.test.ts': ids(`
    archive.not-configured collation.library-differs failover.check-refused failover.unfinished-maintenance
    failover.upgrade-open hba.fast-forward-rejected poolers.not-admin poolers.not-configured poolers.unreachable
    settings.outdated-binaries settings.version-differs`),
  'test/health/machine-remedies.real.test.ts': ids(`
    certificates.not-yet-valid certificates.rejected certificates.rotation-unfinished certificates.two-authorities
    etcd.voter-down failover.member-down hba.session-excluded notifications.failing services.haproxy-rules
    services.outdated settings.not-shared`),
  'test/machines/etcd/etcd-replacement.real.test.ts': ids('etcd.members-differ etcd.voters'),
  'test/health/one-cause.real.test.ts': ids(`
    settings.subscription-loses-rows settings.weak-commit`),
  'test/health/next-start.real.test.ts': ids(
    'files.prevent-start files.secret-exposed services.disabled',
  ),
  'test/health/refused-logins.ts': ids('hba.login-failed'),
  'test/health/resources.real.test.ts': ids(`
    connections.near-limit disk.space failover.paused slots.lost wraparound.multixact wraparound.xid`),
  'test/health/transactions.real.test.ts': ids('transactions.lock-queue transactions.unwritable'),
  'test/machines/sites/roles.real.test.ts': ids('sites.drill'),
  'test/machines/sites/sites.real.test.ts': ids(`
    sites.link-stalled sites.needs-rejoin sites.no-primary`),
  'test/machines/pgbouncer/pools.real.test.ts': ids('poolers.overbooked settings.reads-fail'),
};

/** The remedy is advice. Its commands, if it has any, match {@link CHANGES_NOTHING}. */
export const ADVICE: readonly string[] = ids(`
  archive.backlog archive.failing archive.recovery-command backup.member-cannot-archive backup.not-configured
  backup.repository-unreadable backup.retention-not-set certificates.locked-out certificates.unreadable collation.rebuilding
  data.not-scanned data.repaired
  disk.ephemeral  disk.inodes etcd.data-lost etcd.no-quorum etcd.slow etcd.slow-disk etcd.unreachable etcd.version
  failover.degraded-primary failover.degraded-standby failover.fault-follows-role failover.flapping-link failover.isolated failover.single-copy
  failover.api-unreachable failover.disk-hangs disk.temporary
  failover.cluster-unreadable failover.commits-wait failover.lagging failover.no-access failover.no-daemon
  failover.no-leader failover.no-member-key failover.no-primary failover.no-remote-stream
  failover.no-synchronous-standby failover.no-takeover failover.not-demoted failover.not-promotable
  failover.not-streaming failover.several-primaries failover.slow failover.zone-unprotected hba.networks-not-enforced
  hba.unreachable hba.void-behind-proxy poolers.login-retry poolers.lookup-fails poolers.min-pool-size poolers.paused
  poolers.prepared-statements poolers.roles-missing poolers.route-unchecked poolers.session-mode
  poolers.setting-changed poolers.stale-password poolers.starved
  poolers.unidentified poolers.wait-timeout rewind.fails-after-login rewind.not-installed rewind.pgpass-unwritable rewind.program-fails
  services.path-fails services.ports-closed settings.version-too-new software.refused-release sites.former-data sites.two-primaries slots.consumers-wait slots.sync-login
  timing.clock timing.watchdog`);

/** Commands that show something, or open an editor. */
export const CHANGES_NOTHING =
  /^(sudo )?(tenurectl (why|list|doctor|scan|connection|member list|backup list)\b|tenurectl edit-config \w+$|journalctl |pg_isready |du |etcdctl .* endpoint health$|psql .* -c .SELECT (?!pg_))/;
