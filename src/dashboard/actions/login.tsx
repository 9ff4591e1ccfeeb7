import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import type { Credentials } from '../api.ts';

export function LoginFields(): VNode {
  const first = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => first.current?.focus(), []);
  return (
    <>
      <p class="banner info">
        Enter the credentials of <code>restapi.authentication</code>. The page keeps them until you
        reload or close it.
      </p>
      <label>
        User name
        <input ref={first} name="username" autocomplete="username" autocapitalize="none" required />
      </label>
      <label>
        Password
        <input name="password" type="password" autocomplete="current-password" />
      </label>
    </>
  );
}

/** Null when the form shows no {@link LoginFields}. */
export function enteredCredentials(form: HTMLFormElement): Credentials | null {
  const { username, password } = Object.fromEntries(new FormData(form));
  return typeof username === 'string' && typeof password === 'string'
    ? { username, password }
    : null;
}
