import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { Identity } from '../../protocol/identity.ts';
import { LoginDialog } from '../actions/login.tsx';
import type { LoginState } from '../use-login.ts';

const KINDS = { password: 'User', token: 'Token', certificate: 'Certificate' } as const;

function Who({ via, name, role, acceptsLogin, readOnly }: Identity): VNode {
  const anonymous = acceptsLogin ? 'Not logged in' : 'No login required';
  return (
    <>
      {via === 'none' ? (
        anonymous
      ) : (
        <>
          {KINDS[via]} <strong>{name}</strong>
        </>
      )}{' '}
      · role {role}
      {readOnly !== null && ` · read-only: ${readOnly}`}
    </>
  );
}

export function Account({
  identity,
  login,
  logIn,
  logOut,
}: LoginState & { identity: Identity | null }): VNode {
  const [asking, setAsking] = useState(false);
  return (
    <>
      <p class="note" role="status" aria-label="Login">
        {identity && <Who {...identity} />}
      </p>
      {identity?.acceptsLogin !== false && (
        <button type="button" class="quiet" onClick={login ? logOut : () => setAsking(true)}>
          {login ? 'Log out' : 'Log in'}
        </button>
      )}
      {asking && <LoginDialog logIn={logIn} onClose={() => setAsking(false)} />}
    </>
  );
}
