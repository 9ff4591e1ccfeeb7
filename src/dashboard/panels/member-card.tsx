import type { VNode } from 'preact';
import type { ClusterStatus, JobProgress, MemberStatus } from '../../protocol/cluster-status.ts';
import { ago, bytes, duration, label, UNKNOWN } from '../model/format.ts';
import { condition, maintenanceMarks, roleLabel } from '../model/members.ts';
import { Badge, Bar } from '../widgets/indicators.tsx';

function Job({ job, now }: { job: JobProgress; now: string }): VNode {
  const { kind, phase, percent, startedAt } = job;
  return (
    <div>
      <p class="spread">
        <span class="note">{label(kind)}</span>
        {percent !== null && `${Math.floor(percent)}%`}
      </p>
      <progress
        key={percent === null}
        aria-label={label(kind)}
        max={100}
        {...(percent !== null && { value: percent })}
      />
      <p class="note">
        {phase}, started {ago(startedAt, now)}
      </p>
    </div>
  );
}

export function MemberCard({
  member,
  status,
}: {
  member: MemberStatus;
  status: ClusterStatus;
}): VNode {
  const { name, timeline, replication, job, stale, observedAt } = member;
  const { leader, ttlMs, collectedAt } = status;
  const marks = maintenanceMarks(member);
  const leads = leader?.name === name;
  return (
    <article class="member" aria-label={name} data-leader={leads} data-stale={stale !== null}>
      <header>
        <h3>{name}</h3>
        <Badge {...condition(member)} />
      </header>
      <p class="note">
        {roleLabel(member)} · timeline {timeline ?? UNKNOWN}
      </p>
      {marks.length > 0 && (
        <p class="row">
          {marks.map((mark) => (
            <Badge key={mark.text} {...mark} />
          ))}
        </p>
      )}
      {leads && (
        <div>
          <p class="spread">
            <span class="note">Lease left</span>
            {duration(leader.leaseLeftMs)}
          </p>
          {leader.leaseLeftMs !== null && <Bar share={leader.leaseLeftMs / ttlMs} />}
        </div>
      )}
      {replication && !leads && (
        <p class="spread">
          <span class="note">Replay lag</span>
          {bytes(replication.lagBytes)}
        </p>
      )}
      {job && <Job job={job} now={collectedAt} />}
      {stale !== null && (
        <p class={member.drained ? 'note' : 'note warning'}>
          Stale or incomplete: {stale}
          {observedAt !== null && ` (observed ${ago(observedAt, collectedAt)})`}
        </p>
      )}
    </article>
  );
}
