/** The one metric for all health checks. */
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Metric } from './exposition.ts';

/** A subject can be the name of a table or a role. Findings that differ only in it become one. */
export function withoutSubjects(status: ClusterStatus): ClusterStatus {
  const { health } = status;
  if (!health) return status;
  const byLabels = new Map(
    health.findings.map(({ subject: _subject, ...finding }) => {
      const { id, severity, member, silenced, maintenance } = finding;
      const state = silenced ? 'silenced' : maintenance === undefined;
      return [JSON.stringify([id, severity, member, state]), finding];
    }),
  );
  return { ...status, health: { ...health, findings: [...byLabels.values()] } };
}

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
