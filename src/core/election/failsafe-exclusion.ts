/** Excludes members missing from `/failsafe` from the leader race, because the old primary may still run (contract 5.9a). */
import type { ClusterView } from '../model/cluster.ts';
import type { Settings } from '../model/settings.ts';

interface LeavingOut {
  readonly settings: Pick<Settings, 'failsafeMode'>;
  readonly cluster: ClusterView;
}

/** Whoever cannot win must not be waited for (simulator, test-1117). */
export function isLeftOut(name: string, { settings, cluster }: LeavingOut): boolean {
  const { failsafe } = cluster;
  if (!settings.failsafeMode) return false;
  return failsafe !== null && Object.keys(failsafe).length > 0 && failsafe[name] === undefined;
}

/**
 * Why this member may not lead before the last leader is known to have stopped, and what an operator can do who
 * knows more than any member: time proves nothing, as the others may agree for ever. Null: it may.
 */
export function whyLeftOut(
  name: string,
  settings: Pick<Settings, 'failsafeMode'>,
  cluster: ClusterView,
): string | null {
  if (!isLeftOut(name, { settings, cluster })) return null;
  const named = Object.keys(cluster.failsafe ?? {}).join(', ');
  return `failsafe_mode is on, and /failsafe does not name ${name}: one of ${named} may still be the primary without etcd; if PostgreSQL is permanently stopped there, set failsafe_mode to false`;
}
