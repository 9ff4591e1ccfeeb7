/** Excludes members missing from `/failsafe` from the leader race, because the old primary may still be running. */
import type { ClusterView } from '../model/cluster.ts';
import type { Settings } from '../model/settings.ts';

interface FailsafeView {
  readonly settings: Pick<Settings, 'failsafeMode'>;
  readonly cluster: ClusterView;
}

/** An excluded member cannot win, so the others must not wait for it either. */
export function isExcludedByFailsafe(name: string, { settings, cluster }: FailsafeView): boolean {
  const { failsafe } = cluster;
  if (!settings.failsafeMode) return false;
  return failsafe !== null && Object.keys(failsafe).length > 0 && failsafe[name] === undefined;
}

/**
 * Why this member may not be promoted until the last leader is known to have stopped, with advice for the operator;
 * null if it may. There is no timeout, because the other members can keep the old primary running indefinitely.
 */
export function whyExcludedByFailsafe(
  name: string,
  settings: Pick<Settings, 'failsafeMode'>,
  cluster: ClusterView,
): string | null {
  if (!isExcludedByFailsafe(name, { settings, cluster })) return null;
  const named = Object.keys(cluster.failsafe ?? {}).join(', ');
  return `failsafe_mode is on, and /failsafe does not name ${name}: one of ${named} may still be the primary without etcd; if PostgreSQL is permanently stopped there, set failsafe_mode to false`;
}
