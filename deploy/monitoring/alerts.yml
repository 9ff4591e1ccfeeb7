# Alert rules for the job "tenure", whose targets have a "cluster" label (see prometheus.yml).
# The times assume ttl: 30. Every daemon reports the cluster-wide metrics, so the rules take the
# maximum: one alert per cluster, and none because a single daemon is cut off.
groups:
  - name: tenure
    rules:
      # Covers every check of tenurectl doctor. The value is 0 during a silence or planned
      # maintenance; min() ignores a member that has lost etcd and so knows of neither.
      - alert: TenureFinding
        expr: |
          min by (cluster, id, severity, member, subject) (tenure_finding{job="tenure"}) == 1
        for: 2m
        labels:
          severity: '{{ if eq $labels.severity "error" }}critical{{ else }}warning{{ end }}'
        annotations:
          summary: Cluster {{ $labels.cluster }} has the finding {{ $labels.id }}{{ with $labels.subject }} ({{ . }}){{ end }}{{ with $labels.member }} on {{ . }}{{ end }}.
          runbook_url: docs/guide/troubleshooting.md#from-a-finding

      # The patroni_* metrics stand in where failover_* is missing: before a daemon has read etcd,
      # and on Patroni.
      - alert: TenureAllDown
        expr: |
          max by (cluster) (up{job="tenure"}) == 0
          or (
            max by (cluster) (failover_state{job="tenure"})
            or max by (cluster) (patroni_postgres_running{job="tenure"})
          ) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: All members of {{ $labels.cluster }} are down or unreachable.
          runbook_url: docs/incidents/writes-stopped.md

      # Waits longer than an automatic failover takes.
      - alert: TenurePrimaryDown
        expr: |
          (
            max by (cluster) (failover_primary_healthy{job="tenure"})
            or max by (cluster) (
              (patroni_standby_leader{job="tenure"} == 1 or patroni_primary{job="tenure"})
              * patroni_postgres_running{job="tenure"}
            )
          ) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has no working primary.
          runbook_url: docs/incidents/writes-stopped.md

      # Scrapes on either side of a switchover show two primaries for one scrape interval.
      - alert: TenureMultiplePrimaries
        expr: |
          sum by (cluster) (patroni_primary{job="tenure"} * patroni_postgres_running{job="tenure"}) > 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} has {{ $value }} primaries.
          runbook_url: docs/guide/member-faults.md#a-standby-was-promoted-by-hand

      # Compares the cluster's count, which etcd stores, with its earlier value. increase() would
      # fire again when the failed member returns and catches up. The second operand of "or" covers
      # a newly scraped cluster.
      - alert: TenureFailoverOccurred
        expr: |
          max by (cluster) (last_over_time(failover_total{job="tenure"}[15m]))
          > (
            max by (cluster) (last_over_time(failover_total{job="tenure"}[1h] offset 15m))
            or min by (cluster) (min_over_time(failover_total{job="tenure"}[15m]))
          )
        labels:
          severity: warning
        annotations:
          summary: Cluster {{ $labels.cluster }} had an unplanned failover.
          runbook_url: docs/incidents/failover-happened.md

      # TenureAllDown replaces these alerts when no member is left. A target that is down reports no
      # name, so its earlier samples supply it.
      - alert: TenureMemberDown
        expr: |
          max by (cluster, instance) (up{job="tenure"} == 0 or patroni_postgres_running{job="tenure"} == 0)
          and on (cluster) patroni_postgres_running{job="tenure"} == 1
          unless on (cluster, instance) (
            last_over_time(patroni_postgres_running{job="tenure"}[1d])
            and on (cluster, name)
            label_replace(tenure_member_drained{job="tenure"} == 1, "name", "$1", "member", "(.*)")
          )
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: >-
            Member
            {{ with printf "last_over_time(patroni_postgres_running{job='tenure',cluster=%q,instance=%q}[15d])" $labels.cluster $labels.instance | query }}{{ . | first | label "name" }}{{ else }}{{ $labels.instance }}{{ end }}
            of {{ $labels.cluster }} is down or unreachable.
          runbook_url: docs/incidents/machine-lost.md

      - alert: TenureNoFailoverCandidate
        expr: |
          max by (cluster) (tenure_failover_candidates{job="tenure"}) == 0
          and count by (cluster) (up{job="tenure"}) > 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: No standby of {{ $labels.cluster }} can be promoted.
          runbook_url: docs/incidents/standby-not-streaming.md

      - alert: TenureNoSynchronousStandby
        expr: |
          max by (cluster) (tenure_synchronous_standbys{job="tenure"}) == 0
          and max by (cluster) (tenure_synchronous_mode{job="tenure"}) == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: Cluster {{ $labels.cluster }} is in synchronous mode but has no synchronous standby.
          runbook_url: docs/incidents/standby-not-streaming.md

      - alert: TenureReplicationLag
        expr: |
          max by (cluster, name) (tenure_replication_lag_bytes{job="tenure"}) > 100 * 2^20
          or max by (cluster, name) (tenure_replication_lag_seconds{job="tenure"}) > 60
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: Standby {{ $labels.name }} of {{ $labels.cluster }} lags behind the primary.
          runbook_url: docs/incidents/standby-not-streaming.md

      # The minimum size keeps healthy slots from being blamed for a disk that something else
      # filled.
      - alert: TenureSlotFillingDisk
        expr: |
          (max by (cluster, name, slot) (tenure_slot_retained_bytes{job="tenure"}) > 256 * 2^20)
          > on (cluster, name) group_left ()
          min by (cluster, name) (tenure_wal_disk_free_bytes{job="tenure"}) / 2
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: Slot {{ $labels.slot }} on {{ $labels.name }} of {{ $labels.cluster }} retains {{ $value | humanize1024 }}B of WAL.
          runbook_url: docs/incidents/disk-filling.md

      - alert: TenureArchiveFailing
        expr: |
          max by (cluster, name) (tenure_archive_failing{job="tenure"}) == 1
          or max by (cluster, name) (tenure_archive_failed_files{job="tenure"}) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: WAL archiving fails on {{ $labels.name }} of {{ $labels.cluster }}.
          runbook_url: docs/incidents/backups-fail.md

      - alert: TenureSlowLeaseRenewals
        expr: |
          histogram_quantile(0.9, sum by (cluster, le) (rate(tenure_lease_renewal_seconds_bucket{job="tenure"}[5m]))) > 1
          or sum by (cluster) (increase(tenure_lease_renewals_missed_total{job="tenure"}[5m])) > 3
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: Leader lease renewals of {{ $labels.cluster }} are slow or failing.
          runbook_url: docs/incidents/etcd-down.md

      # changes() does not depend on the members' clocks agreeing with Prometheus's.
      - alert: TenureEtcdUnreachable
        expr: |
          count by (cluster) (changes(patroni_dcs_last_seen{job="tenure"}[1m]) == 0 and on (instance) up{job="tenure"} == 1)
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: In {{ $labels.cluster }}, {{ $value }} of the daemons cannot read etcd.
          runbook_url: docs/incidents/etcd-down.md

      # min() ignores a member that has lost etcd and so misses the latest success.
      - alert: TenureBackupOverdue
        expr: |
          min by (cluster, task) (tenure_backup_overdue{job="tenure"}) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The scheduled {{ $labels.task }} of {{ $labels.cluster }} is overdue.
          runbook_url: docs/incidents/backups-fail.md

      - alert: TenureBackupFailing
        expr: |
          min by (cluster, task) (tenure_backup_failing{job="tenure"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: The last {{ $labels.task }} of {{ $labels.cluster }} failed.
          runbook_url: docs/incidents/backups-fail.md

      - alert: TenureRestoreImpossible
        expr: |
          max by (cluster) (tenure_backup_restorable{job="tenure"}) == 0
          unless on (cluster) tenure_backup_second_restorable{job="tenure"} == 1
        for: 15m
        labels:
          severity: critical
        annotations:
          summary: The current data of {{ $labels.cluster }} cannot be restored from its backups.
          runbook_url: docs/incidents/backups-fail.md

      - alert: TenureRestoreLimited
        expr: |
          min by (cluster, kind) (tenure_backup_fault{job="tenure"}) == 1
          and on (cluster) max by (cluster) (tenure_backup_restorable{job="tenure"}) == 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: A fault of the kind {{ $labels.kind }} limits the restores of {{ $labels.cluster }}.
          runbook_url: docs/incidents/backups-fail.md

      - alert: TenureScrapeMisconfigured
        expr: |
          sum(absent(up{job="tenure"})) or count(up{job="tenure", cluster=""})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: The job "tenure" has no targets, or a target has no "cluster" label.
          runbook_url: docs/guide/monitoring.md#tenurescrapemisconfigured
