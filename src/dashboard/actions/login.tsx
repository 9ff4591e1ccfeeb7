import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { type Credentials, LoginRequired } from '../api.ts';

const WRONG_LOGIN = 'The user name or password is wrong, or the token is unknown or revoked.';

interface Props {
  readonly logIn: (credentials: Credentials) => Promise<void>;
}

export function LoginEnded({ text }: { text: string }): VNode {
  return (
    <p class="banner warning" role="alert">
      {text} Log in again to continue.
    </p>
  );
}

/** Shown instead of the dashboard while the daemon refuses reads. */
export function LoginPage({ logIn, ended }: Props & { ended: string | null }): VNode {
  return (
    <main class="login">
      <div class="panel">
        <header class="row">
          <img src="ui/icon.svg" alt="" width="28" height="28" />
          <h1>Log in to Tenure</h1>
        </header>
        {ended !== null && <LoginEnded text={ended} />}
        <LoginForm logIn={logIn} />
      </div>
    </main>
  );
}

export function LoginDialog({ logIn, onClose }: Props & { onClose: () => void }): VNode {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = (): void => dialog.current?.close();
  useLayoutEffect(() => dialog.current?.showModal(), []);
  return (
    <dialog ref={dialog} aria-label="Log in" onClose={onClose}>
      <h2>Log in</h2>
      <LoginForm logIn={(credentials) => logIn(credentials).then(close)}>
        <button type="button" onClick={close}>
          Cancel
        </button>
      </LoginForm>
    </dialog>
  );
}

function LoginForm({ logIn, children }: Props & { children?: ComponentChildren }): VNode {
  const first = useRef<HTMLInputElement>(null);
  const [busy, setBusy] = useState(false);
  const [error, setError] = useState<Error | null>(null);
  useLayoutEffect(() => first.current?.focus(), []);
  const submit = (event: Event & { currentTarget: HTMLFormElement }): void => {
    event.preventDefault();
    if (busy) return;
    const form = new FormData(event.currentTarget);
    const [username, password] = [String(form.get('username')), String(form.get('password'))];
    setBusy(true);
    setError(null);
    void logIn({ username, password: username === '' ? password.trim() : password })
      .catch(setError)
      .finally(() => setBusy(false));
  };
  return (
    <form onSubmit={submit}>
      <p class="note">Enter the login of the REST API, or an API token without a user name.</p>
      <label>
        User name
        <input ref={first} name="username" autocomplete="username" autocapitalize="none" />
      </label>
      <label>
        Password or token
        <input name="password" type="password" autocomplete="current-password" />
      </label>
      {error && (
        <p class="banner bad" role="alert">
          {error instanceof LoginRequired ? WRONG_LOGIN : `Could not log in: ${error.message}`}
        </p>
      )}
      <footer class="row">
        {children}
        <button type="submit" class="primary" aria-disabled={busy}>
          Log in
        </button>
      </footer>
    </form>
  );
}
