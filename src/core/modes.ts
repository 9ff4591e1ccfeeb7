/** Pause and synchronous mode as `/config` has them, for whoever has just read it. */
import { isPaused } from './cluster.ts';
import type { ClusterView } from './model.ts';
import { asksForStandbyCluster, type Settings, synchronousModeOf } from './settings.ts';

type Modes = Pick<Settings, 'paused' | 'synchronousMode' | 'standbyCluster'>;

/** All are off where there is no valid `/config`. */
export function modesOf(cluster: ClusterView): Modes {
  const values = cluster.config.kind === 'valid' ? cluster.config.values : {};
  const standbyCluster = asksForStandbyCluster(values.standby_cluster);
  const synchronousMode = standbyCluster ? 'off' : synchronousModeOf(values.synchronous_mode);
  return { paused: isPaused(cluster), synchronousMode, standbyCluster };
}
