/** Remembers crashes and unplanned stops of the local PostgreSQL. */
import { childCrashed } from '../leader/crashes.ts';
import type { Memory, UnplannedStop } from '../model/memory.ts';
import { rememberEarlyEnds } from './crash-loop.ts';
import type { CycleObservation } from './cycle.ts';

/** Work that ends PostgreSQL on purpose. */
const STOPPING: readonly string[] = ['stop', 'handover', 'restart', 'reinitialize'];

/** Work after whose success PostgreSQL runs. */
const LEAVE_RUNNING: readonly string[] = ['bootstrap', 'start', 'restart', 'promote'];

/** Unplanned ends kept: more than make a loop. */
const CRASHES_KEPT = 5;

export function serverFailures(
  before: Memory,
  cycle: CycleObservation,
): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds' | 'checkpointer' | 'unplannedStop'> {
  const exits = ends(before, cycle);
  const { crashed, checkpointer } = children(before, cycle);
  if (!crashed) return { ...exits, checkpointer, unplannedStop: unplannedStop(before, cycle) };
  const crashes = ledAsPrimary(before, cycle) ? withCrash(exits.crashes, cycle.now) : exits.crashes;
  return { ...exits, crashes, checkpointer, unplannedStop: { at: cycle.now, kind: 'child' } };
}

/**
 * An end of a primary that nothing of ours had begun, while the lease was good: then the fence was
 * not it either (field D69).
 */
function ends(
  before: Memory,
  cycle: CycleObservation,
): Pick<Memory, 'postmaster' | 'crashes' | 'earlyEnds'> {
  const { now, postgres, job, ended } = cycle;
  const { postmaster, control } = postgres;
  const early = (unasked: boolean): Memory['earlyEnds'] =>
    rememberEarlyEnds(before.earlyEnds, now, ended ?? job, postmaster, unasked);
  if (postmaster.kind === 'alive') {
    const { pid, startTicks } = postmaster;
    return {
      postmaster: { pid, startTicks },
      crashes: before.crashes,
      earlyEnds: early(false),
    };
  }
  // It may have ended again before anybody saw it run.
  const sawItRun = before.postmaster !== null || (ended?.kind === 'start' && ended.outcome?.ok);
  if (postmaster.kind === 'unknown' || !sawItRun)
    return { postmaster: before.postmaster, crashes: before.crashes, earlyEnds: early(false) };
  const meant =
    (job !== null && job.outcome === null) || (ended !== null && STOPPING.includes(ended.kind));
  const earlyEnds = early(!meant);
  // Somebody has stopped it: who tries out settings does so again and again.
  const clean = control.known && control.value.state === 'shut down';
  if (meant || clean || !ledAsPrimary(before, cycle))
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

function children(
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

/** In any role. A job that loses its server reports that itself. */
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
  if (!lease.holdsLeaderKey) return null;
  const { sql, ready, dataDirectory, control } = postgres;
  if (sql.known && !sql.value.inRecovery) return null;
  if (cycle.remoteServers !== undefined && (sql.known || ready === 'accepting')) return null;
  // A primary that turns us away is up, unless its directory was taken from under it; a standby serves no writes.
  const standby = control.known && control.value.state === 'in archive recovery';
  if (!sql.known && ready === 'accepting' && dataDirectory.kind === 'cluster' && !standby)
    return null;
  // Hours of replay are no time in which the new primary was down: its first look may fail.
  if (ended?.kind === 'promote' && ended.outcome?.ok === true) return now;
  // A planned stop that makes progress does not use up primary_start_timeout.
  const advancedAt = job !== null && STOPPING.includes(job.kind) ? job.heardAt : undefined;
  return Math.max(before.primaryDownSince ?? now, advancedAt ?? Number.NEGATIVE_INFINITY);
}
