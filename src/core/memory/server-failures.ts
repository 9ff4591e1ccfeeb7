/** Remembers crashes and unplanned stops of the local PostgreSQL. */
import { childCrashed } from '../leader/crashes.ts';
import type { Memory, UnplannedStop } from '../model/memory.ts';
import { rememberEarlyExits } from './crash-loop.ts';
import type { CycleObservation } from './cycle.ts';

/** Jobs that stop PostgreSQL on purpose. */
const STOPPING: readonly string[] = ['stop', 'handover', 'restart', 'reinitialize'];

/** Jobs that leave PostgreSQL running if they succeed. */
const LEAVE_RUNNING: readonly string[] = ['bootstrap', 'start', 'restart', 'promote'];

/** More crashes than are needed to detect a crash loop. */
const CRASHES_KEPT = 5;

export function serverFailures(
  before: Memory,
  cycle: CycleObservation,
): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds' | 'checkpointer' | 'unplannedStop'> {
  const exits = postmasterExits(before, cycle);
  const { crashed, checkpointer } = childCrash(before, cycle);
  if (!crashed) return { ...exits, checkpointer, unplannedStop: unplannedStop(before, cycle) };
  const crashes = ledAsPrimary(before, cycle) ? withCrash(exits.crashes, cycle.now) : exits.crashes;
  return { ...exits, crashes, checkpointer, unplannedStop: { at: cycle.now, kind: 'child' } };
}

/**
 * An exit of the primary is a crash if no job caused it and the lease was valid, which rules out the fence (field D69).
 */
function postmasterExits(
  before: Memory,
  cycle: CycleObservation,
): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds'> {
  const { now, postgres, job, ended } = cycle;
  const { postmaster, control } = postgres;
  const early = (unplanned: boolean): Memory['earlyEnds'] =>
    rememberEarlyExits(before.earlyEnds, now, ended ?? job, postmaster, unplanned);
  if (postmaster.kind === 'alive') {
    const { pid, startTicks } = postmaster;
    return {
      postmaster: { pid, startTicks },
      crashes: before.crashes,
      earlyEnds: early(false),
    };
  }
  // PostgreSQL may have exited again before any cycle saw it running.
  const sawItRun = before.postmaster !== null || (ended?.kind === 'start' && ended.outcome?.ok);
  if (postmaster.kind === 'unknown' || !sawItRun)
    return { postmaster: before.postmaster, crashes: before.crashes, earlyEnds: early(false) };
  const planned =
    (job !== null && job.outcome === null) || (ended !== null && STOPPING.includes(ended.kind));
  const earlyEnds = early(!planned);
  // A clean shutdown is no crash: an operator who tries out settings may stop the server repeatedly.
  const clean = control.known && control.value.state === 'shut down';
  if (planned || clean || !ledAsPrimary(before, cycle))
    return { postmaster: null, crashes: before.crashes, earlyEnds };
  return { postmaster: null, crashes: withCrash(before.crashes, now), earlyEnds };
}

function ledAsPrimary({ lastRole }: Memory, { now, lease }: CycleObservation): boolean {
  const proven = lease.holdsLeaderKey && lease.deadline !== null && now < lease.deadline;
  return proven && lastRole === 'primary';
}

function withCrash(crashes: Memory['crashes'], now: number): Memory['crashes'] {
  return [...crashes, now].slice(-CRASHES_KEPT);
}

function childCrash(
  before: Memory,
  { postgres, job }: CycleObservation,
): { readonly crashed: boolean; readonly checkpointer: number | null } {
  const { postmaster, sql } = postgres;
  // While a job replaces the server, the process and the answer may be those of different servers.
  if (postmaster.kind !== 'alive' || (job?.outcome === null && job.kind !== 'promote'))
    return { crashed: false, checkpointer: null };
  const { pid, startTicks } = before.postmaster ?? {};
  const same = postmaster.pid === pid && postmaster.startTicks === startTicks;
  const last = same ? (before.checkpointer ?? null) : null;
  const crashed = last !== null && childCrashed(last, postgres);
  const present = sql.known ? sql.value.checkpointerPid : undefined;
  return { crashed, checkpointer: present ?? (crashed ? null : last) };
}

/** Covers primaries and standbys. A job that loses its server reports that itself. */
function unplannedStop(
  before: Memory,
  { now, postgres, job, ended }: CycleObservation,
): UnplannedStop | null {
  const { postmaster, control } = postgres;
  const leftRunning = job?.outcome?.ok === true && LEAVE_RUNNING.includes(job.kind);
  const idle = job === null || (job.outcome !== null && before.answeredSince);
  const ran = ended === null ? before.postmaster !== null && (idle || leftRunning) : leftRunning;
  if (postmaster.kind !== 'none' || !ran) return before.unplannedStop ?? null;
  const clean = control.known && control.value.state.startsWith('shut down');
  return { at: now, kind: clean ? 'shutdown' : 'postmaster' };
}

export function primaryDownSince(before: Memory, cycle: CycleObservation): number | null {
  const { now, postgres, lease, job, ended } = cycle;
  if (!lease.holdsLeaderKey || cycle.suspended) return null;
  const { sql, ready, dataDirectory, control } = postgres;
  if (sql.known && !sql.value.inRecovery) return null;
  if (cycle.remoteServers !== undefined && (sql.known || ready === 'accepting')) return null;
  // A primary that refuses the daemon's login is up, unless its data directory is gone. A standby serves no writes.
  const standby = control.known && control.value.state === 'in archive recovery';
  if (!sql.known && ready === 'accepting' && dataDirectory.kind === 'cluster' && !standby)
    return null;
  // A promotion may replay WAL for hours. That time must not count as downtime if the first query afterwards fails.
  if (ended?.kind === 'promote' && ended.outcome?.ok === true) return now;
  // A planned stop that makes progress does not use up primary_start_timeout.
  const advancedAt = job !== null && STOPPING.includes(job.kind) ? job.heardAt : undefined;
  return Math.max(before.primaryDownSince ?? now, advancedAt ?? Number.NEGATIVE_INFINITY);
}
