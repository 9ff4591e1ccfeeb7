/**
 * Renews the leader's lease and proves the renewal (rule S1).
 *
 * A successful keep-alive is not enough. The etcd member that believes it is the raft leader answers it without
 * consulting the others, and a deposed member can keep doing so for seconds. Each keep-alive is therefore followed by
 * the proof, a linearizable read of the leader key. If both responses carry the same raft term, the real raft leader
 * extended the lease. Only a proven renewal lets the caller postpone fencing the primary.
 */
import type { Budget, Calls } from './calls.ts';
import { type Compare, type Header, StoreUnavailable } from './keyvalue.ts';
import type { Leadership, Renewal } from './store.ts';

/** The raft term rarely changes twice in a row. After this many rounds, the caller's next renewal tries again. */
const MAX_ROUNDS = 3;

/** The conditions of every write by the leader: the leader key still has its lease and mod_revision (rule S2). */
export function leadershipCompares(leaderKey: string, leadership: Leadership): readonly Compare[] {
  return [
    { key: leaderKey, leaseId: leadership.leaseId },
    { key: leaderKey, modRevision: leadership.modRevision },
  ];
}

/**
 * Sends a keep-alive and then the proof. Repeats both, within the budget, if the raft term changed between them.
 * @param lapsed the deadline from the last proven renewal has passed, for example because the daemon was frozen
 * @throws StoreUnavailable, StoreRefused: the renewal is not proven, and the state of the leader key is unknown
 */
export async function renew(
  calls: Calls,
  name: string,
  leadership: Leadership,
  budget: Budget,
  lapsed: boolean,
): Promise<Renewal> {
  // After a failed proof or a missed deadline, etcd must answer a read (or this throws) before a keep-alive is sent.
  // Otherwise a daemon whose keep-alives arrive but whose reads fail would hold the leader key forever with its primary
  // fenced, and no other member could take over (test/sim/found/leader-renews-unheard.json).
  if (calls.proofFailed || lapsed) await proveLeaderKey(calls, name, leadership, budget);
  // The flag stays set if the first keep-alive or its proof throws.
  calls.proofFailed = true;
  for (let round = 1; ; round += 1) {
    const alive = await calls.store.keepAlive(leadership.leaseId, calls.options(budget));
    const proof = await proveLeaderKey(calls, name, leadership, budget);
    calls.proofFailed = false;
    const { ttlSeconds } = alive;
    if (!proof.holds) {
      const { why, movedTo, replaced } = proof;
      return { ttlSeconds, proven: false, lost: true, why, movedTo, replaced };
    }
    if (ttlSeconds <= 0) {
      const why = 'the lease has expired, and etcd is about to delete the leader key';
      return { ttlSeconds: 0, proven: false, lost: false, why };
    }
    if (sameRaftTerm(alive, proof)) {
      return { ttlSeconds, proven: true, lost: false, why: 'proven in the same raft term' };
    }
    if (round === MAX_ROUNDS || budget.leftMs === 0) {
      const why = `the etcd leader changed during the renewal: the keep-alive was answered in raft term ${alive.raftTerm}, the read in ${proof.raftTerm}`;
      return { ttlSeconds, proven: false, lost: false, why };
    }
  }
}

/**
 * Renews a lease before the leader key is attached to it. Any linearizable read in the same raft term serves as the
 * proof. A `ttlSeconds` of 0 means that the lease has expired.
 * @throws StoreUnavailable, StoreRefused
 */
export async function refresh(
  calls: Calls,
  leaseId: string,
  budget: Budget,
): Promise<{ readonly ttlSeconds: number }> {
  for (let round = 1; ; round += 1) {
    const alive = await calls.store.keepAlive(leaseId, calls.options(budget));
    const read = await calls.get([calls.keys.leader], budget);
    if (sameRaftTerm(alive, read)) return { ttlSeconds: alive.ttlSeconds };
    if (round === MAX_ROUNDS || budget.leftMs === 0)
      throw new StoreUnavailable('keep-alive: the etcd leader changed during the request', false);
  }
}

/** Whether both responses come from the same raft term of the same etcd cluster. */
export function sameRaftTerm(one: Header, other: Header): boolean {
  return one.raftTerm === other.raftTerm && one.clusterId === other.clusterId;
}

/**
 * Reads the leader key linearizably. `holds` is true if it still has this member's name, lease and mod_revision.
 * Otherwise `why` describes the key, and `movedTo` has its lease and mod_revision if it still names this member.
 */
async function proveLeaderKey(
  calls: Calls,
  name: string,
  leadership: Leadership,
  budget: Budget,
): Promise<Header & { readonly holds: boolean } & Pick<Renewal, 'why' | 'movedTo' | 'replaced'>> {
  const { leader } = calls.keys;
  const compare = [...leadershipCompares(leader, leadership), { key: leader, value: name }];
  const get = [{ get: leader }];
  const answer = await calls.transact(compare, get, get, budget);
  const found = answer.reads[0];
  const holder = found
    ? `held by ${found.value} with another lease or revision`
    : 'missing (expired or deleted)';
  const why = `the leader key is ${holder}`;
  const { leaseId = null, modRevision = 0 } = found?.value === name ? found : {};
  const movedTo = leaseId === null ? undefined : { leaseId, modRevision };
  const replaced = found ? found.value !== name : false;
  return { ...answer, holds: answer.succeeded, why, movedTo, replaced };
}
