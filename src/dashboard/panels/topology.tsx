import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { UNKNOWN } from '../model/format.ts';
import { hasSynchronousState } from '../model/members.ts';
import { type Branch, replicationTrees } from '../model/topology.ts';
import { Panel } from '../widgets/panel.tsx';
import { MemberCard } from './member-card.tsx';

/** Nested lists, which screen readers can follow; the style sheet draws the arrows. */
function Tree({ branch, status }: { branch: Branch; status: ClusterStatus }): VNode {
  const { member, standbys } = branch;
  return (
    <div class="tree">
      <MemberCard member={member} status={status} />
      {standbys.length > 0 && (
        <ul class="standbys" aria-label={`Standbys of ${member.name}`}>
          {standbys.map((standby) => (
            <li key={standby.member.name}>
              <span
                class="link"
                data-synchronous={hasSynchronousState(standby.member)}
                data-stale={standby.member.stale !== null}
              >
                <span>{standby.member.replication?.syncState ?? UNKNOWN}</span>
              </span>
              <Tree branch={standby} status={status} />
            </li>
          ))}
        </ul>
      )}
    </div>
  );
}

export function Topology({ status }: { status: ClusterStatus }): VNode {
  const trees = replicationTrees(status);
  const led = trees.find(({ member }) => member.name === status.leader?.name);
  const detached = trees.filter((tree) => tree !== led);
  return (
    <Panel title="Topology" width="wide" aside="Arrows show the flow of WAL">
      <div class="topology">
        {trees.length === 0 && <p class="empty">No members are known.</p>}
        {led && <Tree branch={led} status={status} />}
        {detached.length > 0 && (
          <div class="detached">
            <p class="note">Not known to stream from a leader</p>
            {detached.map((tree) => (
              <Tree key={tree.member.name} branch={tree} status={status} />
            ))}
          </div>
        )}
      </div>
    </Panel>
  );
}
