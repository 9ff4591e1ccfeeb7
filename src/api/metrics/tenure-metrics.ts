/**
 * The `tenure_*` metrics, and three process metrics with their conventional names. The histograms are in
 * base/measures.ts.
 */
import { OUTCOMES, REQUEST_KINDS } from '../../base/measures.ts';
import { TENURE_VERSION } from '../../base/version.ts';
import type { Snapshot } from '../../status/status.ts';
import { type Metric, number, type Sample } from './exposition.ts';

const GUARD_STATES = ['off', 'missing', 'disarmed', 'armed', 'fired'] as const;
const WATCHDOG_STATES = ['off', 'idle', 'active', 'failed'] as const;

export const OWN_METRICS: readonly Metric<Snapshot>[] = [
  {
    name: 'tenure_info',
    type: 'gauge',
    help: 'Always 1; the label is the Tenure version.',
    samples: () => [{ labels: { version: TENURE_VERSION }, value: 1 }],
  },
  {
    name: 'tenure_lease_remaining_seconds',
    type: 'gauge',
    help: 'Time until the last confirmed lease renewal expires; only on the leader.',
    samples: ({ leaderDeadline, now }) =>
      number(leaderDeadline === null ? null : Math.max(0, leaderDeadline - now) / 1000),
  },
  {
    name: 'tenure_lease_renewals_missed_total',
    type: 'counter',
    help: 'Leader lease renewals that failed or could not be confirmed.',
    samples: ({ measures }) => number(measures.renewalsMissed),
  },
  {
    name: 'tenure_tick_overdue_seconds',
    type: 'gauge',
    help: 'Time by which the next HA cycle is overdue.',
    samples: ({ nextTickDue, now }) => number(Math.max(0, now - nextTickDue) / 1000),
  },
  {
    name: 'tenure_rule',
    type: 'gauge',
    help: 'Always 1; the label is the rule behind the latest decision.',
    samples: ({ decision }) =>
      decision === null ? [] : [{ labels: { rule: decision.rule }, value: 1 }],
  },
  {
    name: 'tenure_jobs_total',
    type: 'counter',
    help: 'Finished PostgreSQL jobs, by kind and outcome.',
    samples: ({ measures }) =>
      [...measures.jobs].flatMap(([job, { ok, failed }]): Sample[] => [
        { labels: { job, outcome: 'ok' }, value: ok },
        { labels: { job, outcome: 'failed' }, value: failed },
      ]),
  },
  {
    name: 'tenure_guard_state',
    type: 'gauge',
    help: '1 for the current state of the fencing process (tenure-guard), 0 for the others.',
    samples: ({ guard }) =>
      GUARD_STATES.map((state) => ({ labels: { state }, value: guard.state === state ? 1 : 0 })),
  },
  {
    name: 'tenure_watchdog_state',
    type: 'gauge',
    help: '1 for the current state of the hardware watchdog, 0 for the others.',
    samples: ({ watchdog }) =>
      WATCHDOG_STATES.map((state) => ({
        labels: { state },
        value: watchdog.state === state ? 1 : 0,
      })),
  },
  {
    name: 'tenure_unconfirmed_commits',
    type: 'gauge',
    help: 'Commits that stopped waiting before a synchronous standby confirmed them; a failover may lose them.',
    samples: ({ cluster }) => number(cluster === null ? null : (cluster.unconfirmed?.count ?? 0)),
  },
  {
    name: 'tenure_archive_pending_files',
    type: 'gauge',
    help: 'WAL files that the daemon has saved for archiving, or that are queued behind a failing archiver.',
    samples: ({ measures }) => number(measures.archive()?.pending ?? null),
  },
  {
    name: 'tenure_archive_failed_files',
    type: 'gauge',
    help: 'Pending WAL files that could not be archived; the archive may have a gap.',
    samples: ({ measures }) => number(measures.archive()?.failed ?? null),
  },
  {
    name: 'tenure_etcd_requests_total',
    type: 'counter',
    help: 'etcd requests by kind and outcome; the kind harmless covers lease keep-alives and TTL queries.',
    samples: ({ measures }) =>
      REQUEST_KINDS.flatMap((kind) =>
        OUTCOMES.map((outcome) => ({
          labels: { kind, outcome },
          value: measures.requests[kind][outcome],
        })),
      ),
  },
  {
    name: 'tenure_child_processes',
    type: 'gauge',
    help: 'Running tools and scripts, excluding PostgreSQL and the fencing process.',
    samples: ({ measures }) => number(measures.children().running),
  },
  {
    name: 'tenure_child_processes_started_total',
    type: 'counter',
    help: 'Tools and scripts started.',
    samples: ({ measures }) => number(measures.children().started),
  },
  {
    name: 'process_resident_memory_bytes',
    type: 'gauge',
    help: 'Resident memory of the daemon.',
    samples: () => number(process.memoryUsage.rss()),
  },
  {
    name: 'process_cpu_seconds_total',
    type: 'counter',
    help: 'User and system CPU time of the daemon.',
    samples: () => {
      const { user, system } = process.cpuUsage();
      return number((user + system) / 1e6);
    },
  },
  {
    name: 'process_start_time_seconds',
    type: 'gauge',
    help: 'Start time of the daemon, in seconds since the epoch.',
    samples: () => number(Math.round(performance.timeOrigin) / 1000),
  },
];
