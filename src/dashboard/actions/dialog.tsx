import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Change, type Login, type Outcome, send } from '../api.ts';

/** What outlives a dialog. */
export interface Session {
  readonly login: Login | null;
  readonly report: (outcome: Outcome) => void;
  readonly onClose: () => void;
}

interface Props {
  readonly session: Session;
  readonly title: string;
  readonly verb: string;
  /** Null while the action cannot be confirmed. */
  readonly change: Change | null;
  /** Replaces the daemon's answer after a success. */
  readonly success?: string;
  readonly dangerous?: boolean;
  readonly children: ComponentChildren;
}

/** Confirms and sends one change. */
export function ActionDialog(props: Props): VNode {
  const { session, title, verb, change, success, dangerous, children } = props;
  const dialog = useRef<HTMLDialogElement>(null);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<string | null>(null);
  useLayoutEffect(() => dialog.current?.showModal(), []);

  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (change === null || busy) return;
    setBusy(true);
    setError(null);
    const { kind, text } = await send(change, session.login);
    setBusy(false);
    if (kind === 'done') {
      session.report({ kind, text: success ?? text });
      dialog.current?.close();
    } else if (!dialog.current?.open) session.report({ kind, text: `${title}: ${text}` });
    else setError(text);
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
            disabled={change === null}
            aria-disabled={busy}
          >
            {verb}
          </button>
        </footer>
      </form>
    </dialog>
  );
}
