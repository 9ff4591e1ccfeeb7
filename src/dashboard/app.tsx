import type { VNode } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { type Action, Actions } from './actions/actions.tsx';
import { LoginPage } from './actions/login.tsx';
import type { Credentials } from './api.ts';
import { label } from './model/format.ts';
import { Backups } from './panels/backups.tsx';
import { Disconnected, Problems } from './panels/banners.tsx';
import { Decisions } from './panels/decisions.tsx';
import { Failovers } from './panels/failovers.tsx';
import { Forecast } from './panels/forecast.tsx';
import { Header } from './panels/header.tsx';
import { Lag } from './panels/lag.tsx';
import { Procedure, Restore, Upgrade } from './panels/maintenance.tsx';
import { Members } from './panels/members.tsx';
import { Slots } from './panels/slots.tsx';
import { Summary } from './panels/summary.tsx';
import { Topology } from './panels/topology.tsx';
import { useStatus } from './use-status.ts';
import { useTheme } from './use-theme.ts';

export function App(): VNode {
  const [login, setLogin] = useState<Credentials | null>(null);
  const { status, history, error, refused } = useStatus(login);
  const [theme, setTheme] = useTheme();
  const [action, setAction] = useState<Action | null>(null);
  const live = error === null;
  useEffect(() => {
    if (status !== null)
      document.title = `${status.scope}: ${live ? label(status.state) : 'No answer'} · Tenure`;
  }, [status, live]);

  if (refused !== undefined)
    return <LoginPage wrong={login !== null && refused === login} onLogin={setLogin} />;
  if (status === null)
    return (
      <main>
        {live ? (
          <p class="empty">Loading the cluster status…</p>
        ) : (
          <Disconnected status={null} error={error} />
        )}
      </main>
    );
  return (
    <>
      <Header
        status={status}
        live={live}
        theme={theme}
        onTheme={setTheme}
        onAction={setAction}
        signedIn={login !== null}
      />
      <main>
        {live && <Procedure status={status} />}
        {live && <Upgrade status={status} />}
        {live && <Restore status={status} />}
        {live ? <Problems status={status} /> : <Disconnected status={status} error={error} />}
        <div class={live ? 'grid' : 'grid outdated'}>
          <Summary status={status} />
          <Backups status={status} />
          <Topology status={status} />
          <Forecast status={status} />
          <Lag status={status} history={history} />
          <Slots status={status} />
          <Failovers status={status} />
          <Decisions status={status} />
          <Members status={status} live={live} onAction={setAction} />
        </div>
      </main>
      <Actions status={status} login={login} action={action} onClose={() => setAction(null)} />
    </>
  );
}
