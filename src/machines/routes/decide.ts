/**
 * Decides whether this machine takes clients, and which standbys get its reads. Pure.
 *
 * A driver tries its next address if a port is closed, but not after a login that has succeeded or was refused, and not
 * while its session hangs. So a machine whose route to the primary fails must close its ports. In a failover, however, all
 * routes fail, and it is better to hold the clients. The machine therefore closes only if another one serves, or if it
 * reaches no other machine at all. A machine whose own route works never closes, so one always stays open.
 */
import { FAILING_MS, type PathState } from './path-history.ts';
import type { RouteReport } from './route-report.ts';

/**
 * If the other standbys' routes fail too, the fault is the primary's, and it gets this long to give way. After that, the
 * clients are better off on the primary's own machine.
 */
export const PRIMARY_FAULT_MS = 11_000;
/** In a failover, one machine finds the new primary a moment before the others do. */
const SERVING_MS = 3000;

/** The route from HAProxy's port for writes to the primary. */
export interface WriteRoute {
  /** The primary's address, or that of the last one. Null: HAProxy has not had one. */
  readonly primary: string | null;
  /** Null: a primary passes HAProxy's check. */
  readonly noPrimaryMs: number | null;
  readonly path: PathState;
}

export interface PeerAnswer {
  readonly address: string;
  /** `unknown`: its machine answers, but not this request, as when its tenure-machine is stopped. */
  readonly report: RouteReport | 'unknown' | 'unreachable';
}

export interface Closure {
  readonly why: string;
  /** The primary whose path has failed. Null: HAProxy has had no primary, although the path works. */
  readonly path: string | null;
}

export interface RouteFacts {
  readonly route: WriteRoute;
  /** The other machines, including witnesses. Empty while they are not being asked. */
  readonly peers: readonly PeerAnswer[];
  readonly reachesEtcd: boolean;
  /** The present one. Null: the ports are open. */
  readonly closure: Closure | null;
}

export const failsFor = ({ noPrimaryMs, path }: WriteRoute): number | null =>
  noPrimaryMs === null && path.fault === null ? null : Math.max(noPrimaryMs ?? 0, path.faultMs);

const FAULTS = {
  silent: 'does not answer',
  refused: 'refuses connections',
  'large-packets': 'is not reached by large packets',
  lossy: 'answers late, as after lost packets',
} as const;

/** Null: the ports are open. */
export function closureFor({ route, peers, reachesEtcd, closure }: RouteFacts): Closure | null {
  const { primary, path } = route;
  const failingMs = failsFor(route);
  const reports = peers.flatMap(({ address, report }) =>
    typeof report === 'string' ? [] : { address, ...report },
  );
  const serving = reports.filter(({ servingMs }) => (servingMs ?? 0) >= SERVING_MS);
  // If the only other machine is lost while etcd answers, this one is about to be promoted.
  const isAlone =
    peers.length > (reachesEtcd ? 1 : 0) && peers.every(({ report }) => report === 'unreachable');

  if (closure !== null) {
    const hasFailed = failingMs !== null && failingMs >= FAILING_MS;
    const isMending = closure.path !== null && closure.path === primary && path.isRecovering;
    return (hasFailed || isMending) && (serving.length > 0 || isAlone) ? closure : null;
  }
  if (failingMs === null || failingMs < FAILING_MS) return null;
  const fault = path.fault && `PostgreSQL on ${primary} ${FAULTS[path.fault]}`;
  const closed = (evidence: string): Closure => ({
    why: `${fault ?? 'HAProxy has no primary'}, and ${evidence}`,
    path: fault && primary,
  });
  // A PostgreSQL that answers shows that the other machines are only slow.
  if (isAlone)
    return fault !== null || primary === null ? closed('no other machine answers') : null;

  // A busy primary answers late too, but it does so on every path.
  const better = serving.filter(
    ({ steadyPaths }) => path.fault !== 'lossy' || steadyPaths.includes(primary ?? ''),
  );
  const isRemote = (one: (typeof reports)[number]): boolean => one.primary !== one.address;
  const other = better.find(isRemote) ?? better[0];
  const isShared = reports.some(isRemote) && !better.some(isRemote);
  if (other === undefined || (isShared && failingMs < PRIMARY_FAULT_MS)) return null;
  return closed(`${other.address} reaches the primary`);
}

export interface ReadServer {
  readonly address: string;
  readonly path: PathState;
  /** It passes HAProxy's check, which tests only the daemon's port. */
  readonly isUp: boolean;
  readonly isExcluded: boolean;
}

/** Whether this machine's HAProxy must send no reads to a standby, although its daemon may answer. */
export function excludes(
  { address, path, isUp, isExcluded }: ReadServer,
  peers: readonly PeerAnswer[],
): boolean {
  if (isExcluded) return path.fault !== null || path.isRecovering;
  if (!isUp || path.fault === null || path.faultMs < FAILING_MS) return false;
  // The reads of a busy standby must stay, because they would overload the next one.
  const isSteadyFor = ({ report }: PeerAnswer): boolean =>
    typeof report !== 'string' && report.steadyPaths.includes(address);
  return path.fault !== 'lossy' || peers.some(isSteadyFor);
}
