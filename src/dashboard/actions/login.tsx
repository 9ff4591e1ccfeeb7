import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Credentials } from '../api.ts';

export const WRONG_LOGIN =
  'The user name or password is wrong, or the token is unknown or revoked.';

interface Props {
  readonly wrong: boolean;
  readonly onLogin: (login: Credentials | null) => void;
}

/** Shown instead of the dashboard while the daemon refuses reads. */
export function LoginPage({ wrong, onLogin }: Props): VNode {
  return (
    <main class="login">
      <form
        class="panel"
        onSubmit={(event) => {
          event.preventDefault();
          onLogin(enteredCredentials(event.currentTarget));
        }}
      >
        <header class="row">
          <img src="ui/icon.svg" alt="" width="28" height="28" />
          <h1>Log in to Tenure</h1>
        </header>
        <LoginFields />
        {wrong && (
          <p class="banner bad" role="alert">
            {WRONG_LOGIN}
          </p>
        )}
        <button type="submit" class="primary">
          Log in
        </button>
      </form>
    </main>
  );
}

export function LoginFields(): VNode {
  const first = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => first.current?.focus(), []);
  return (
    <>
      <p class="banner info">
        Enter the credentials of <code>restapi.authentication</code>, or an API token without a user
        name. The page keeps them until you reload or close it.
      </p>
      <label>
        User name
        <input ref={first} name="username" autocomplete="username" autocapitalize="none" />
      </label>
      <label>
        Password or token
        <input name="password" type="password" autocomplete="current-password" />
      </label>
    </>
  );
}

/** Null when the form shows no {@link LoginFields}. */
export function enteredCredentials(form: HTMLFormElement): Credentials | null {
  const { username, password } = Object.fromEntries(new FormData(form));
  return typeof username === 'string' && typeof password === 'string'
    ? { username, password: username === '' ? password.trim() : password }
    : null;
}
