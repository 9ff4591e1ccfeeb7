import type { VNode } from 'preact';
import { ActionDialog, type Session } from './dialog.tsx';

export function PauseDialog({ session, pause }: { session: Session; pause: boolean }): VNode {
  const verb = pause ? 'Pause' : 'Resume';
  return (
    <ActionDialog
      session={session}
      title={`${verb} cluster management`}
      verb={verb}
      change={{ method: 'PATCH', path: 'config', body: { pause: pause || null } }}
      subject={{ kind: 'pause', member: null }}
      accepted={{ result: 'succeeded', text: `The ${verb.toLowerCase()} is stored in etcd.` }}
    >
      <p>
        {pause
          ? 'PostgreSQL keeps running. Until you resume, Tenure does not fail over and does not start a stopped server.'
          : 'Tenure starts stopped servers again, and fails over if the primary is down.'}
      </p>
    </ActionDialog>
  );
}
