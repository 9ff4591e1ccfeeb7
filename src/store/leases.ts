/** Grants leases for this daemon, and reads the remaining time of any lease. */
import { randomBytes } from 'node:crypto';
import type { Calls } from './calls.ts';
import { StoreUnavailable } from './keyvalue.ts';
import { sameRaftTerm } from './lease-renewal.ts';
import { retry, UNKNOWN_OUTCOME } from './retry.ts';
import type { LeaseLife } from './store.ts';

const MAX_GRANTS = 5;

/**
 * If the outcome of a grant is unknown, its lease may start and expire at any time. That id is therefore revoked, and
 * another one is tried within the budget.
 * @throws StoreUnavailable, StoreRefused
 */
export async function grantLease(
  calls: Calls,
  ttlSeconds: number,
): Promise<{ readonly leaseId: string; readonly ttlSeconds: number }> {
  const budget = calls.budget();
  const ambiguous: string[] = [];
  try {
    const hasTime = (): boolean => budget.leftMs > 0;
    return await retry({ on: UNKNOWN_OUTCOME, attempts: MAX_GRANTS, hasTime }, async () => {
      const leaseId = randomLeaseId();
      try {
        const answer = await calls.store.grant(leaseId, ttlSeconds, calls.options(budget));
        return { leaseId, ttlSeconds: answer.ttlSeconds };
      } catch (error) {
        if (error instanceof StoreUnavailable && error.mayHaveHappened) ambiguous.push(leaseId);
        throw error;
      }
    });
  } finally {
    for (const leaseId of ambiguous) void revokeUnused(calls, leaseId);
  }
}

/**
 * Returns the remaining time of a lease. A deposed etcd leader may wrongly report that a lease has expired, so that
 * result is confirmed by a linearizable read in the same raft term (rule S3).
 * @throws StoreUnavailable, StoreRefused
 */
export async function leaseRemaining(calls: Calls, leaseId: string): Promise<LeaseLife> {
  const budget = calls.budget();
  const answer = await calls.store.timeToLive(leaseId, calls.options(budget));
  const { remainingSeconds, grantedSeconds } = answer;
  if (remainingSeconds > 0)
    return { leftMs: remainingSeconds * 1000, ttlMs: grantedSeconds * 1000 };
  const read = await calls.get([calls.keys.leader], budget);
  if (sameRaftTerm(answer, read)) return { leftMs: 0, ttlMs: 0 };
  throw new StoreUnavailable(
    'lease time to live: the etcd leader changed during the request',
    false,
  );
}

/** Never rejects. If the revocation fails, the lease expires, because it is never renewed. */
async function revokeUnused(calls: Calls, leaseId: string): Promise<void> {
  await calls.store.revokeUnused(leaseId, calls.options(calls.budget())).catch(() => undefined);
}

/** A random, nonzero 63-bit id, so that two processes with the same member name never share a lease. */
function randomLeaseId(): string {
  const id = randomBytes(8).readBigUInt64BE() & 0x7fff_ffff_ffff_ffffn;
  return (id === 0n ? 1n : id).toString();
}
