import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { SwitchoverPlan } from '../../protocol/switchover-plan.ts';
import { type Change, fetchPlan } from '../api.ts';
import { Candidates } from '../widgets/candidates.tsx';
import { ActionDialog, type Session } from './dialog.tsx';

/** Null while it runs. */
type DryRun = SwitchoverPlan | Error | null;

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

export function SwitchoverDialog({
  session,
  status,
}: {
  session: Session;
  status: ClusterStatus;
}): VNode {
  // Fixed when the dialog opens, so that the choices do not change under the pointer.
  const [standbys] = useState(status.members.filter(({ name }) => name !== status.leader?.name));
  const [request, setRequest] = useState({ candidate: '' });
  const [answer, setAnswer] = useState<{ request: object; plan: DryRun } | null>(null);
  const plan = answer?.request === request ? answer.plan : null;
  useEffect(() => {
    let current = true;
    const show = (plan: DryRun): void => {
      if (current) setAnswer({ request, plan });
    };
    fetchPlan(request.candidate, session.login).then(show, show);
    return () => {
      current = false;
    };
  }, [request]);
  return (
    <ActionDialog session={session} title="Switchover" verb="Switch over" change={changeOf(plan)}>
      <p>The leader shuts down and a standby is promoted. Clients have to reconnect.</p>
      <div class="field-row">
        <label>
          New leader
          <select
            value={request.candidate}
            onChange={(event) => setRequest({ candidate: event.currentTarget.value })}
          >
            <option value="">Best candidate</option>
            {standbys.map(({ name }) => (
              <option key={name} value={name}>
                {name}
              </option>
            ))}
          </select>
        </label>
        <button type="button" onClick={() => setRequest({ ...request })}>
          Check again
        </button>
      </div>
      <div class="stack" aria-live="polite">
        <Plan plan={plan} />
      </div>
    </ActionDialog>
  );
}
