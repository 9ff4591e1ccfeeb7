/** The one metric for all health checks. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Metric } from './exposition.ts';

export const FINDING_METRIC: Metric<ClusterStatus> = {
  name: 'tenure_finding',
  type: 'gauge',
  help: 'By finding of the health checks: 1 while its state is active, 0 while it is silenced or maintenance.',
  samples: ({ health }) =>
    (health?.findings ?? []).map(
      ({ id, severity, member, subject = '', silenced, maintenance }) => {
        const planned = maintenance === undefined ? 'active' : 'maintenance';
        const state = silenced ? 'silenced' : planned;
        return {
          labels: { id, severity, member: member ?? '', subject, state },
          value: Number(state === 'active'),
        };
      },
    ),
};
