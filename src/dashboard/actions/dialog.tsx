import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import { type Change, type Login, send } from '../api.ts';
import type { Answer, Subject } from '../model/notices.ts';

/** What outlives a dialog. */
export interface Session {
  readonly status: ClusterStatus;
  /** The status is current. */
  readonly live: boolean;
  readonly login: Login | null;
  readonly endLogin: (text?: string) => void;
  readonly report: (answer: Answer | null) => void;
  readonly onClose: () => void;
}

interface Props {
  readonly session: Session;
  readonly title: string;
  readonly verb: string;
  /** Null while the action cannot be confirmed. */
  readonly change: Change | null;
  readonly subject: Subject;
  /** What it means that the daemon has accepted the request. The default is a success, in the daemon's words. */
  readonly accepted?: Pick<Answer, 'result' | 'text'>;
  readonly onBusy?: (busy: boolean) => void;
  readonly dangerous?: boolean;
  readonly children: ComponentChildren;
}

/** Confirms and sends one change. */
export function ActionDialog(props: Props): VNode {
  const { session, title, verb, subject, accepted, onBusy, dangerous, children } = props;
  const change = session.live ? props.change : null;
  const dialog = useRef<HTMLDialogElement>(null);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<string | null>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (change === null || busy) return;
    setBusy(true);
    onBusy?.(true);
    setError(null);
    session.report(null);
    const request = { ...subject, known: session.status.actions ?? [] };
    const { kind, text } = await send(change, session.login);
    setBusy(false);
    onBusy?.(false);
    if (kind === 'login-ended') {
      session.endLogin(text);
      dialog.current?.close();
    } else if (kind === 'done') {
      session.report({ ...request, ...(accepted ?? { result: 'succeeded', text }) });
      dialog.current?.close();
    } else if (dialog.current?.open) setError(text);
    else session.report({ ...request, result: kind, text: `${title}: ${text}` });
  };

  return (
    <dialog ref={dialog} aria-label={title} onClose={session.onClose}>
      <form onSubmit={(event) => void submit(event)}>
        <h2>{title}</h2>
        {children}
        {error !== null && (
          <p class="banner bad" role="alert">
            {error}
          </p>
        )}
        {!session.live && !busy && (
          <p class="banner warning">
            The page has no current status, so it cannot send this request.
          </p>
        )}
        {busy && (
          <p class="note" role="status">
            Waiting for the daemon. Closing this dialog does not cancel the request.
          </p>
        )}
        <footer class="row">
          <button type="button" onClick={() => dialog.current?.close()}>
            {busy ? 'Close' : 'Cancel'}
          </button>
          {/* A disabled button would lose the keyboard focus while the request runs. */}
          <button
            type="submit"
            class={dangerous ? 'danger' : 'primary'}
            disabled={change === null && !busy}
            aria-disabled={busy}
          >
            {verb}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
