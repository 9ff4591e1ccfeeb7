/**
 * Publishes the member key and, on the leader, `/status` and `/failsafe`. A change of LSNs alone is written at
 * most once per loop_wait, so that etcd does not fill up with revisions (rule F3).
 */

import type { Clock } from '../base/clock.ts';
import type { ClusterView, MemberRecord, Observation } from '../core/model/model.ts';
import { walPosition } from '../core/model/wal-position.ts';
import { hasUnpublishedSlot, slotsStatus } from '../core/slots/slots.ts';
import type { Status } from '../status/status.ts';
import { LeaseGone } from '../store/keyvalue.ts';
import type { Store } from '../store/store.ts';
import type { Failsafe } from './failsafe/failsafe.ts';
import type { MemberUrls } from './failsafe/list.ts';
import type { LeaseKeeper } from './lease/renewal.ts';

export interface PublishOptions {
  readonly clock: Clock;
  readonly store: Store;
  readonly lease: LeaseKeeper;
  readonly status: Status;
  /** Is notified of each `/failsafe` list before it is written. */
  readonly failsafe: Pick<Failsafe, 'list' | 'asks'>;
  readonly name: string;
}

export class Publisher {
  readonly #options: PublishOptions;
  #written: {
    readonly leaseId: string;
    readonly record: MemberRecord;
    readonly at: number;
  } | null = null;
  #statusAt: number | null = null;
  #leaseId: string | null = null;
  /** When this daemon's lease last replaced an earlier one. */
  #leaseReplacedAt = Number.NEGATIVE_INFINITY;

  constructor(options: PublishOptions) {
    this.#options = options;
  }

  /** @throws an etcd error; no decision depends on these writes having succeeded */
  async publish(observation: Observation): Promise<void> {
    await this.member(observation.settings.loopWaitMs);
    const claims = observation.cluster.known ? observation.cluster.value.timelines : null;
    if (claims?.forgotten) await this.#options.store.restoreReservations(claims);
    await this.#publishFailsafeList(observation);
    await this.#publishUnconfirmed(observation);
    await this.#publishStatus(observation);
  }

  /** Writes the member key if it has changed or is due. */
  async member(loopWaitMs: number): Promise<void> {
    const { store, lease, status, name, clock } = this.#options;
    const { leaseId } = lease.facts();
    if (leaseId === null) return;
    if (this.#leaseId !== null && this.#leaseId !== leaseId) this.#leaseReplacedAt = clock.now();
    this.#leaseId = leaseId;
    const archive = status.postgres?.archive;
    const record = { ...status.record(checkpointDone(status)), ...(archive && { archive }) };
    const written = this.#written;
    const due = written === null || clock.now() - written.at >= loopWaitMs * 0.9;
    if (!due && written.leaseId === leaseId && sameButPositions(written.record, record)) return;
    try {
      await store.writeMember(name, leaseId, record);
    } catch (error) {
      // Get a new lease now. Otherwise this member has no key until its next renewal, and an election would ignore
      // it.
      if (error instanceof LeaseGone) lease.renewNow();
      throw error;
    }
    this.#written = { leaseId, record, at: clock.now() };
  }

  /**
   * Called right after etcd is read, to notice a missing member key. A standby that finds etcd empty writes its
   * key at once: the rest of its cycle may wait for unresponsive peers, and a former primary waits only briefly
   * to learn its timeline (`campaign.wait-for-members`). Never rejects; the end of the cycle tries again.
   */
  async announce(
    { cluster, postgres: { sql } }: Pick<Observation, 'cluster' | 'postgres'>,
    leaseId: string | null,
  ): Promise<void> {
    if (!cluster.known) return;
    const { members, initialize } = cluster.value;
    // Compare the lease too: a key restored from an etcd backup may be on a lease that is no longer renewed.
    if (members.some((one) => one.name === this.#options.name && one.leaseId === leaseId)) return;
    this.#written = null;
    if (initialize.kind === 'absent' && sql.known && sql.value.inRecovery)
      await this.member(0).catch(() => undefined);
  }

  async #publishStatus(observation: Observation): Promise<void> {
    const { store, lease, clock } = this.#options;
    const { leadership } = lease;
    if (leadership === null || !observation.cluster.known || !observation.postgres.sql.known) {
      this.#statusAt = null;
      return;
    }
    const sql = observation.postgres.sql.value;
    const optime = walPosition(sql);
    if ((sql.inRecovery && !observation.settings.standbyCluster) || optime === null) return;
    const due =
      this.#statusAt === null ||
      hasUnpublishedSlot(observation, observation.cluster.value) ||
      clock.now() - this.#statusAt >= observation.settings.loopWaitMs * 0.9;
    // Restore a deleted `/status` at once: the lag limit and the standbys' slots depend on it.
    if (!due && observation.cluster.value.status.optime !== null) return;
    await store.writeStatus(leadership, {
      optime,
      ...slotsStatus(observation),
    });
    this.#statusAt = clock.now();
  }

  /**
   * Runs in every cycle, because an unlisted member can neither lead nor be asked; an unchanged list costs
   * nothing. No member is added during failsafe rounds, since it could be elected without having promised
   * anything.
   */
  async #publishFailsafeList(observation: Observation): Promise<void> {
    const { store, lease, failsafe } = this.#options;
    const { leadership } = lease;
    if (leadership === null || !observation.settings.failsafeMode || !observation.cluster.known)
      return;
    if (failsafe.asks) return;
    const { sql } = observation.postgres;
    if (!sql.known || (sql.value.inRecovery && !observation.settings.standbyCluster)) return;
    const list = this.#failsafeList(observation.cluster.value, observation.settings.ttlMs);
    failsafe.list.writing(list);
    if (await store.writeFailsafe(leadership, list)) failsafe.list.wrote(list);
  }

  /** Publishes this primary's unconfirmed commits. An earlier primary's record stays until it has been reported. */
  async #publishUnconfirmed({ memory, postgres, cluster, name }: Observation): Promise<void> {
    const { store, lease } = this.#options;
    const { leadership } = lease;
    const { sql } = postgres;
    if (leadership === null || !cluster.known || !sql.known || sql.value.timeline === null) return;
    const { total } = memory.streaming.waits;
    const found = cluster.value.unconfirmed;
    const { inRecovery, timeline } = sql.value;
    if (inRecovery || (total === null && found === null)) return;
    if (found !== null && found.timeline !== timeline) return;
    const own = total === null ? null : { leader: name, timeline, ...total };
    await store.writeUnconfirmed(leadership, own);
  }

  /**
   * Every member that could be elected while this leader is cut off from etcd.
   *
   * An outage of etcd that has ended this member's lease has probably ended the others' too, so a missing key proves
   * nothing for one ttl (rule S4). If the leader listed only itself and were then lost, no member could succeed it.
   */
  #failsafeList({ members, failsafe }: ClusterView, ttlMs: number): MemberUrls {
    const { name, status, clock } = this.#options;
    const keysMayReturn = clock.now() - this.#leaseReplacedAt < ttlMs;
    const urls = new Map(keysMayReturn ? Object.entries(failsafe ?? {}) : []);
    urls.set(name, status.record(true).apiUrl ?? '');
    for (const member of members) if (member.apiUrl !== null) urls.set(member.name, member.apiUrl);
    return Object.fromEntries([...urls].sort(([one], [other]) => (one < other ? -1 : 1)));
  }
}

const POSITIONS: readonly string[] = ['position', 'replayLsn', 'receiveLsn', 'archive'];

function sameButPositions(one: MemberRecord, other: MemberRecord): boolean {
  const names = Object.keys(other) as (keyof MemberRecord)[];
  return names.every((name) => {
    const [was, is] = [one[name], other[name]];
    return is === was || POSITIONS.includes(name) || JSON.stringify(is) === JSON.stringify(was);
  });
}

/** False while a primary's latest checkpoint is on an earlier timeline, which misleads pg_rewind (field D47). */
export function checkpointDone(status: Pick<Status, 'postgres'>): boolean {
  const { postgres } = status;
  if (
    postgres === null ||
    !postgres.sql.known ||
    postgres.sql.value.inRecovery ||
    !postgres.control.known
  )
    return true;
  return postgres.control.value.timeline === postgres.sql.value.timeline;
}
