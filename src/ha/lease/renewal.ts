/**
 * Grants and renews this daemon's etcd lease, independently of the HA loop (rules S1, F2), and owns the
 * deadline: the monotonic time at which PostgreSQL must have stopped accepting writes.
 *
 * A replica only sends keep-alives. A leader's renewal is "proven" when etcd also confirms that the leader key
 * is still on the lease. That extends the deadline to one ttl, less a margin for clock drift, after the request
 * was sent. A failed renewal leaves the deadline unchanged, and the fence stops PostgreSQL in time for it.
 *
 * etcd cannot change the ttl of a lease. A new `ttl` therefore takes three steps: grant a pending lease, move
 * the leader key to it, and make it the current lease. A move can succeed although its reply is lost. Until the
 * outcome is known, both leases are kept alive and the deadline is that of the one that expires first.
 */

import pLimit from 'p-limit';
import { type Clock, within } from '../../base/clock.ts';
import { messageOf } from '../../base/errors.ts';
import type { Log } from '../../base/log/log.ts';
import type { Measures } from '../../base/measures.ts';
import type { Handover, LeaseFacts, SyncWrite } from '../../core/model/model.ts';
import type { Takeover } from '../../core/model/takeover.ts';
import {
  leaderRenewalMs,
  leaseDeadline,
  memberRenewalMs,
  renewalTimeoutMs,
} from '../../core/model/timing.ts';
import { LeaseGone } from '../../store/keyvalue.ts';
import { mayHaveHappened } from '../../store/repeatable-txn.ts';
import type { CampaignResult, Leadership, StatusContent, Store } from '../../store/store.ts';

/** Delay before a failed or incomplete renewal is repeated. */
const RETRY_MS = 200;
/** The longest wait for the record of a lease, before the leader key moves to it. */
const RECORD_MS = 1000;

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  /** The configured ttl that is in force. It changes only when a pending lease becomes the current one. */
  #ttlMs = 30_000;
  #retryTimeoutMs = 10_000;
  #leaseId: string | null = null;
  /** The ttl that etcd granted for the current lease. */
  #grantedMs = 0;
  #leadership: Leadership | null = null;
  /** The leadership whose release was sent without a reply. etcd may still carry that release out. */
  #unconfirmedRelease: Leadership | null = null;
  /** The leadership that a restore in place is about to end. It affects only the log. */
  #endedByRestore: Leadership | null = null;
  /** The lease for a new ttl. While it is set, the leader key may be on it, or a delayed move may put it there. */
  #pending: PendingLease | null = null;
  #deadline: number | null = null;
  /** Counts the renewals that were proven only after the deadline had passed. */
  #revivals = 0;
  #stop = new AbortController();
  #wake = new AbortController();
  #running: Promise<void> = Promise.resolve();
  readonly #ttlChanges = pLimit(1);
  #failing = false;
  #campaigning = false;
  #releasing = false;

  constructor(options: LeaseKeeperOptions) {
    this.#options = options;
  }

  facts(): LeaseFacts {
    return {
      leaseId: this.#leaseId,
      holdsLeaderKey: this.#leadership !== null,
      leaderModRevision: this.#leadership?.modRevision ?? null,
      deadline: this.#deadline,
      revivals: this.#revivals,
    };
  }

  get leadership(): Leadership | null {
    return this.#leadership;
  }

  /** This member has sent a request for the leader key, and the campaign has not finished yet. */
  get campaigning(): boolean {
    return this.#campaigning;
  }

  /** This member has asked etcd to release the leader key, and has no reply yet. Another one may hold it already. */
  get releasing(): boolean {
    return this.#releasing;
  }

  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** Starts the renewals. A primary that is already running has until `graceUntil` to prove its leadership (S8). */
  startRenewals(ttlMs: number, retryTimeoutMs: number, graceUntil: number | null): void {
    this.#ttlMs = ttlMs;
    this.#retryTimeoutMs = retryTimeoutMs;
    if (graceUntil !== null) this.allow(graceUntil);
    this.#running = this.#run();
  }

  /** Lets a primary without the leader key run until `until`. The caller knows that no other member leads earlier. */
  allow(until: number): void {
    if (this.#leadership === null && until > (this.#deadline ?? 0))
      this.#setUnprovenDeadline(until, this.#ttlMs);
  }

  /** Applies new settings. Rejects if a new ttl could not be put into force; the caller then tries again. */
  configure(ttlMs: number, retryTimeoutMs: number): Promise<void> {
    this.#retryTimeoutMs = retryTimeoutMs;
    // A reload can overlap the HA loop's call. Two concurrent moves could leave the key on an untracked lease.
    return this.#ttlChanges(() => this.#changeTtl(ttlMs));
  }

  async #changeTtl(ttlMs: number): Promise<void> {
    // Finish an earlier move first, whatever the new ttl is: it may have succeeded although it reported an error.
    await this.#refreshPending();
    await this.#switchToPending();
    if (ttlMs === this.#ttlMs) return;
    const since = this.#options.clock.now();
    const granted = await this.#options.store.grantLease(Math.ceil(ttlMs / 1000));
    this.#pending = { ...granted, ttlMs, since };
    await this.#switchToPending();
    if (ttlMs !== this.#ttlMs) throw new LeaseGone('the lease for the new ttl has expired');
  }

  /** Moves the leader key, if this member holds it, to the pending lease, and then makes that lease current. */
  async #switchToPending(): Promise<void> {
    const pending = this.#pending;
    const former = this.#leadership;
    if (pending === null) return;
    // The campaign in progress puts the key on the current lease, so that lease must stay current.
    if (former === null && this.#campaigning)
      throw new Error('cannot change ttl during the leader race');
    if (former === null) return this.#usePending(pending);
    this.#limitDeadlineTo(pending);
    const moved = await this.#move(former, pending.leaseId);
    // A concurrent renewal has already found the key on the pending lease, or has found that lease expired.
    if (this.#pending?.leaseId !== pending.leaseId) return;
    // The next renewal finds out whether the key was lost.
    if (!moved.won) throw new Error(`could not move the leader key to a new lease: ${moved.why}`);
    await this.#usePending(pending, moved.leadership);
  }

  /**
   * Makes the pending lease current and renews it at once, since the wait in progress may exceed its ttl.
   * @param leadership given if the leader key is on that lease
   */
  async #usePending(pending: PendingLease, leadership?: Leadership): Promise<void> {
    this.#pending = null;
    this.#ttlMs = pending.ttlMs;
    this.#useLease(pending);
    if (leadership === undefined) this.renewNow();
    else await this.#becomeLeader(leadership);
  }

  /** Keeps the pending lease alive. An expired one is dropped, because the leader key can no longer move to it. */
  async #refreshPending(): Promise<void> {
    const pending = this.#pending;
    if (pending === null) return;
    const term = await refresh(this.#options, pending.leaseId, this.#timeoutMs);
    if (this.#pending?.leaseId === pending.leaseId) this.#pending = term && { ...pending, ...term };
  }

  /** The timeout of one renewal, derived from the shorter of the two leases. */
  get #timeoutMs(): number {
    const ttlMs = Math.min(this.#ttlMs, this.#pending?.ttlMs ?? this.#ttlMs);
    return renewalTimeoutMs(ttlMs, this.#retryTimeoutMs);
  }

  /** Shortens the deadline to the term of a lease before the leader key is put on it: the reply may be lost (S1). */
  #limitDeadlineTo(term: LeaseTerm | null): void {
    if (term === null) throw new LeaseGone('the lease has expired');
    const limit = deadlineOfTerm(term);
    if (this.#deadline === null || this.#deadline <= limit) return;
    this.#setUnprovenDeadline(limit, term.ttlSeconds * 1000);
    this.renewNow();
  }

  #setUnprovenDeadline(deadline: number, ttlMs: number): void {
    this.#deadline = deadline;
    this.#options.onDeadline(deadline, ttlMs, false);
  }

  /**
   * Tries to acquire the free leader key, within the etcd client's timeout.
   * @param claim the timeline to reserve in the same transaction
   * @param onWon called as soon as the key is acquired, so that its work overlaps the first renewal
   */
  async campaign(
    claim: number | null,
    seenTimelinesRevision: number,
    onWon: () => void = () => undefined,
    sync?: SyncWrite,
    takeover?: Takeover,
  ): Promise<CampaignResult> {
    const { store, name } = this.#options;
    this.#campaigning = true;
    try {
      const result = await this.#withLease((leaseId) =>
        store.campaign(name, leaseId, claim, seenTimelinesRevision, sync, takeover),
      );
      if (!result.won) return result;
      onWon();
      await this.#becomeLeader(result.leadership);
      return result;
    } finally {
      this.#campaigning = false;
    }
  }

  /** Moves the leader key from this member's earlier lease to the current one. */
  async moveLeaderKey(former: FormerKey): Promise<CampaignResult> {
    const result = await this.#withLease((leaseId) => this.#move(former, leaseId));
    if (result.won) await this.#becomeLeader(result.leadership);
    return result;
  }

  /**
   * The next run would take a key on an unrecorded lease for another daemon's, and give up the primary. The wait for
   * the record is short, because a slow disk must not cost the primary its deadline either.
   */
  async #move(former: FormerKey, leaseId: string): Promise<CampaignResult> {
    const { clock, store, name, onMove } = this.#options;
    const limitMs = Math.min(RECORD_MS, ((this.#deadline ?? Infinity) - clock.now()) / 4);
    const recorded = onMove(former.leaseId, leaseId);
    await within(clock, Math.max(0, limitMs), 'node.record', recorded).catch(() => undefined);
    return await store.moveLeaderKey(name, leaseId, former);
  }

  async finishBootstrap(
    systemIdentifier: string,
    config: Readonly<Record<string, unknown>>,
  ): Promise<CampaignResult> {
    const result = await this.#withLease((leaseId) =>
      this.#options.store.finishBootstrap(this.#options.name, leaseId, systemIdentifier, config),
    );
    if (result.won) await this.#becomeLeader(result.leadership);
    return result;
  }

  /**
   * Releases the leader key. PostgreSQL must have stopped accepting writes.
   * @throws an etcd error. If the release may still happen, there is no deadline until `#resolveRelease`
   * succeeds.
   */
  async resign(
    marker: Omit<Handover, 'modRevision'>,
    status: StatusContent | null,
  ): Promise<boolean> {
    // Settle an earlier release without a reply first.
    if (this.#leadership !== null && this.#leadership === this.#unconfirmedRelease)
      await this.#resolveRelease(this.#leadership);
    const leadership = this.#leadership;
    if (leadership === null) return false;
    this.#releasing = true;
    const released = await this.#options.store
      .resign(leadership, marker, status)
      .catch((error: unknown) => {
        if (mayHaveHappened(error) && this.#leadership === leadership)
          this.#markReleaseUnconfirmed(leadership);
        throw error;
      })
      .finally(() => {
        this.#releasing = false;
      });
    this.#options.onSettled();
    if (this.#leadership !== leadership) return released;
    this.#leadership = null;
    this.#deadline = null;
    return released;
  }

  /**
   * Extends the deadline in failsafe mode: all members have agreed to the request sent at `sentAt` (rule S1). It
   * has no effect once the deadline has passed or `leadership` has ended.
   */
  extendByFailsafe(sentAt: number, leadership: Leadership, promisedMs: number): void {
    if (this.#leadership !== leadership || this.#deadline === null) return;
    // During a change of ttl the lease and the members' promises differ in length, so the shorter one counts.
    const deadline = leaseDeadline(sentAt, Math.min(this.#grantedMs, promisedMs));
    if (this.#options.clock.now() >= this.#deadline || deadline <= this.#deadline) return;
    this.#deadline = deadline;
    this.#options.onDeadline(deadline, this.#ttlMs, true);
  }

  /** Removes the deadline of a non-leader. The caller has verified that PostgreSQL accepts no writes. */
  clearDeadline(): void {
    if (this.#leadership === null) this.#deadline = null;
  }

  /** Announces that this member's restore in place will rewrite the leader key, or withdraws that. */
  expectRestore(expected: boolean): void {
    this.#endedByRestore = expected ? this.#leadership : null;
  }

  /** Ends the wait for the next renewal. */
  renewNow(): void {
    this.#wake.abort();
  }

  async stopRenewals(): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#running;
  }

  /** Runs a write that puts the leader key on the current lease. Retries once with a new lease if it has expired. */
  async #withLease(attempt: (leaseId: string) => Promise<CampaignResult>): Promise<CampaignResult> {
    for (let retried = false; ; retried = true) {
      if (this.#leaseId === null) await this.#grant();
      const leaseId = this.#leaseId;
      if (leaseId === null) return { won: false, why: 'etcd did not grant a lease' };
      try {
        // A running primary got its deadline from another lease, which may last longer than this one.
        if (this.#deadline !== null)
          this.#limitDeadlineTo(await refresh(this.#options, leaseId, this.#timeoutMs));
        return await attempt(leaseId);
      } catch (error) {
        if (retried || !(error instanceof LeaseGone)) throw error;
        this.#leaseId = null;
      }
    }
  }

  async #becomeLeader(leadership: Leadership): Promise<void> {
    // During the request, a renewal may have replaced the lease. The lease that holds the key takes precedence.
    this.#leaseId = leadership.leaseId;
    this.#leadership = leadership;
    await this.#renew();
    this.renewNow();
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const pauseMs = await this.#renewOrGrant();
      this.#wake = new AbortController();
      if (this.#stop.signal.aborted) return;
      await this.#options.clock.wait(pauseMs, this.#wake.signal);
    }
  }

  /** Returns the delay until the next attempt, in ms. */
  async #renewOrGrant(): Promise<number> {
    try {
      await (this.#leaseId === null ? this.#grant() : this.#renew());
      if (this.#failing)
        this.#options.log('info', 'etcd answers lease requests again', {
          event: 'lease.renewal_resumed',
        });
      this.#failing = false;
    } catch (error) {
      this.#logFailure(error);
      if (this.#leadership !== null && this.#leadership !== this.#unconfirmedRelease)
        this.#options.onMissed();
      return RETRY_MS;
    }
    if (this.#leaseId === null || this.#pending !== null) return RETRY_MS;
    if (this.#leadership === null) return memberRenewalMs(this.#ttlMs);
    const proven = this.#deadline !== null && this.#options.clock.now() < this.#deadline;
    return proven ? leaderRenewalMs(this.#ttlMs) : RETRY_MS;
  }

  async #grant(): Promise<void> {
    const granted = await this.#options.store.grantLease(Math.ceil(this.#ttlMs / 1000));
    // A renewal and a campaign can request a lease concurrently. Keep the first: the key may already be on it.
    if (this.#leaseId === null) this.#useLease(granted);
  }

  #useLease(granted: Grant): void {
    this.#leaseId = granted.leaseId;
    this.#grantedMs = granted.ttlSeconds * 1000;
    this.#options.onChange('a lease was granted');
  }

  async #renew(): Promise<void> {
    const leaseId = this.#leaseId;
    const leadership = this.#leadership;
    if (leaseId === null) return;
    if (leadership === null) {
      const { clock, store } = this.#options;
      const answer = store.keepAlive(leaseId);
      const { ttlSeconds } = await within(clock, this.#timeoutMs * 2, 'keep-alive', answer);
      if (ttlSeconds === 0 && this.#leaseId === leaseId) this.#forgetLease();
      return;
    }
    if (leadership === this.#unconfirmedRelease) return this.#resolveRelease(leadership);
    // An unhealthy leader lets its lease expire, so that another member can take over (F2).
    if (!this.#options.healthy()) return;
    // This must come first. If the pending lease has expired, a key then found on the current lease stays there.
    await this.#refreshPending();
    // The new term counts from the sending of the request, since the reply may be delayed (S1).
    const sentAt = this.#options.clock.now();
    const how = { timeoutMs: this.#timeoutMs, lapsed: sentAt >= (this.#deadline ?? Infinity) };
    const renewal = await this.#options.store.renew(this.#options.name, leadership, how);
    // The reply is obsolete if the leadership has changed or a release was sent in the meantime.
    if (this.#leadership !== leadership || this.#unconfirmedRelease === leadership) return;
    const pending = this.#pending;
    if (renewal.proven) {
      const now = this.#options.clock.now();
      this.#options.measures?.renewals.observe(now - sentAt);
      if (this.#deadline !== null && now >= this.#deadline) this.#revivals += 1;
      const deadline = leaseDeadline(sentAt, Math.min(this.#grantedMs, renewal.ttlSeconds * 1000));
      // A delayed move may still put the key on the pending lease, so that lease limits the deadline too.
      this.#deadline = pending === null ? deadline : Math.min(deadline, deadlineOfTerm(pending));
      this.#options.onDeadline(this.#deadline, this.#ttlMs, true);
      this.#options.onSettled();
      return;
    }
    // The move to the pending lease succeeded, but its reply has not arrived.
    if (pending !== null && renewal.movedTo?.leaseId === pending.leaseId)
      return this.#usePending(pending, renewal.movedTo);
    if (renewal.replaced) this.#options.onReplaced?.();
    if (renewal.lost) this.#loseLeadership(renewal.why);
    if (renewal.ttlSeconds === 0) this.#forgetLease();
    if (!renewal.lost) throw new Error(renewal.why);
  }

  /** The key may become free at any moment, so no deadline is valid until the release is resolved. */
  #markReleaseUnconfirmed(leadership: Leadership): void {
    this.#unconfirmedRelease = leadership;
    this.#deadline = null;
    this.#options.onSettled();
    this.renewNow();
  }

  /**
   * Resolves a release without a reply by rewriting the leader key. Success gives the key a new revision, which
   * the delayed release cannot match. Failure means that the key is lost (S1, S2).
   */
  async #resolveRelease({ leaseId, modRevision }: Leadership): Promise<void> {
    const former = this.#leadership;
    const moved = await this.#options.store.moveLeaderKey(this.#options.name, leaseId, {
      modRevision,
    });
    if (this.#leadership !== former) return;
    if (moved.won) await this.#becomeLeader(moved.leadership);
    else this.#loseLeadership(`an earlier release was not confirmed, and ${moved.why}`, 'info');
  }

  #loseLeadership(why: string, level: 'info' | 'error' = 'error'): void {
    const planned = this.#leadership === this.#endedByRestore;
    const text = planned
      ? 'gave up the leader key for the restore in place'
      : `lost the leader key: ${why}`;
    this.#leadership = null;
    this.#options.onSettled();
    this.#options.log(planned ? 'info' : level, text, {
      event: 'lease.lost',
      leader: undefined,
    });
    this.#options.onChange('the leader key is lost');
  }

  #forgetLease(): void {
    this.#leaseId = null;
    this.#options.onChange('the lease is gone');
  }

  #logFailure(error: unknown): void {
    const text = messageOf(error);
    if (!this.#failing)
      this.#options.log('warning', `the lease could not be renewed: ${text}`, {
        event: 'lease.renewal_failed',
      });
    this.#failing = true;
  }
}

/** The leader key as last read, on an earlier lease of this member. */
export interface FormerKey {
  readonly leaseId: string | null;
  readonly modRevision: number;
}

export interface LeaseKeeperOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly name: string;
  readonly log: Log;
  /** Wakes the HA loop after a change of the lease or the leadership. */
  readonly onChange: (why: string) => void;
  /** Reports a new deadline (monotonic ms). `proven`: a renewal or a failsafe round has confirmed the leadership. */
  readonly onDeadline: (deadline: number, ttlMs: number, proven: boolean) => void;
  /** False stops a leader's renewals (rule F2). */
  readonly healthy: () => boolean;
  /** A leader's renewal has failed. This starts the failsafe rounds, if they are enabled. */
  readonly onMissed: () => void;
  /** A renewal has found another member in the leader key. Called before this one gives up its leadership. */
  readonly onReplaced?: () => void;
  readonly measures?: Pick<Measures, 'renewals'>;
  /** Called before the leader key moves between leases, so that a restarted daemon recognizes both as its own. */
  readonly onMove: (from: string | null, to: string) => Promise<void>;
  /** The leadership was proven again or has ended. This stops the failsafe rounds. */
  readonly onSettled: () => void;
}

export interface Grant {
  readonly leaseId: string;
  readonly ttlSeconds: number;
}

/** A lease lasts at least `ttlSeconds` from `since`. */
export interface LeaseTerm {
  /** When the last confirmed grant or keep-alive was sent, in monotonic ms. */
  readonly since: number;
  readonly ttlSeconds: number;
}

/** A lease that was granted for a new ttl and is not the current lease yet. */
export interface PendingLease extends Grant, LeaseTerm {
  readonly ttlMs: number;
}

/** The deadline for writes while the leader key is on this lease, in monotonic ms (S1). */
export function deadlineOfTerm({ since, ttlSeconds }: LeaseTerm): number {
  return leaseDeadline(since, ttlSeconds * 1000);
}

/**
 * Renews a lease and returns its confirmed term, or null if it has expired.
 * @throws StoreUnavailable, StoreRefused
 */
export async function refresh(
  { clock, store }: { readonly clock: Clock; readonly store: Store },
  leaseId: string,
  timeoutMs: number,
): Promise<LeaseTerm | null> {
  const since = clock.now();
  const { ttlSeconds } = await store.refresh(leaseId, { timeoutMs });
  return ttlSeconds === 0 ? null : { since, ttlSeconds };
}
