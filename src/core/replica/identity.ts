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

/** False only where that is known. */
export function perhapsPrimary(facts: PostgresFacts): boolean {
  if (facts.postmaster.kind === 'none') return facts.orphans > 0;
  if (facts.sql.known) return !facts.sql.value.inRecovery;
  return !facts.standbySignal;
}

/** Not positively another's: nothing is there yet, or nothing contradicts it. */
export function mayBeOurs(
  { dataDirectory, control }: PostgresFacts,
  { initialize }: ClusterView,
): boolean {
  if (dataDirectory.kind === 'foreign' || dataDirectory.kind === 'unreadable') return false;
  if (!control.known || initialize.kind !== 'initialized') return true;
  return control.value.systemIdentifier === initialize.systemIdentifier;
}

/** Positively this cluster's: nothing is written into any other folder, an empty one included (S7). */
export function isOurs(
  { dataDirectory, control }: PostgresFacts,
  { initialize }: ClusterView,
): boolean {
  if (dataDirectory.kind !== 'cluster' || !control.known) return false;
  if (initialize.kind !== 'initialized') return false;
  return control.value.systemIdentifier === initialize.systemIdentifier;
}

/** What pg_control says of a standby's data. */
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
  const leader = cluster.value.leader?.name ?? heirOf(name, cluster.value, control.value);
  if (leader === null || leader === name) return before;
  const { state, checkpointLsn } = control.value;
  // That it follows somebody pg_control says itself.
  if (AS_STANDBY.includes(state)) return null;
  const same = before?.name === leader && before.checkpointLsn === checkpointLsn;
  return same ? before : { name: leader, checkpointLsn };
}

/**
 * To whom this node has handed over, with what is here now: a daemon that ends right after that does not see the other
 * one elected, which happens all the same.
 */
function heirOf(
  name: string,
  { handover }: Pick<ClusterView, 'handover'>,
  { state, checkpointLsn }: ControlFile,
): string | null {
  const isLast = handover?.leader === name && (handover.floorLsn ?? 0) > checkpointLsn;
  return isLast && state === 'shut down' ? handover.candidate : null;
}

/** Who took the place of what is here; null: nobody who is known. */
export function successorOf(
  { control }: Pick<PostgresFacts, 'control'>,
  succeeded: Successor | null,
): string | null {
  if (succeeded === null || !control.known) return null;
  return control.value.checkpointLsn === succeeded.checkpointLsn ? succeeded.name : null;
}

/** What pg_control says also of a standby that replays for hours before it takes a connection. */
export function standsBy({
  standbySignal,
  control,
}: Pick<PostgresFacts, 'standbySignal'> & {
  readonly control: Known<Pick<ControlFile, 'state'>>;
}): boolean {
  return standbySignal && control.known && AS_STANDBY.includes(control.value.state);
}

/** A standby of nobody comes of these, as of a former primary that is to take part in the race. */
const STARTED: readonly (JobKind | undefined)[] = ['start', 'restart'];

const NOBODY = { lastLeader: null, succeeded: null } as const;

/**
 * A standby of somebody whom this store has never named to this daemon: its primary may serve where no daemon
 * looks after it yet, or under another etcd, namespace or scope. Neither silence nor time says anything about it.
 * An operator's word does; so does taking `standby.signal` away. Until then its settings are not touched either:
 * whom it follows stands among them.
 * So it is with a former primary whose place another member has taken.
 * @param memory whom this daemon has seen lead, and its last life
 */
export function followsStranger(
  { name, postgres, job }: Pick<Observation, 'name' | 'postgres' | 'job'>,
  view: ClusterView,
  { lastLeader: last, succeeded }: Pick<Memory, 'lastLeader' | 'succeeded'> = NOBODY,
): boolean {
  const { standbySignal, control, sql } = postgres;
  if (view.initialize.kind === 'initialized' || requestedFailover(view) === name) return false;
  // One that is presumed by its record has not led here: it may be that primary, whose daemon has just begun.
  const led = last !== null && last.modRevision > 0;
  if (led || (view.leader === null && view.elected !== null)) return false;
  if (!standbySignal || STARTED.includes(job?.kind)) return false;
  // Also one that follows an archive alone.
  if (sql.known) return sql.value.inRecovery;
  if (successorOf(postgres, succeeded) !== null) return true;
  return !control.known || AS_STANDBY.includes(control.value.state);
}

/** What is said of it then. Patroni ends instead, if its standby runs (contract 5.3.11). */
export const STRANGE_STORE =
  'etcd has no record of this cluster, and the local PostgreSQL is a standby whose primary may still be running. Start Tenure on the primary first, and check etcd3, namespace and scope. If that primary is lost, see docs/guide/troubleshooting.md';
