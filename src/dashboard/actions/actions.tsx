import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Login, Outcome } from '../api.ts';
import type { Session } from './dialog.tsx';
import { ReinitializeDialog, RestartDialog } from './member.tsx';
import { PauseDialog } from './pause.tsx';
import { SwitchoverDialog } from './switchover.tsx';

export type Action =
  | { readonly kind: 'switchover' | 'pause' | 'resume' }
  | { readonly kind: 'restart' | 'reinitialize'; readonly member: string };

interface Props {
  readonly status: ClusterStatus;
  readonly login: Login | null;
  readonly action: Action | null;
  readonly onClose: () => void;
}

function dialogOf(action: Action, status: ClusterStatus, session: Session): VNode {
  switch (action.kind) {
    case 'switchover':
      return <SwitchoverDialog session={session} status={status} />;
    case 'pause':
    case 'resume':
      return <PauseDialog session={session} pause={action.kind === 'pause'} />;
    case 'restart':
      return <RestartDialog session={session} status={status} name={action.member} />;
    case 'reinitialize':
      return <ReinitializeDialog session={session} status={status} name={action.member} />;
  }
}

/** The open dialog and the last outcome. */
export function Actions({ status, login, action, onClose }: Props): VNode {
  const [outcome, report] = useState<Outcome | null>(null);
  useEffect(() => {
    if (action !== null) report(null);
  }, [action]);
  return (
    <>
      {action && dialogOf(action, status, { login, report, onClose })}
      <div class="outcome" role="status" aria-label="Outcome">
        {outcome && (
          <p class={`banner spread ${outcome.kind === 'done' ? 'good' : 'bad'}`}>
            {outcome.text}
            <button type="button" onClick={() => report(null)}>
              Dismiss
            </button>
          </p>
        )}
      </div>
    </>
  );
}
