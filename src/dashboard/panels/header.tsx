import type { ComponentChildren, VNode } from 'preact';
import type { ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Action } from '../actions/actions.tsx';
import { label } from '../model/format.ts';
import type { Theme } from '../use-theme.ts';
import { Icon } from '../widgets/icon.tsx';

interface Props {
  readonly status: ClusterStatus;
  readonly live: boolean;
  readonly permitted: readonly string[];
  readonly theme: Theme;
  readonly onTheme: (theme: Theme) => void;
  readonly onAction: (action: Action) => void;
  readonly children: ComponentChildren;
}

export function Header({
  status,
  live,
  permitted,
  theme,
  onTheme,
  onAction,
  children,
}: Props): VNode {
  const otherTheme = theme === 'dark' ? 'light' : 'dark';
  const themeLabel = `${label(otherTheme)} theme`;
  const button = (kind: 'switchover' | 'pause' | 'resume'): VNode => (
    <button type="button" disabled={!live} onClick={() => onAction({ kind })}>
      {label(kind)}
    </button>
  );
  return (
    <header class="masthead row">
      <div class="row">
        <img src="ui/icon.svg" alt="Tenure" width="28" height="28" />
        <h1>{status.scope}</h1>
        {permitted.includes('switchover') && button('switchover')}
        {permitted.includes('pause') && button(status.paused ? 'resume' : 'pause')}
      </div>
      <div class="account">
        {children}
        <button
          type="button"
          class="quiet"
          aria-label={themeLabel}
          title={themeLabel}
          onClick={() => onTheme(otherTheme)}
        >
          <Icon name="theme" />
        </button>
      </div>
    </header>
  );
}
