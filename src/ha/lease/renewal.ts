/**
 * The lease keeper: grants, renews and proves this agent's lease, on its own pace, whatever the
 * loop is doing (rules S1, F2). It owns the deadline; nobody else extends it.
 *
 * PostgreSQL may take writes only until the earliest end of any lease that the leader key is on, or may come
 * to be on: the one in use and, while a new ttl is on its way into force, the next. Both are kept alive.
 */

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

/** A renewal that failed is tried again after this pause, ms. */
const RETRY_MS = 200;

export class LeaseKeeper {
  readonly #options: LeaseKeeperOptions;
  #ttlMs = 30_000;
  #retryTimeoutMs = 10_000;
  #leaseId: string | null = null;
  #grantedMs = 0;
  #leadership: Leadership | null = null;
  /** A release of it was sent, and may still be carried out. */
  #releasing: Leadership | null = null;
  /** While it is here the leader key may be on it, or come to be, unheard. */
  #next: Next | null = null;
  #deadline: number | null = null;
  #revivals = 0;
  #stop = new AbortController();
  #wake = new AbortController();
  #running: Promise<void> = Promise.resolve();
  #configured: Promise<void> = Promise.resolve();
  #failing = false;
  #campaigning = false;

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

  /** The leader key has been asked for, and the answer is not here yet. */
  get campaigning(): boolean {
    return this.#campaigning;
  }

  get ttlMs(): number {
    return this.#ttlMs;
  }

  /** Begins renewing. A primary found running at start gets `graceUntil` to be proven in (S8). */
  begin(ttlMs: number, retryTimeoutMs: number, graceUntil: number | null): void {
    this.#ttlMs = ttlMs;
    this.#retryTimeoutMs = retryTimeoutMs;
    if (graceUntil !== null) this.allow(graceUntil);
    this.#running = this.#run();
  }

  /** A running primary has at least until then to be proven; nobody else leads before. */
  allow(until: number): void {
    if (this.#leadership === null && until > (this.#deadline ?? 0)) this.#reach(until, this.#ttlMs);
  }

  /** New policy. A changed ttl needs a new lease; a leader's key is moved to it (contract 2.2). */
  configure(ttlMs: number, retryTimeoutMs: number): Promise<void> {
    this.#retryTimeoutMs = retryTimeoutMs;
    // A reload may come beside the loop's: with two moves at once the key could be on a third lease.
    this.#configured = this.#configured.catch(() => undefined).then(() => this.#change(ttlMs));
    return this.#configured;
  }

  async #change(ttlMs: number): Promise<void> {
    // A move that failed is ended first, whatever the new policy is: it may have arrived all the same.
    await this.#keepNext();
    await this.#move();
    if (ttlMs === this.#ttlMs) return;
    const since = this.#options.clock.now();
    const granted = await this.#options.store.grantLease(Math.ceil(ttlMs / 1000));
    this.#next = { ...granted, ttlMs, since };
    await this.#move();
    if (ttlMs !== this.#ttlMs) throw new LeaseGone('the lease for the new ttl has expired');
  }

  /** Puts the next lease into use, with the leader key if that is ours; not before the outcome is known. */
  async #move(): Promise<void> {
    const next = this.#next;
    const former = this.#leadership;
    if (next === null) return;
    // Asked for with the lease in use, which has to stay that until the key is on it.
    if (former === null && this.#campaigning)
      throw new Error('cannot change ttl during the leader race');
    if (former === null) return this.#adopt(next);
    this.#boundBy(next);
    this.#options.onMove(former.leaseId, next.leaseId);
    const moved = await this.#options.store.moveLeaderKey(this.#options.name, next.leaseId, former);
    // A renewal has found the key on it before.
    if (this.#next?.leaseId !== next.leaseId) return;
    // Why it could not be moved the next renewal finds out.
    if (!moved.won) throw new Error(`could not move the leader key to a new lease: ${moved.why}`);
    await this.#adopt(next, moved.leadership);
  }

  /** Renewed at once: a pause of before may outlast it. @param leadership given when the leader key is on it */
  async #adopt(next: Next, leadership?: Leadership): Promise<void> {
    this.#next = null;
    this.#ttlMs = next.ttlMs;
    this.#use(next);
    if (leadership === undefined) this.hurry();
    else await this.#lead(leadership);
  }

  /** Forgets it when it is gone: the leader key cannot come to be on it any more. */
  async #keepNext(): Promise<void> {
    const next = this.#next;
    if (next === null) return;
    const life = await refresh(this.#options, next.leaseId, this.#timeoutMs);
    if (this.#next?.leaseId === next.leaseId) this.#next = life && { ...next, ...life };
  }

  /** For one renewal; the shortest lease decides. */
  get #timeoutMs(): number {
    const ttlMs = Math.min(this.#ttlMs, this.#next?.ttlMs ?? this.#ttlMs);
    return renewalTimeoutMs(ttlMs, this.#retryTimeoutMs);
  }

  /** The leader key is about to be put on it, perhaps unheard: PostgreSQL must not outlive it (S1). */
  #boundBy(life: Life | null): void {
    if (life === null) throw new LeaseGone('the lease has expired');
    const limit = endOf(life);
    if (this.#deadline === null || this.#deadline <= limit) return;
    this.#reach(limit, life.ttlSeconds * 1000);
    this.hurry();
  }

  #reach(deadline: number, ttlMs: number): void {
    this.#deadline = deadline;
    this.#options.onDeadline(deadline, ttlMs, false);
  }

  /**
   * Takes the free leader key. Does not wait longer than the store's own deadline. `onWon` is called as
   * soon as the key is ours: what it begins goes on beside the first proof.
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
      await this.#lead(result.leadership);
      return result;
    } finally {
      this.#campaigning = false;
    }
  }

  /** Moves the leader key from this node's earlier lease to the present one. */
  async moveLeaderKey(former: FormerKey): Promise<CampaignResult> {
    const result = await this.#withLease((leaseId) => {
      this.#options.onMove(former.leaseId, leaseId);
      return this.#options.store.moveLeaderKey(this.#options.name, leaseId, former);
    });
    if (result.won) await this.#lead(result.leadership);
    return result;
  }

  async finishBootstrap(
    systemIdentifier: string,
    config: Readonly<Record<string, unknown>>,
  ): Promise<CampaignResult> {
    const result = await this.#withLease((leaseId) =>
      this.#options.store.finishBootstrap(this.#options.name, leaseId, systemIdentifier, config),
    );
    if (result.won) await this.#lead(result.leadership);
    return result;
  }

  /**
   * Gives the leader key back. PostgreSQL must not be taking writes any more.
   * @throws StoreUnavailable and the like: the key may go yet, and nothing is proven before it was moved
   */
  async resign(
    marker: Omit<Handover, 'modRevision'>,
    status: StatusContent | null,
  ): Promise<boolean> {
    // What came of the last one is not known: only another revision tells.
    if (this.#leadership !== null && this.#leadership === this.#releasing)
      await this.#keepReleased(this.#leadership);
    const leadership = this.#leadership;
    if (leadership === null) return false;
    const released = await this.#options.store
      .resign(leadership, marker, status)
      .catch((error: unknown) => {
        if (mayHaveHappened(error) && this.#leadership === leadership) this.#doubt(leadership);
        throw error;
      });
    this.#options.onSettled();
    if (this.#leadership !== leadership) return released;
    this.#leadership = null;
    this.#deadline = null;
    return released;
  }

  /**
   * All members were asked at `sentAt` and have agreed that this node goes on leading without the store
   * (rule S1, contract 5.4). Revives nothing that is over.
   */
  vouched(sentAt: number, leadership: Leadership, promisedMs: number): void {
    if (this.#leadership !== leadership || this.#deadline === null) return;
    // A ttl that was lowered may not have reached the lease: promises are as short as they were asked for.
    const deadline = leaseDeadline(sentAt, Math.min(this.#grantedMs, promisedMs));
    if (this.#options.clock.now() >= this.#deadline || deadline <= this.#deadline) return;
    this.#deadline = deadline;
    this.#options.onDeadline(deadline, this.#ttlMs, true);
  }

  /** PostgreSQL is proven not to take writes and the key is not ours: no deadline is in force. */
  clearDeadline(): void {
    if (this.#leadership === null) this.#deadline = null;
  }

  /** Renews now. */
  hurry(): void {
    this.#wake.abort();
  }

  async end(): Promise<void> {
    this.#stop.abort();
    this.#wake.abort();
    await this.#running;
  }

  async #withLease(attempt: (leaseId: string) => Promise<CampaignResult>): Promise<CampaignResult> {
    for (let again = false; ; again = true) {
      if (this.#leaseId === null) await this.#grant();
      const leaseId = this.#leaseId;
      if (leaseId === null) return { won: false, why: 'etcd did not grant a lease' };
      try {
        // A primary runs, with the time that another lease gave it.
        if (this.#deadline !== null)
          this.#boundBy(await refresh(this.#options, leaseId, this.#timeoutMs));
        return await attempt(leaseId);
      } catch (error) {
        if (again || !(error instanceof LeaseGone)) throw error;
        this.#leaseId = null;
      }
    }
  }

  async #lead(leadership: Leadership): Promise<void> {
    // While the key was asked for, a renewal may have found this lease gone and granted another one.
    this.#leaseId = leadership.leaseId;
    this.#leadership = leadership;
    await this.#renew();
    this.hurry();
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      const pauseMs = await this.#once();
      this.#wake = new AbortController();
      if (this.#stop.signal.aborted) return;
      await this.#options.clock.wait(pauseMs, this.#wake.signal);
    }
  }

  /** One round; returns the pause until the next, ms. */
  async #once(): Promise<number> {
    try {
      await (this.#leaseId === null ? this.#grant() : this.#renew());
      if (this.#failing)
        this.#options.log('info', 'etcd answers lease requests again', {
          event: 'lease.renewal_resumed',
        });
      this.#failing = false;
    } catch (error) {
      this.#complain(error);
      if (this.#leadership !== null && this.#leadership !== this.#releasing)
        this.#options.onMissed();
      return RETRY_MS;
    }
    if (this.#leaseId === null || this.#next !== null) return RETRY_MS;
    if (this.#leadership === null) return memberRenewalMs(this.#ttlMs);
    const proven = this.#deadline !== null && this.#options.clock.now() < this.#deadline;
    return proven ? leaderRenewalMs(this.#ttlMs) : RETRY_MS;
  }

  async #grant(): Promise<void> {
    const granted = await this.#options.store.grantLease(Math.ceil(this.#ttlMs / 1000));
    // A renewal and a campaign may both have asked: the key may be on the other's by now.
    if (this.#leaseId === null) this.#use(granted);
  }

  #use(granted: Grant): void {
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
    if (leadership === this.#releasing) return this.#keepReleased(leadership);
    if (!this.#options.healthy()) return;
    // First: when it is gone, a key that is then found on ours cannot come to be on it.
    await this.#keepNext();
    // Validity begins when the request is sent, not when the answer is here (S1).
    const sentAt = this.#options.clock.now();
    const how = { timeoutMs: this.#timeoutMs, lapsed: sentAt >= (this.#deadline ?? Infinity) };
    const renewal = await this.#options.store.renew(this.#options.name, leadership, how);
    // A campaign or a resignation meanwhile has made this answer meaningless.
    if (this.#leadership !== leadership || this.#releasing === leadership) return;
    const next = this.#next;
    if (renewal.proven) {
      const now = this.#options.clock.now();
      this.#options.measures?.renewals.observe(now - sentAt);
      if (this.#deadline !== null && now >= this.#deadline) this.#revivals += 1;
      const deadline = leaseDeadline(sentAt, Math.min(this.#grantedMs, renewal.ttlSeconds * 1000));
      // The move may have arrived since, or may yet.
      this.#deadline = next === null ? deadline : Math.min(deadline, endOf(next));
      this.#options.onDeadline(this.#deadline, this.#ttlMs, true);
      this.#options.onSettled();
      return;
    }
    // The move has arrived; its answer has not, or never will.
    if (next !== null && renewal.movedTo?.leaseId === next.leaseId)
      return this.#adopt(next, renewal.movedTo);
    if (renewal.lost) this.#lose(renewal.why);
    if (renewal.ttlSeconds === 0) this.#forgetLease();
    if (!renewal.lost) throw new Error(renewal.why);
  }

  #doubt(leadership: Leadership): void {
    this.#releasing = leadership;
    this.#deadline = null;
    this.#options.onSettled();
    this.hurry();
  }

  /** To a revision of its own, which the release that may still be on its way cannot hit (S1, S2). */
  async #keepReleased({ leaseId, modRevision }: Leadership): Promise<void> {
    const former = this.#leadership;
    const moved = await this.#options.store.moveLeaderKey(this.#options.name, leaseId, {
      modRevision,
    });
    if (this.#leadership !== former) return;
    if (moved.won) await this.#lead(moved.leadership);
    else this.#lose(`an earlier release was not confirmed, and ${moved.why}`, 'info');
  }

  #lose(why: string, level: 'info' | 'error' = 'error'): void {
    this.#leadership = null;
    this.#options.onSettled();
    this.#options.log(level, `lost the leader key: ${why}`, {
      event: 'lease.lost',
      leader: undefined,
    });
    this.#options.onChange('the leader key is lost');
  }

  #forgetLease(): void {
    this.#leaseId = null;
    this.#options.onChange('the lease is gone');
  }

  #complain(error: unknown): void {
    const text = messageOf(error);
    if (!this.#failing)
      this.#options.log('warning', `the lease could not be renewed: ${text}`, {
        event: 'lease.renewal_failed',
      });
    this.#failing = true;
  }
}

/** The leader key as it was seen, on a lease of this node's earlier life. */
export interface FormerKey {
  readonly leaseId: string | null;
  readonly modRevision: number;
}

export interface LeaseKeeperOptions {
  readonly store: Store;
  readonly clock: Clock;
  readonly name: string;
  readonly log: Log;
  /** Something that decisions depend on has changed. */
  readonly onChange: (why: string) => void;
  /** The deadline has moved (monotonic ms): by proof, or to give a primary found running its time. */
  readonly onDeadline: (deadline: number, ttlMs: number, proven: boolean) => void;
  /** False: the node is not healthy enough to keep the lease (rule F2). */
  readonly healthy: () => boolean;
  /** A leader's renewal has failed: from here on other proof has to be looked for (contract 5.4). */
  readonly onMissed: () => void;
  readonly measures?: Pick<Measures, 'renewals'>;
  /** The leader key is about to be moved from one lease to another: should this life end now, it is on either. */
  readonly onMove: (from: string | null, to: string) => void;
  /** Leadership is proven again, or over. */
  readonly onSettled: () => void;
}

export interface Grant {
  readonly leaseId: string;
  readonly ttlSeconds: number;
}

export interface Life {
  /** When it was last proven to begin anew: monotonic ms, of the sending. */
  readonly since: number;
  readonly ttlSeconds: number;
}

/** A lease for a new ttl, on its way into use. */
export interface Next extends Grant, Life {
  readonly ttlMs: number;
}

/** With the leader key on it PostgreSQL may take writes until then, monotonic ms (S1). */
export function endOf({ since, ttlSeconds }: Life): number {
  return leaseDeadline(since, ttlSeconds * 1000);
}

/**
 * Begins the life of a lease anew, with proof. Null: it is gone.
 * @throws StoreUnavailable, StoreRefused
 */
export async function refresh(
  { clock, store }: { readonly clock: Clock; readonly store: Store },
  leaseId: string,
  timeoutMs: number,
): Promise<Life | null> {
  const since = clock.now();
  const { ttlSeconds } = await store.refresh(leaseId, { timeoutMs });
  return ttlSeconds === 0 ? null : { since, ttlSeconds };
}
