/** The metrics that are views of the cluster status. */

import {
  type ClusterStatus,
  hasSynchronousState,
  type MemberStatus,
  type SlotStatus,
} from '../../protocol/cluster-status.ts';
import { CLUSTER_STATES } from '../../protocol/status-schemas.ts';
import {
  isAnswering,
  isPrimaryHealthy,
  leaderStatusOf,
  standbysOf,
} from '../monitoring/members.ts';
import { BACKUP_METRICS } from './backup-metrics.ts';
import { flag, type Metric, number, type Sample } from './exposition.ts';
import { FINDING_METRIC } from './finding-metric.ts';

type Samples = Metric<ClusterStatus>['samples'];

/** Omitted until etcd has been read: an empty member list would look like an outage. */
function ofCluster(samples: Samples): Samples {
  return (status) => (status.etcd.lastReadAt === null ? [] : samples(status));
}

/** Omitted while this node's PostgreSQL does not answer. */
function ofNode(samples: (member: MemberStatus) => readonly Sample[]): Samples {
  return ({ members, source }) => {
    const member = members.find(({ name }) => name === source);
    return member !== undefined && isAnswering(member) ? samples(member) : [];
  };
}

function ofSlots(read: (slot: SlotStatus) => number | boolean | null): Samples {
  return ofNode(({ server }) =>
    (server?.slots ?? []).flatMap((slot) => {
      const value = read(slot);
      const labels = { slot: slot.name, type: slot.type };
      return value === null ? [] : [{ labels, value: Number(value) }];
    }),
  );
}

/** Every daemon reports these for the whole cluster. */
export const CLUSTER_METRICS: readonly Metric<ClusterStatus>[] = [
  {
    name: 'failover_state',
    type: 'gauge',
    help: '1 while at least one member is healthy, 0 when all are down.',
    samples: ofCluster(({ members }) => flag(members.some(({ health }) => health.healthy))),
  },
  {
    name: 'failover_total',
    type: 'counter',
    help: 'Unplanned changes of the primary.',
    samples: ofCluster(({ totals }) => number(totals.failovers)),
  },
  {
    name: 'failover_recoveries_total',
    type: 'counter',
    help: 'Times that this daemon saw an unhealthy member become healthy again.',
    samples: ({ totals }) => number(totals.recoveries),
  },
  {
    name: 'failover_health_check_failures_total',
    type: 'counter',
    help: 'Failed checks of members by this daemon.',
    samples: ({ totals }) => number(totals.healthCheckFailures),
  },
  {
    name: 'failover_primary_healthy',
    type: 'gauge',
    help: '1 while this daemon knows of a healthy leader that runs as a primary (in a standby cluster, as the standby leader), otherwise 0.',
    samples: ofCluster((status) => flag(isPrimaryHealthy(status))),
  },
  {
    name: 'failover_standby_healthy',
    type: 'gauge',
    help: 'By standby: 0 after three failed checks in a row, otherwise 1.',
    samples: (status) =>
      standbysOf(status).map(({ name, health }) => ({
        labels: { standby: name },
        value: Number(health.healthy),
      })),
  },
  {
    name: 'tenure_member_drained',
    type: 'gauge',
    help: 'By member: 1 while it is drained, otherwise 0.',
    samples: ofCluster(({ members }) =>
      members.map(({ name, drained }) => ({ labels: { member: name }, value: drained ? 1 : 0 })),
    ),
  },
  {
    name: 'tenure_cluster_state',
    type: 'gauge',
    help: '1 for the current state of the cluster, 0 for the others.',
    samples: (status) =>
      CLUSTER_STATES.map((state) => ({ labels: { state }, value: Number(state === status.state) })),
  },
  FINDING_METRIC,
  {
    name: 'tenure_switchovers_total',
    type: 'counter',
    help: 'Planned changes of the primary.',
    samples: ofCluster(({ totals }) => number(totals.switchovers)),
  },
  {
    name: 'tenure_failover_candidates',
    type: 'gauge',
    help: 'Standbys that are eligible for promotion.',
    samples: ofCluster(({ members }) =>
      number(members.filter(({ promotion }) => promotion?.eligible).length),
    ),
  },
  {
    name: 'tenure_synchronous_mode',
    type: 'gauge',
    help: '1 while synchronous_mode is on or quorum.',
    samples: ofCluster(({ synchronousMode }) => flag(synchronousMode !== 'off')),
  },
  {
    name: 'tenure_synchronous_standbys',
    type: 'gauge',
    help: 'Members whose sync_state on the primary is sync or quorum; omitted while the leader does not answer.',
    samples: (status) => {
      const leader = leaderStatusOf(status);
      if (leader === null || !isAnswering(leader)) return [];
      return number(standbysOf(status).filter(hasSynchronousState).length);
    },
  },
  {
    name: 'tenure_site_streaming',
    type: 'gauge',
    help: 'By other site: 1 while the standby site streams from the primary site, otherwise 0.',
    samples: ({ otherSite: site }) =>
      site ? [{ labels: { site: site.name }, value: Number(site.state === 'streaming') }] : [],
  },
  {
    name: 'tenure_site_loss_seconds',
    type: 'gauge',
    help: 'By other site: the commits that the loss of the primary site would cost at most.',
    samples: ({ otherSite: site }) =>
      site?.lossSeconds == null ? [] : [{ labels: { site: site.name }, value: site.lossSeconds }],
  },
  {
    name: 'tenure_status_timestamp_seconds',
    type: 'gauge',
    help: 'When the cluster status behind these metrics was collected, in seconds since the epoch.',
    samples: ({ collectedAt }) => number(Date.parse(collectedAt) / 1000),
  },
  ...BACKUP_METRICS,
];

/** Each daemon reports these for its own PostgreSQL only, so that no series is duplicated. */
export const SERVER_METRICS: readonly Metric<ClusterStatus>[] = [
  {
    name: 'tenure_replication_lag_bytes',
    type: 'gauge',
    help: 'WAL of the primary that this standby has not replayed.',
    samples: ofNode(({ replication }) => number(replication?.lagBytes ?? null)),
  },
  {
    name: 'tenure_replication_lag_seconds',
    type: 'gauge',
    help: 'Replay delay of this standby; 0 when all WAL is replayed.',
    samples: ofNode(({ replication }) => number(replication?.lagSeconds ?? null)),
  },
  {
    name: 'tenure_slot_retained_bytes',
    type: 'gauge',
    help: 'WAL retained by a replication slot, by slot and type.',
    samples: ofSlots(({ retainedBytes }) => retainedBytes),
  },
  {
    name: 'tenure_slot_active',
    type: 'gauge',
    help: '1 while a replication slot is in use.',
    samples: ofSlots(({ active }) => active),
  },
  {
    name: 'tenure_slot_lost',
    type: 'gauge',
    help: '1 if WAL that a replication slot needs has been removed.',
    samples: ofSlots(({ lost }) => lost),
  },
  {
    name: 'tenure_wal_disk_free_bytes',
    type: 'gauge',
    help: 'Free space on the file system that holds pg_wal.',
    samples: ofNode(({ server }) => number(server?.walDisk?.freeBytes ?? null)),
  },
  {
    name: 'tenure_wal_disk_size_bytes',
    type: 'gauge',
    help: 'Size of the file system that holds pg_wal.',
    samples: ofNode(({ server }) => number(server?.walDisk?.totalBytes ?? null)),
  },
  {
    name: 'tenure_wal_disk_used_bytes',
    type: 'gauge',
    help: 'Used space on the file system that holds pg_wal, without the blocks reserved for root.',
    samples: ofNode(({ resources }) => {
      const disks = resources?.disks.known ? resources.disks.value : [];
      return number(disks.find(({ uses }) => uses.includes('wal'))?.usedBytes ?? null);
    }),
  },
  {
    name: 'tenure_archive_failing',
    type: 'gauge',
    help: '1 while WAL archiving fails, 0 while it works or is off.',
    samples: ofNode(({ server }) =>
      server?.archive ? flag(server.archive.state === 'failing') : [],
    ),
  },
  {
    name: 'tenure_connections_used',
    type: 'gauge',
    help: 'Client connections.',
    samples: ofNode(({ server }) => number(server?.connections?.used ?? null)),
  },
  {
    name: 'tenure_connections_max',
    type: 'gauge',
    help: 'The value of max_connections.',
    samples: ofNode(({ server }) => number(server?.connections?.max ?? null)),
  },
  {
    name: 'tenure_connections',
    type: 'gauge',
    help: 'Client connections by their state in pg_stat_activity.',
    samples: ofNode(({ server }) =>
      Object.entries(server?.connections?.byState ?? {}).map(([state, value]) => ({
        labels: { state },
        value,
      })),
    ),
  },
];
