/** The login. A password or token stays in memory; only the id of a session is stored, for a reload of this tab. */
import { useEffect, useState } from 'preact/hooks';
import type { Identity } from '../protocol/identity.ts';
import {
  type Credentials,
  closeSession,
  fetchIdentity,
  isLoggedIn,
  type Login,
  LoginRequired,
  openSession,
} from './api.ts';
import { storage } from './storage.ts';

/** A proxy may serve several clusters from one origin. */
const STORAGE_KEY = `tenure-session:${location.pathname}`;
const IDENTITY_MS = 10_000;
export const LOGIN_ENDED = 'Your login has ended.';

const store = storage('sessionStorage');
const storedSession = (): string | null => store?.getItem(STORAGE_KEY) ?? null;
const ignore = (): void => undefined;

export interface LoginState {
  readonly login: Login | null;
  /** @throws LoginRequired the credentials are wrong */
  readonly logIn: (credentials: Credentials) => Promise<void>;
  readonly logOut: () => void;
  /** Set from when the daemon has stopped accepting the login until the next one. It tells the user so. */
  readonly ended: string | null;
  readonly endLogin: (text?: string) => void;
}

export function useLogin(): LoginState {
  const [login, setLogin] = useState<Login | null>(() => {
    const session = storedSession();
    return session === null ? null : { session };
  });
  const [ended, setEnded] = useState<string | null>(null);
  const logIn = async (credentials: Credentials): Promise<void> => {
    const session = await openSession({ credentials });
    store?.setItem(STORAGE_KEY, session);
    // Unlike the session, the credentials work on every member behind a load balancer.
    setLogin({ credentials });
    setEnded(null);
  };
  const logOut = (): void => {
    const session = storedSession();
    if (session !== null) closeSession(session).catch(ignore);
    store?.removeItem(STORAGE_KEY);
    setLogin(null);
  };
  const endLogin = (text = LOGIN_ENDED): void => {
    logOut();
    setEnded(text);
  };
  return { login, logIn, logOut, ended, endLogin };
}

/** Who the daemon takes the user for; null until it has answered. Drops a login that no longer works. */
export function useIdentity({ login, endLogin }: LoginState, live: boolean): Identity | null {
  const [answer, setAnswer] = useState<{ login: Login | null; identity: Identity } | null>(null);
  useEffect(() => {
    if (!live) return;
    let current = true;
    const ask = async (): Promise<void> => {
      if (document.hidden) return;
      try {
        const identity = await fetchIdentity(login);
        if (!current) return;
        if (login === null || isLoggedIn(identity)) setAnswer({ login, identity });
        else endLogin();
      } catch (error) {
        if (current && login !== null && error instanceof LoginRequired) endLogin();
      }
    };
    void ask();
    // The page has reconnected, and a daemon that was restarted has forgotten the session.
    if (login?.credentials && answer?.login === login)
      openSession({ ...login, session: storedSession() }).then((session) => {
        if (current) store?.setItem(STORAGE_KEY, session);
      }, ignore);
    const timer = setInterval(() => void ask(), IDENTITY_MS);
    return () => {
      current = false;
      clearInterval(timer);
    };
  }, [login, live]);
  return answer?.login === login ? answer.identity : null;
}
