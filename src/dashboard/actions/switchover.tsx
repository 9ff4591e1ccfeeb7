import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { SwitchoverPlan } from '../../protocol/switchover-plan.ts';
import { type Change, fetchPlan, LoginRequired } from '../api.ts';
import { basisOfDryRun } from '../model/dry-run.ts';
import { Candidates } from '../widgets/candidates.tsx';
import { ActionDialog, type Session } from './dialog.tsx';

/** Null while it runs. */
type DryRun = SwitchoverPlan | Error | null;

interface Answered {
  readonly request: object;
  readonly basis: string;
  readonly plan: DryRun;
}

/** Names both members, so the daemon refuses the request if the plan no longer applies. */
function changeOf(plan: DryRun): Change | null {
  if (plan === null || plan instanceof Error || !plan.possible) return null;
  return {
    method: 'POST',
    path: 'switchover',
    body: { leader: plan.leader, candidate: plan.candidate },
  };
}

function Plan({ plan }: { plan: DryRun }): VNode {
  if (plan === null) return <p class="banner neutral">Checking the candidates…</p>;
  if (plan instanceof Error) return <p class="banner bad">The dry run failed: {plan.message}</p>;
  return (
    <>
      <div class={plan.possible ? 'banner good' : 'banner bad'}>
        <strong>
          Dry run: the switchover {plan.possible ? 'is possible' : 'would be refused'}
        </strong>
        <p>{plan.reason}</p>
      </div>
      {plan.warnings?.map((warning) => (
        <p key={warning} class="banner warning">
          Warning: {warning}.
        </p>
      ))}
      <Candidates
        members={plan.members.filter(({ name }) => name !== plan.leader)}
        winner={plan.possible ? plan.candidate : null}
      />
    </>
  );
}

function LeaderChanged({ from, to }: Record<'from' | 'to', string | undefined>): VNode {
  return (
    <div class="banner warning">
      <strong>The leader has changed since the dry run</strong>
      <p>
        It was {from ?? 'nobody'}, and is now {to ?? 'nobody'}. If you still want to switch over,
        check again.
      </p>
    </div>
  );
}

/**
 * The dry run is repeated whenever the cluster changes. A new leader is the exception: the operator wanted to move
 * another primary, and must not confirm a switchover from this one by accident.
 */
export function SwitchoverDialog({ session }: { session: Session }): VNode {
  // The switchover itself changes the cluster, so the dialog keeps what it showed while its request runs.
  const [sentAt, setSentAt] = useState<ClusterStatus | null>(null);
  const status = sentAt ?? session.status;
  // The choices come from the status of the last request, so that they do not change under the pointer.
  const [request, setRequest] = useState({ candidate: '', status });
  const [leader, wasLeader] = [status.leader?.name, request.status.leader?.name];
  const standbys = request.status.members.filter(({ name }) => name !== wasLeader);
  const basis = basisOfDryRun(status);
  const [answer, setAnswer] = useState<Answered | null>(null);
  const plan = answer?.request === request && answer.basis === basis ? answer.plan : null;
  useEffect(() => {
    if (leader !== wasLeader) return;
    let current = true;
    const show = (plan: DryRun): void => {
      if (!current) return;
      if (plan instanceof LoginRequired) session.endLogin();
      else setAnswer({ request, basis, plan });
    };
    fetchPlan(request.candidate, session.login).then(show, show);
    return () => {
      current = false;
    };
  }, [request, basis]);
  const check = (candidate: string): void =>
    setRequest({ candidate: candidate === leader ? '' : candidate, status });
  return (
    <ActionDialog
      session={session}
      title="Switchover"
      verb="Switch over"
      change={changeOf(plan)}
      subject={{ kind: 'leader', member: null }}
      onBusy={(busy) => setSentAt(busy ? status : null)}
    >
      <p>The leader shuts down and a standby is promoted. Clients have to reconnect.</p>
      <div class="field-row">
        <label>
          New leader
          <select value={request.candidate} onChange={(event) => check(event.currentTarget.value)}>
            <option value="">Best candidate</option>
            {standbys.map(({ name }) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <button type="button" onClick={() => check(request.candidate)}>
          Check again
        </button>
      </div>
      <div class="stack" aria-live="polite">
        {leader === wasLeader ? (
          <Plan plan={plan} />
        ) : (
          <LeaderChanged from={wasLeader} to={leader} />
        )}
      </div>
    </ActionDialog>
  );
}
