/** Chooses the voter that is to lead etcd, for tenure-machine and for a drain. */

/** An etcd member whose fsync takes this long has a slow disk. */
export const SLOW_FSYNC_MS = 100;

export interface VoterMachine {
  readonly hasPrimary?: boolean;
  readonly drained?: boolean;
  readonly witness?: boolean | undefined;
}

/**
 * Losing etcd's leader together with the primary would delay a failover, and a drained machine may be switched off.
 * A witness comes first: it never holds the primary, so the leadership never has to move again.
 * @returns undefined if no voter is suitable
 */
export function preferredEtcdLeader<Voter>(
  voters: readonly Voter[],
  machineOf: (voter: Voter) => VoterMachine,
): Voter | undefined {
  const suitable = voters.filter((one) => !machineOf(one).hasPrimary && !machineOf(one).drained);
  return suitable.find((one) => machineOf(one).witness) ?? suitable[0];
}
