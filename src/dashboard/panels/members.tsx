import type { VNode } from 'preact';
import type { ClusterStatus, MemberStatus } from '../../protocol/cluster-status.ts';
import type { Action } from '../actions/actions.tsx';
import { bytes, label, UNKNOWN } from '../model/format.ts';
import { address, condition, maintenanceMarks, ownTags } from '../model/members.ts';
import { Badge } from '../widgets/indicators.tsx';
import { Panel } from '../widgets/panel.tsx';

interface Props {
  readonly status: ClusterStatus;
  readonly live: boolean;
  readonly permitted: readonly string[];
  readonly onAction: (action: Action) => void;
}

function Tags({ member }: { member: MemberStatus }): VNode {
  const entries = ownTags(member);
  if (entries.length === 0) return <span class="note">none</span>;
  return (
    <ul class="tags">
      {entries.map(([key, value]) => (
        <li key={key}>
          {key}: {typeof value === 'string' ? value : JSON.stringify(value)}
        </li>
      ))}
    </ul>
  );
}

const COLUMNS: Readonly<Record<string, (member: MemberStatus) => VNode | string>> = {
  State: (member) => (
    <span class="row">
      <Badge {...condition(member)} />
      {member.stale !== null && <Badge tone="neutral" text="Stale" />}
      {maintenanceMarks(member).map((mark) => (
        <Badge key={mark.text} {...mark} />
      ))}
    </span>
  ),
  Address: address,
  LSN: ({ server }) => (server?.lsn ? <code>{server.lsn}</code> : UNKNOWN),
  Connections: ({ server }) =>
    server?.connections ? `${server.connections.used} of ${server.connections.max}` : UNKNOWN,
  'WAL disk free': ({ server }) => bytes(server?.walDisk?.freeBytes),
  Tags: (member) => <Tags member={member} />,
};

export function Members({ status, live, permitted, onAction }: Props): VNode {
  const hasActions = permitted.includes('restart');
  const button = (kind: 'restart' | 'reinitialize', member: string): VNode => (
    <button
      type="button"
      aria-label={`${label(kind)} ${member}`}
      disabled={!live}
      onClick={() => onAction({ kind, member })}
    >
      {label(kind)}
    </button>
  );
  return (
    <Panel title="Members" width="full">
      <table>
        <thead>
          <tr>
            {['Name', ...Object.keys(COLUMNS), ...(hasActions ? ['Actions'] : [])].map((name) => (
              <th key={name} scope="col" class="note">
                {name}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {status.members.map((member) => (
            <tr key={member.name}>
              <th scope="row">{member.name}</th>
              {Object.entries(COLUMNS).map(([name, cell]) => (
                <td key={name} data-label={name}>
                  {cell(member)}
                </td>
              ))}
              {hasActions && (
                <td class="member-actions">
                  {button('restart', member.name)}
                  {member.name !== status.leader?.name &&
                    permitted.includes('reinitialize') &&
                    button('reinitialize', member.name)}
                </td>
              )}
            </tr>
          ))}
        </tbody>
      </table>
    </Panel>
  );
}
