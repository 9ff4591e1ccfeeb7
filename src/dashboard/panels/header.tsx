import type { VNode } from 'preact';
import type { ClusterState, ClusterStatus } from '../../protocol/cluster-status.ts';
import type { Action } from '../actions/actions.tsx';
import { clockTime, label, stateLabel } from '../model/format.ts';
import type { Tone } from '../model/members.ts';
import type { Theme } from '../use-theme.ts';
import { Badge } from '../widgets/indicators.tsx';

const TONES: Readonly<Record<ClusterState, Tone>> = {
  healthy: 'good',
  degraded: 'warning',
  failover_in_progress: 'bad',
  failover_complete: 'info',
  recovery_in_progress: 'warning',
  unknown: 'neutral',
};

interface Props {
  readonly status: ClusterStatus;
  readonly live: boolean;
  readonly signedIn: boolean;
  readonly theme: Theme;
  readonly onTheme: (theme: Theme) => void;
  readonly onAction: (action: Action) => void;
}

export function Header({ status, live, signedIn, theme, onTheme, onAction }: Props): VNode {
  const state = live ? status.state : 'unknown';
  const otherTheme = theme === 'dark' ? 'light' : 'dark';
  const pauseKind = status.paused ? 'resume' : 'pause';
  return (
    <header class="masthead spread">
      <div class="row">
        <img src="ui/icon.svg" alt="Tenure" width="28" height="28" />
        <h1>{status.scope}</h1>
        <span class="row" role="status" aria-label="Cluster state">
          <Badge tone={TONES[state]} text={stateLabel({ ...status, state })} />
          {status.paused && <Badge tone="warning" text="Paused" />}
        </span>
        <span class="note">
          Seen from <bdi>{status.source}</bdi> at {clockTime(status.collectedAt)}
        </span>
      </div>
      <div class="row">
        <button
          type="button"
          class="primary"
          disabled={!live}
          onClick={() => onAction({ kind: 'switchover' })}
        >
          Switchover
        </button>
        <button type="button" disabled={!live} onClick={() => onAction({ kind: pauseKind })}>
          {label(pauseKind)}
        </button>
        <button type="button" onClick={() => onTheme(otherTheme)}>
          {label(otherTheme)} theme
        </button>
        {/* Credentials exist only in the page's memory. */}
        {signedIn && (
          <button type="button" onClick={() => location.reload()}>
            Log out
          </button>
        )}
      </div>
    </header>
  );
}
