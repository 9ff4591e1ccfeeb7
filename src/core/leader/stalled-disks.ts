/**
 * A primary whose disk has stalled is killed only for a member that could replace it. When all disks stall together, as
 * on one storage array, the kill would gain nothing and empty the unlogged tables (rule S11).
 */
import { failoverPossible } from '../election/successors.ts';
import { diskPendingMs, hungAfterMs, hungMs, pendingDiskText } from '../memory/unresponsive.ts';
import type { Decision, Member, Observation } from '../model/model.ts';
import { decision, type Situation } from '../situation.ts';

type Local = Pick<Observation, 'postgres' | 'lease' | 'settings' | 'now'>;

/** The leader then asks the standbys about their disks. Their member keys do not suffice: etcd may have stalled too. */
export function isLeaderDiskStalled({ postgres, lease, settings, now }: Local): boolean {
  if (!lease.holdsLeaderKey || postgres.postmaster.kind !== 'alive') return false;
  return diskPendingMs(postgres, now) >= hungAfterMs(settings) / 2;
}

/** The stall has lasted for `hang_timeout`, in which PostgreSQL has flushed no WAL or given no answer. */
export function isLeaderDiskHung(local: Local & Pick<Observation, 'memory'>): boolean {
  const { memory, settings, now } = local;
  return (
    isLeaderDiskStalled(local) &&
    [memory.silence, memory.diskSilence].some((one) => hungMs(one, now, settings) !== null)
  );
}

export function isStalledWithoutSuccessor(observation: Observation): boolean {
  const { cluster, peers, postgres, settings, name, now } = observation;
  if (!cluster.known || !isLeaderDiskStalled(observation)) return false;
  // By then a standby that does not answer has published its hung disk, or has lost its member key.
  const keysSuffice = diskPendingMs(postgres, now) >= hungAfterMs(settings) + settings.ttlMs;
  const canWrite = (member: Member): boolean => {
    const answer = peers.find((peer) => peer.name === member.name)?.answer;
    return answer?.known ? answer.value.diskStalled !== true : keysSuffice;
  };
  const members = cluster.value.members.filter(canWrite);
  return !failoverPossible({ ...cluster.value, members }, name, settings);
}

/** The wait outlasts the stall, because the disks and PostgreSQL do not all resume at the same instant. */
export function awaitsDisk(observation: Observation): boolean {
  const { memory, settings, now } = observation;
  const sinceMs = now - (memory.stalledWithoutSuccessorAt ?? Number.NEGATIVE_INFINITY);
  return sinceMs < hungAfterMs(settings) / 2 || isStalledWithoutSuccessor(observation);
}

export function diskStalled({ observation, ours }: Situation): Decision | null {
  const { settings, postgres, now } = observation;
  const hangs = isLeaderDiskHung(observation);
  if (!ours || settings.paused || !hangs || !isStalledWithoutSuccessor(observation)) return null;
  return decision(
    observation,
    'lead.disk-stalled',
    `${pendingDiskText(postgres, now)}; leaving PostgreSQL running because no member with a working disk can take over`,
    [],
    1000,
  );
}
