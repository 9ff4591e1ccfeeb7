/**
 * Tells the cluster where this node stands: the member key, and as leader `/status`. At most once
 * a tick; positions alone at most once per loop_wait, or an idle etcd fills up (rule F3).
 */

import type { Clock } from '../base/clock.ts';
import type { ClusterView, MemberRecord, Observation } from '../core/model/model.ts';
import { walPosition } from '../core/model/wal-position.ts';
import { hasUnpublishedSlot, slotsStatus } from '../core/slots/slots.ts';
import type { Status } from '../status/status.ts';
import { LeaseGone } from '../store/keyvalue.ts';
import type { Store } from '../store/store.ts';
import type { Failsafe } from './failsafe/failsafe.ts';
import type { LeaseKeeper } from './lease/renewal.ts';

export interface PublishOptions {
  readonly clock: Clock;
  readonly store: Store;
  readonly lease: LeaseKeeper;
  readonly status: Status;
  /** Told of each list of members before it is written. */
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

  constructor(options: PublishOptions) {
    this.#options = options;
  }

  /** @throws StoreUnavailable and the like; nothing depends on it having happened */
  async publish(observation: Observation): Promise<void> {
    await this.member(observation.settings.loopWaitMs);
    const claims = observation.cluster.known ? observation.cluster.value.timelines : null;
    if (claims?.forgotten) await this.#options.store.recordClaims(claims);
    await this.#leaderList(observation);
    await this.#unconfirmed(observation);
    await this.#leaderStatus(observation);
  }

  /** The member key; also called between ticks when the state changes. */
  async member(loopWaitMs: number): Promise<void> {
    const { store, lease, status, name, clock } = this.#options;
    const { leaseId } = lease.facts();
    if (leaseId === null) return;
    const archive = status.postgres?.archive;
    const record = { ...status.record(checkpointDone(status)), ...(archive && { archive }) };
    const written = this.#written;
    const due = written === null || clock.now() - written.at >= loopWaitMs * 0.9;
    if (!due && written.leaseId === leaseId && sameButPositions(written.record, record)) return;
    try {
      await store.writeMember(name, leaseId, record);
    } catch (error) {
      // Else it is without a key until its next renewal, and others are elected without it (simulator, test-409958).
      if (error instanceof LeaseGone) lease.hurry();
      throw error;
    }
    this.#written = { leaseId, record, at: clock.now() };
  }

  /**
   * Right after a look. The member key may have gone with a lease, or by hand: then it is written again. A standby in an
   * emptied store does so at once, as the rest of its tick may wait for silent members, and a former primary waits only a
   * moment for its timeline (`campaign.wait-for-members`). Never rejects: the end of the tick tries again.
   */
  async announce(
    { cluster, postgres: { sql } }: Pick<Observation, 'cluster' | 'postgres'>,
    leaseId: string | null,
  ): Promise<void> {
    if (!cluster.known) return;
    const { members, initialize } = cluster.value;
    // One from a backup of the store may be on a lease that nobody renews.
    if (members.some((one) => one.name === this.#options.name && one.leaseId === leaseId)) return;
    this.#written = null;
    if (initialize.kind === 'absent' && sql.known && sql.value.inRecovery)
      await this.member(0).catch(() => undefined);
  }

  async #leaderStatus(observation: Observation): Promise<void> {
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
    // Deleted, it bounds no lag, and tells no standby whose WAL to keep (simulator, a1w-8134).
    if (!due && observation.cluster.value.status.optime !== null) return;
    await store.writeStatus(leadership, {
      optime,
      ...slotsStatus(observation),
    });
    this.#statusAt = clock.now();
  }

  /**
   * At every tick, as a member that is missing there may neither lead nor be asked; unchanged, it costs nothing. Nobody
   * is added while writes go on by promises: who has not been asked for one could be elected (simulator, pd0-19593).
   */
  async #leaderList(observation: Observation): Promise<void> {
    const { store, lease, failsafe } = this.#options;
    const { leadership } = lease;
    if (leadership === null || !observation.settings.failsafeMode || !observation.cluster.known)
      return;
    if (failsafe.asks) return;
    const { sql } = observation.postgres;
    if (!sql.known || (sql.value.inRecovery && !observation.settings.standbyCluster)) return;
    const list = this.#failsafeList(observation.cluster.value);
    failsafe.list.writing(list);
    if (await store.writeFailsafe(leadership, list)) failsafe.list.wrote(list);
  }

  /** Those of this primary's present life; an earlier primary's are told of first. */
  async #unconfirmed({ memory, postgres, cluster, name }: Observation): Promise<void> {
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

  /** Everybody who could be leader while this node goes on without the store (contract 2.3). */
  #failsafeList({ members }: ClusterView): Readonly<Record<string, string>> {
    const { name, status } = this.#options;
    const urls = new Map([[name, status.record(true).apiUrl ?? '']]);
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

/** The latest checkpoint is on the timeline that the server is on: pg_rewind may trust it (field D47). */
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
