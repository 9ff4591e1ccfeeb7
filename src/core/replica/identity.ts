/** Determines whether the local data belongs to this cluster, and whether its server may be a primary. */

import { requestedFailover } from '../election/requested-candidate.ts';
import type { Memory } from '../model/memory.ts';
import type {
  ClusterView,
  ControlFile,
  ControlState,
  JobKind,
  Known,
  Observation,
  PostgresFacts,
  Successor,
} from '../model/model.ts';

/** Returns false only if the server is known not to be a primary. */
export function perhapsPrimary(facts: PostgresFacts): boolean {
  if (facts.postmaster.kind === 'none') return facts.orphans > 0;
  if (facts.sql.known) return !facts.sql.value.inRecovery;
  return !facts.standbySignal;
}

/** Whether the data may belong to this cluster: the directory is empty, or nothing contradicts it. */
export function mayBeOurs(
  { dataDirectory, control, damagedFiles }: PostgresFacts,
  { initialize }: ClusterView,
): boolean {
  const isForeign = dataDirectory.kind === 'foreign' && damagedFiles === undefined;
  if (isForeign || dataDirectory.kind === 'unreadable') return false;
  if (!control.known || initialize.kind !== 'initialized') return true;
  return control.value.systemIdentifier === initialize.systemIdentifier;
}

/** Whether the data is known to belong to this cluster. No other directory is written to, even an empty one (S7). */
export function isOurs(
  { dataDirectory, control }: PostgresFacts,
  { initialize }: ClusterView,
): boolean {
  if (dataDirectory.kind !== 'cluster' || !control.known) return false;
  if (initialize.kind !== 'initialized') return false;
  return control.value.systemIdentifier === initialize.systemIdentifier;
}

/** The pg_control states of a standby. */
export const AS_STANDBY: readonly ControlState[] = ['in archive recovery', 'shut down in recovery'];

interface Found {
  readonly name: string;
  readonly cluster: Known<Pick<ClusterView, 'leader' | 'handover'>>;
  readonly postgres: Pick<PostgresFacts, 'control'>;
}

/** @param leads this node holds the leader key */
export function rememberSuccessor(
  before: Successor | null,
  { name, cluster, postgres: { control } }: Found,
  leads: boolean,
): Successor | null {
  if (leads) return null;
  if (!cluster.known || !control.known) return before;
  const leader =
    cluster.value.leader?.name ?? switchoverCandidate(name, cluster.value, control.value);
  if (leader === null || leader === name) return before;
  const { state, checkpointLsn } = control.value;
  // Once pg_control shows a standby, the successor need not be remembered.
  if (AS_STANDBY.includes(state)) return null;
  const same = before?.name === leader && before.checkpointLsn === checkpointLsn;
  return same ? before : { name: leader, checkpointLsn };
}

/**
 * The candidate of this member's switchover, if the data has not changed since. A daemon that exits right after the
 * switchover does not see the election, which happens anyway.
 */
function switchoverCandidate(
  name: string,
  { handover }: Pick<ClusterView, 'handover'>,
  { state, checkpointLsn }: ControlFile,
): string | null {
  const isLast = handover?.leader === name && (handover.floorLsn ?? 0) > checkpointLsn;
  return isLast && state === 'shut down' ? handover.candidate : null;
}

/** The member that succeeded the local data as the primary; null if none is known. */
export function successorOf(
  { control }: Pick<PostgresFacts, 'control'>,
  succeeded: Successor | null,
): string | null {
  if (succeeded === null || !control.known) return null;
  return control.value.checkpointLsn === succeeded.checkpointLsn ? succeeded.name : null;
}

/** Recognizes a standby from pg_control, which works even while it replays for hours without accepting connections. */
export function hasStandbyData({
  standbySignal,
  control,
}: Pick<PostgresFacts, 'standbySignal'> & {
  readonly control: Known<Pick<ControlFile, 'state'>>;
}): boolean {
  return standbySignal && control.known && AS_STANDBY.includes(control.value.state);
}

/** These jobs can leave a standby without an upstream, such as a former primary started for the leader race. */
const STARTED: readonly (JobKind | undefined)[] = ['start', 'restart'];

const NO_KNOWN_LEADER = { lastLeader: null, succeeded: null } as const;

/**
 * Whether this is a standby, or a replaced primary, whose leader this daemon has never seen in etcd. That leader may
 * run without a daemon, or under another etcd, namespace or scope, so no timeout proves that it is gone. Only a
 * requested failover or the removal of `standby.signal` overrides this. Until then the server's settings, which name
 * its upstream, are left unchanged.
 * @param memory the leaders that this daemon has seen, including in its previous run
 */
export function followsUnknownPrimary(
  { name, postgres, job }: Pick<Observation, 'name' | 'postgres' | 'job'>,
  view: ClusterView,
  { lastLeader: last, succeeded }: Pick<Memory, 'lastLeader' | 'succeeded'> = NO_KNOWN_LEADER,
): boolean {
  const { standbySignal, control, sql } = postgres;
  if (view.initialize.kind === 'initialized' || requestedFailover(view) === name) return false;
  // A leader presumed from its member key has not led here. It may be that primary, with a newly started daemon.
  const led = last !== null && last.modRevision > 0;
  if (led || (view.leader === null && view.elected !== null)) return false;
  if (!standbySignal || STARTED.includes(job?.kind)) return false;
  // This includes a standby that only restores from an archive.
  if (sql.known) return sql.value.inRecovery;
  if (successorOf(postgres, succeeded) !== null) return true;
  return !control.known || AS_STANDBY.includes(control.value.state);
}

/** The message for that case. Patroni exits instead if its standby is running. */
export const UNKNOWN_PRIMARY_MESSAGE =
  'etcd has no record of this cluster, and the local PostgreSQL is a standby whose primary may still be running. Start Tenure on the primary first, and check etcd3, namespace and scope. If that primary is lost, see docs/incidents/writes-stopped.md';
