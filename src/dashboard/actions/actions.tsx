import type { VNode } from 'preact';
import type { Session } from './dialog.tsx';
import { ReinitializeDialog, RestartDialog } from './member.tsx';
import { PauseDialog } from './pause.tsx';
import { SwitchoverDialog } from './switchover.tsx';

export type Action =
  | { readonly kind: 'switchover' | 'pause' | 'resume' }
  | { readonly kind: 'restart' | 'reinitialize'; readonly member: string };

export function OpenDialog({ action, session }: { action: Action; session: Session }): VNode {
  switch (action.kind) {
    case 'switchover':
      return <SwitchoverDialog session={session} />;
    case 'pause':
    case 'resume':
      return <PauseDialog session={session} pause={action.kind === 'pause'} />;
    case 'restart':
      return <RestartDialog session={session} name={action.member} />;
    case 'reinitialize':
      return <ReinitializeDialog session={session} name={action.member} />;
  }
}
