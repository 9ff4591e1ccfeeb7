/** A degradation is a fault of one machine with which PostgreSQL still runs, but serves its clients badly. */

/** `starved`: of processor time. `shortage`: of the processes, files or memory that a new login needs. */
export const DEGRADATIONS = ['slow-disk', 'starved', 'shortage'] as const;
export type DegradationCause = (typeof DEGRADATIONS)[number];

/** Why a member lost the leader key while its daemon was running. */
export const REASONS_TO_GIVE_WAY = [...DEGRADATIONS, 'takeover'] as const;
export type ReasonToGiveWay = (typeof REASONS_TO_GIVE_WAY)[number];

/** Each text follows a member's name. */
export const DEGRADATION_TEXTS: Readonly<Record<DegradationCause, string>> = {
  'slow-disk': 'has a disk that flushes slowly although it is not busy',
  starved: 'gets too little processor time, and not because of its PostgreSQL',
  shortage: 'lacks the processes, files or memory for a new login',
};

/** The share of `hang_timeout` for which a degradation must last, and which its switchover may then take. */
export const DEGRADATION_SHARE = 0.4;
const TIMES_FASTER = 5;

/** False if either time is unknown (rule S4). */
export function isManyTimesFaster(time: number | undefined, than: number | undefined): boolean {
  return time !== undefined && than !== undefined && TIMES_FASTER * time <= than;
}

/** Consecutive measurements that were all bad. */
export interface BadPeriod {
  readonly since: number;
  /** From `since` to the latest of them. */
  readonly forMs: number;
}

/** How fast this machine has been in the last seconds. */
export interface Pace {
  /** The slowest of the latest flushes to the WAL's disk. */
  readonly flushMs: number;
  /** How many times as long the daemon waits for a processor as it runs. Absent: the kernel does not tell. */
  readonly cpuWaitRatio?: number;
  /** Every flush has been slow, although the device had little to do. `flushMs` is their mean. */
  readonly slowDisk?: BadPeriod & { readonly flushMs: number };
  /** The daemon has mostly waited for a processor, although PostgreSQL used little. `cpuWaitRatio` is the mean. */
  readonly starved?: BadPeriod & { readonly cpuWaitRatio: number };
}

/** What a member publishes about faults that leave it running. A member that publishes none is not known to be better. */
export interface DegradationReport {
  readonly degradation?: DegradationCause;
  /** On the leader: its degradation came with the role, so it stays. */
  readonly followsRole?: true;
  /** The member has lost the leader key for this reason in the last minutes. */
  readonly gaveWay?: ReasonToGiveWay;
  /** The members that it has lost and reached again several times in the last minutes. */
  readonly flapping?: readonly string[];
}
