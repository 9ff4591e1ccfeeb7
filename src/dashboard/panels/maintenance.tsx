import type { VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { ago, count } from '../model/format.ts';
import { Command } from '../widgets/command.tsx';
import { Badge } from '../widgets/indicators.tsx';

export function Procedure({ status }: { status: ClusterStatus }): VNode | null {
  const { procedure, etcd, collectedAt } = status;
  if (procedure === undefined) return null;
  const { title, progress, command, startedAt, running, membersDone: members } = procedure;
  const tone = running ? 'info' : 'warning';
  return (
    <section class={`banner ${tone}`} aria-label="Maintenance">
      <p class="row">
        <strong>{title}</strong>
        <Badge tone={tone} text={running ? 'Running' : 'Not finished'} />
        <span class="note neutral">
          Started {ago(startedAt, collectedAt)}
          {!etcd.reachable && `; last read from etcd ${ago(etcd.lastReadAt, collectedAt)}`}
        </span>
      </p>
      <p aria-live="polite">{progress}</p>
      {members && (
        <label class="steps note neutral">
          <progress max={members.total} value={members.done} />
          {members.done} of {count(members.total, 'member')} done
        </label>
      )}
      {!running && (
        <div>
          Continue with <Command text={command} />
        </div>
      )}
    </section>
  );
}

/** An upgrade stays open after its procedure has ended, until `tenurectl upgrade --finish`. */
export function Upgrade({ status }: { status: ClusterStatus }): VNode | null {
  if (status.upgrade === undefined || status.procedure?.kind === 'upgrade') return null;
  return (
    <section class="banner info" aria-label="Major upgrade">
      <strong>Major upgrade</strong>
      <p>{status.upgrade.text}</p>
    </section>
  );
}

export function Restore({ status }: { status: ClusterStatus }): VNode | null {
  if (status.restore === undefined) return null;
  return (
    <section class="banner info" aria-label="Restore in place">
      <strong>Restore in place</strong>
      <p>{status.restore.text}</p>
    </section>
  );
}
