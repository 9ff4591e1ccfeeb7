import type { ComponentChildren, VNode } from 'preact';
import type { ArchiveStatus, ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, count, duration, label, seconds, UNKNOWN } from '../model/format.ts';
import { hasSynchronousState, isWorking } from '../model/members.ts';

interface FigureProps {
  readonly name: string;
  readonly value: string;
  readonly alarm: boolean;
  readonly children: ComponentChildren;
}

export function Figure({ name, value, alarm, children }: FigureProps): VNode {
  return (
    <div>
      <dt class="note">{name}</dt>
      <dd class={alarm ? 'figure bad' : 'figure'} title={value}>
        {value}
      </dd>
      <dd class="note">{children}</dd>
    </div>
  );
}

const ARCHIVE_STATES = { off: 'Off', ok: 'Working', failing: 'Failing' } as const;
const REPLICATION_MODES = { off: 'Async', on: 'Sync', quorum: 'Quorum' } as const;

function archiveDetail(archive: ArchiveStatus | null, now: string): string {
  if (archive === null) return 'No report from a leader';
  const { state, pendingFiles, lastArchivedAt, lastFailedWal } = archive;
  if (state === 'off') return 'WAL is not archived';
  const pending =
    pendingFiles === null ? 'Backlog unknown' : `${count(pendingFiles, 'file')} waiting`;
  if (state === 'failing') return `${pending}, failed on ${lastFailedWal ?? 'an unknown file'}`;
  return `${pending}, ${lastArchivedAt === null ? 'none archived yet' : `last ${ago(lastArchivedAt, now)}`}`;
}

export function Summary({ status }: { status: ClusterStatus }): VNode {
  const { leader, members, etcd, synchronousMode, collectedAt, otherSite } = status;
  const leading = members.find(({ name }) => name === leader?.name);
  const archive = leading?.server?.archive ?? null;
  const healthy = members.filter(isWorking).length;
  const away = members.filter((member) => member.drained && !isWorking(member)).length;
  const streaming = members.filter((member) => member.state === 'streaming' && member !== leading);
  const synchronous = streaming.filter(hasSynchronousState).length;
  return (
    <dl class="summary full">
      <Figure
        name={etcd.reachable ? 'Leader' : 'Last known leader'}
        value={leader?.name ?? (etcd.lastReadAt === null ? label(UNKNOWN) : 'None')}
        alarm={leading === undefined || !isWorking(leading)}
      >
        Timeline {leading?.timeline ?? UNKNOWN}
      </Figure>
      <Figure
        name="Healthy members"
        value={`${healthy} of ${members.length}`}
        alarm={healthy + away < members.length && !status.procedure?.running}
      >
        {count(streaming.length, 'standby')} streaming{away > 0 && `, ${away} drained`}
      </Figure>
      <Figure
        name="Replication"
        value={REPLICATION_MODES[synchronousMode]}
        alarm={synchronousMode !== 'off' && synchronous === 0}
      >
        {count(synchronous, 'synchronous standby')}
      </Figure>
      <Figure
        name="WAL archive"
        value={archive === null ? label(UNKNOWN) : ARCHIVE_STATES[archive.state]}
        alarm={archive?.state === 'failing'}
      >
        {archiveDetail(archive, collectedAt)}
      </Figure>
      {otherSite && (
        <Figure
          name={`Other site: ${otherSite.name}`}
          value={label(otherSite.state)}
          alarm={otherSite.state !== 'streaming'}
        >
          Commits at risk if {otherSite.isPrimaryHere ? 'this site' : otherSite.name} is lost:{' '}
          {seconds(otherSite.lossSeconds)}
        </Figure>
      )}
      <Figure
        name="etcd"
        value={etcd.reachable ? 'Reachable' : 'Unreachable'}
        alarm={!etcd.reachable}
      >
        {etcd.lastReadAt === null ? 'Not read yet' : `Read ${ago(etcd.lastReadAt, collectedAt)}`},
        ttl {duration(status.ttlMs)}
      </Figure>
    </dl>
  );
}
