import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { Candidates } from '../widgets/candidates.tsx';
import { Panel } from '../widgets/panel.tsx';

export function Forecast({ status }: { status: ClusterStatus }): VNode {
  const { members, failoverCandidate, paused } = status;
  const standbys = members.flatMap(({ name, promotion }) =>
    promotion ? [{ name, ...promotion }] : [],
  );
  return (
    <Panel title="In a failover now" width="narrow">
      {(paused || failoverCandidate === null) && (
        <p class="banner warning">
          {paused
            ? 'Automatic failover is off while the cluster is paused.'
            : 'No standby could be promoted.'}
        </p>
      )}
      <Candidates members={standbys} winner={failoverCandidate} />
    </Panel>
  );
}
