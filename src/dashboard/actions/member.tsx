import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Change } from '../api.ts';
import { ActionDialog, type Session } from './dialog.tsx';

interface Props {
  readonly session: Session;
  readonly name: string;
}

/** Always names the member: behind a load balancer, any daemon may receive the request. */
function memberChange(name: string, action: string, body: Change['body']): Change {
  return { method: 'POST', path: `api/db/members/${encodeURIComponent(name)}/${action}`, body };
}

export function RestartDialog({ session, name }: Props): VNode {
  const leads = session.status.leader?.name === name;
  return (
    <ActionDialog
      session={session}
      title={`Restart ${name}`}
      verb="Restart"
      change={memberChange(name, 'restart', {})}
      subject={{ kind: 'restart', member: name }}
      accepted={{ result: 'succeeded', text: `PostgreSQL on ${name} was restarted.` }}
      dangerous={leads}
    >
      <p>PostgreSQL restarts on this member, which disconnects its clients.</p>
      {leads && (
        <p class="banner warning">
          This member is the leader. The cluster accepts no writes until it is back.
        </p>
      )}
    </ActionDialog>
  );
}

export function ReinitializeDialog({ session, name }: Props): VNode {
  const [typed, setTyped] = useState('');
  const [force, setForce] = useState(false);
  const job = session.status.members.find((member) => member.name === name)?.job ?? null;
  const change = memberChange(name, 'reinitialize', { force: force && job !== null });
  return (
    <ActionDialog
      session={session}
      title={`Reinitialize ${name}`}
      verb="Replace data directory"
      change={typed === name ? change : null}
      subject={{ kind: 'reinitialize', member: name }}
      accepted={{
        result: 'running',
        text: `${name} has begun to reinitialize, and has not reported a result.`,
      }}
      dangerous
    >
      <p class="banner bad">
        This replaces the member's data directory with a new clone, and cannot be undone. Data that
        exists only on this member is lost.
      </p>
      <p>Until the clone has finished, the member serves no reads and cannot be promoted.</p>
      <label>
        <span>
          Type <strong>{name}</strong> to confirm
        </span>
        <input
          value={typed}
          autocomplete="off"
          autocapitalize="none"
          spellcheck={false}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      {job && (
        <label class="row">
          <input type="checkbox" checked={force} onChange={() => setForce(!force)} />
          Cancel the running job ({job.kind})
        </label>
      )}
    </ActionDialog>
  );
}
