import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { dateTime } from '../model/format.ts';
import { dashboardUrl } from '../model/members.ts';

export function Disconnected({
  status,
  error,
}: {
  status: ClusterStatus | null;
  error: string;
}): VNode {
  const links = (status?.members ?? []).flatMap((member) => {
    const url = member.name === status?.source ? null : dashboardUrl(member);
    return url === null
      ? []
      : [
          <a key={member.name} href={url}>
            {member.name}
          </a>,
        ];
  });
  return (
    <div class="banner bad" role="alert">
      <strong>
        No status from {status?.source ?? 'the daemon'}: {error}
      </strong>
      <p>
        {status && `Everything below dates from ${dateTime(status.collectedAt)}. `}
        The page keeps trying.
      </p>
      {links.length > 0 && <p class="row">Open another member's dashboard: {links}</p>}
    </div>
  );
}
