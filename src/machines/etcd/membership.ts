/**
 * Decides the next change to etcd's membership or leadership. etcd rests at three voters, or at one voter and a
 * learner: with two voters, the loss of either machine would stop it. It accepts one learner at a time, so growth
 * passes through two voters, and begins only when the third machine is ready.
 *
 * Invariants, which test/machines/etcd/membership.test.ts checks:
 * - etcd has at most three members, and at most one of them is a learner.
 * - Only a healthy member is promoted or made the leader, and the leader is never removed.
 * - No change costs the quorum. For a removed machine's member, `member remove` and etcd itself check that.
 * - The changes end, and not at two voters.
 */
import { preferredEtcdLeader } from '../../core/model/etcd-leader.ts';

/** The delay of a change that is not urgent. Daemons learn of the previous one meanwhile, and a failover ends. */
const SETTLE_MS = 3000;
/** How long two voters wait for a learner that does not start. */
const LEARNER_MS = 60_000;
const VOTERS = 3;

export interface Peer {
  readonly id: string;
  readonly address: string;
  readonly learner: boolean;
  /** The member answers, and knows of a leader. */
  readonly healthy: boolean;
}

export interface EtcdState {
  readonly members: readonly Peer[];
  readonly leaderId: string | null;
  readonly machines: readonly {
    readonly address: string;
    readonly witness: boolean;
    /** The machine would start an etcd member now. */
    readonly ready: boolean;
  }[];
  /** The addresses of machines that were removed from the cluster. */
  readonly removed: readonly string[];
  /** The address of the primary's machine. */
  readonly primary: string | null;
  /** The addresses of drained machines, which may be switched off at any time. */
  readonly drained?: readonly string[];
  /** The addresses of members through which writes have lately been slow. */
  readonly slow?: readonly string[];
}

export interface EtcdChange {
  /** `abandon` removes a learner, and keeps its machine from getting another. */
  readonly action: 'add' | 'promote' | 'remove' | 'abandon' | 'lead';
  readonly address: string;
  /** How long the change must have been due before it is made. */
  readonly afterMs: number;
}

const change = (
  action: EtcdChange['action'],
  { address }: { readonly address: string },
  afterMs = 0,
): EtcdChange => ({ action, address, afterMs });

/** Whether etcd has the members that these machines should have, and all of them have started. */
export function hasFinalMembers(
  members: readonly {
    readonly address: string;
    readonly learner: boolean;
    readonly name: string;
  }[],
  machines: readonly { readonly address: string }[],
): boolean {
  const voters = members.filter(({ learner }) => !learner).length;
  return (
    members.length === Math.min(machines.length, VOTERS) &&
    voters === (machines.length < VOTERS ? 1 : VOTERS) &&
    members.every(
      ({ address, name }) => name !== '' && machines.some((one) => one.address === address),
    )
  );
}

/** The one change that is due. Null: etcd is at rest, or nothing can be done. */
export function nextEtcdChange(state: EtcdState): EtcdChange | null {
  const { members, machines, removed, drained = [], slow = [] } = state;
  const leader = members.find(({ id }) => id === state.leaderId);
  if (leader === undefined) return null;
  const voters = members.filter(({ learner }) => !learner);
  const learner = members.find((one) => one.learner);
  const machineOf = (peer: Peer) => machines.find(({ address }) => address === peer.address);
  const followers = voters.filter((one) => one !== leader && one.healthy && machineOf(one));
  // When the membership shrinks, any follower will do.
  const successor = preferredEtcdLeader(followers, (one) => ({ witness: machineOf(one)?.witness }));

  // A removed machine's member goes first: it may be switched off at any time, and takes its replacement's place.
  const leaving = members.find((one) => one !== leader && removed.includes(one.address));
  if (leaving) return change('remove', leaving, leaving.healthy ? SETTLE_MS : 0);
  if (removed.includes(leader.address)) {
    // The leader's removal would cause an election, so it passes on its leadership first.
    if (successor) return change('lead', successor);
    // Only a voter can succeed it.
    return learner?.healthy ? change('promote', learner) : null;
  }

  // An etcd leader on the primary's machine would add an etcd election to the failover after that machine's loss.
  // A drained machine is about to be switched off. A voter that is merely down stays, because it may return.
  if (voters.length >= VOTERS) {
    const misplaced = leader.address === state.primary || drained.includes(leader.address);
    // A slow leader is still better than one that is switched off.
    const candidates = drained.includes(leader.address)
      ? followers
      : followers.filter(({ address }) => !slow.includes(address));
    const fit = preferredEtcdLeader(candidates, (one) => ({
      hasPrimary: one.address === state.primary,
      drained: drained.includes(one.address),
      witness: machineOf(one)?.witness,
    }));
    return misplaced && fit ? change('lead', fit, SETTLE_MS) : null;
  }
  const spare = machines.find(
    ({ address, ready }) => ready && !members.some((one) => one.address === address),
  );
  // A new member begins as a learner, which does not count for the quorum while it copies the data.
  if (learner === undefined && spare) return change('add', spare);
  // A second voter is safe only if a third can follow at once.
  if (voters.length === 1) return learner?.healthy && spare ? change('promote', learner) : null;
  // Two voters must not last: grow to three, or give up the learner and shrink to one.
  if (learner) {
    return learner.healthy ? change('promote', learner) : change('abandon', learner, LEARNER_MS);
  }
  // etcd cannot demote a voter. The follower is removed, and then added as a learner.
  if (successor === undefined) return null;
  // A witness stays the only voter, so that etcd does not stop with a database machine.
  const better = machineOf(successor)?.witness && !machineOf(leader)?.witness;
  return change(better ? 'lead' : 'remove', successor, SETTLE_MS);
}

export function describeChange({ action, address }: EtcdChange): string {
  return {
    add: `add an etcd learner on ${address}`,
    promote: `promote the etcd learner on ${address}`,
    remove: `remove the etcd member on ${address}`,
    abandon: `remove the etcd learner on ${address}, which has not started`,
    lead: `move etcd's leadership to ${address}`,
  }[action];
}
