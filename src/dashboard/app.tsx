import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Action, OpenDialog } from './actions/actions.tsx';
import { LoginEnded, LoginPage } from './actions/login.tsx';
import type { Answer } from './model/notices.ts';
import { verdictOf } from './model/verdict.ts';
import { Account } from './panels/account.tsx';
import { Backups } from './panels/backups.tsx';
import { Disconnected } from './panels/banners.tsx';
import { Decisions } from './panels/decisions.tsx';
import { Discarded } from './panels/discarded.tsx';
import { Failovers, LastFailover } from './panels/failovers.tsx';
import { Findings } from './panels/findings.tsx';
import { Forecast } from './panels/forecast.tsx';
import { Header } from './panels/header.tsx';
import { Health } from './panels/health.tsx';
import { Lag } from './panels/lag.tsx';
import { Procedure, Restore, Upgrade } from './panels/maintenance.tsx';
import { Members } from './panels/members.tsx';
import { Notices, RecentActions } from './panels/results.tsx';
import { Slots } from './panels/slots.tsx';
import { Summary } from './panels/summary.tsx';
import { Topology } from './panels/topology.tsx';
import { LOGIN_ENDED, useIdentity, useLogin } from './use-login.ts';
import { useStatus } from './use-status.ts';
import { useTheme } from './use-theme.ts';

export function App(): VNode {
  const loginState = useLogin();
  const { login, logIn, ended, endLogin } = loginState;
  const { status, history, error, outdated, refused } = useStatus(login);
  const live = status !== null && error === null && !outdated;
  const identity = useIdentity(loginState, live);
  const [theme, setTheme] = useTheme();
  const [action, setAction] = useState<Action | null>(null);
  const [answer, report] = useState<Answer | null>(null);
  const title = status ? `${status.scope}: ${verdictOf(status, live).text} · Tenure` : 'Tenure';
  useEffect(() => {
    document.title = title;
  }, [title]);
  // The next login must not find the dialog of the last one.
  useEffect(() => setAction(null), [login]);

  if (refused === login)
    return <LoginPage logIn={logIn} ended={login === null ? ended : LOGIN_ENDED} />;
  if (status === null)
    return (
      <main>
        {error === null ? (
          <p class="empty">Loading the cluster status…</p>
        ) : (
          <Disconnected status={null} error={error} />
        )}
      </main>
    );
  const controls = { status, live, permitted: identity?.actions ?? [], onAction: setAction };
  const session = { status, live, login, endLogin, report, onClose: () => setAction(null) };
  return (
    <>
      <Header {...controls} theme={theme} onTheme={setTheme}>
        <Account {...loginState} identity={identity} />
      </Header>
      <main>
        {error !== null && <Disconnected status={status} error={error} />}
        {ended !== null && <LoginEnded text={ended} />}
        <Health status={status} live={live} />
        <Notices status={status} answer={answer} dropAnswer={() => report(null)} />
        <div class={live ? 'grid' : 'grid outdated'}>
          <div class="events full">
            {live && <Procedure status={status} />}
            {live && <Upgrade status={status} />}
            {live && <Restore status={status} />}
            <LastFailover status={status} />
          </div>
          <Findings status={status} />
          <Discarded status={status} />
          <Summary status={status} />
          <Backups status={status} />
          <Topology status={status} />
          <Forecast status={status} />
          <Lag status={status} history={history} />
          <Slots status={status} />
          <Failovers status={status} />
          <Decisions status={status} />
          <Members {...controls} />
          <RecentActions status={status} />
        </div>
      </main>
      {action && <OpenDialog action={action} session={session} />}
    </>
  );
}
