/** What the health checks learn about this machine's paths. Pure. */
import type { PathFault, RoutesHealth } from '../../protocol/machine-services.ts';
import { FAILING_MS, type PathState } from './path-history.ts';

export interface WatchedPath {
  readonly to: string;
  readonly path: PathState;
  /** The result of HAProxy's last check of the daemon there. */
  readonly check: string;
  /** For how long those checks have got no TCP connection. */
  readonly unreachedMs: number;
  /** This machine has closed its ports or moved its reads because of that machine. */
  readonly isAvoided: boolean;
}

/** Leaves out a path that is neither known to fail nor known to work. */
export function pathsHealth(paths: readonly WatchedPath[]): RoutesHealth['paths'] {
  return paths.flatMap((one) => {
    const fault = faultOf(one);
    const works = one.path.answers && !one.path.isSuspect && one.check.startsWith('L7');
    return fault !== null || works ? { to: one.to, fault } : [];
  });
}

/** A stopped server refuses too, and a busy one answers late. Those count only if other machines have fared better. */
function faultOf({ path, check, unreachedMs, isAvoided }: WatchedPath): PathFault | null {
  if (path.fault === 'refused' || path.fault === 'lossy') return isAvoided ? path.fault : null;
  if (path.fault !== null) return path.faultMs >= FAILING_MS ? path.fault : null;
  const isBlocked = unreachedMs >= FAILING_MS || (isAvoided && check.startsWith('L4'));
  return path.answers && isBlocked ? 'rest-port' : null;
}
