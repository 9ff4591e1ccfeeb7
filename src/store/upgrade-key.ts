/** Writes `tenure/upgrade`, alone or together with the cluster's change to another system identifier. */
import type { TimelineReservations } from '../core/model/cluster.ts';
import type { HistoryEntry } from '../core/model/history.ts';
import type { LogicalSlot } from '../core/model/settings.ts';
import type { UpgradeRecord } from '../core/model/upgrade.ts';
import type { Calls } from './calls.ts';
import { encodeHistory } from './codec/codecs.ts';
import { encodeReservations } from './codec/tenure-keys.ts';
import { parseUpgrade } from './codec/upgrade-key.ts';
import type { Compare, Operation } from './keyvalue.ts';
import { leadershipCompares } from './lease-renewal.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';
import { resetStatus } from './status-reset.ts';
import type { Leadership } from './store.ts';

interface RollbackElection {
  readonly leaseId: string;
  /** The rows that apply to the source's data. */
  readonly history: readonly HistoryEntry[];
  /** The timeline to reserve, which is above those in `seen`. */
  readonly timeline: number;
  readonly seen: TimelineReservations | null;
}

/** Each write compares the key's `modRevision` (0 for an absent key), and returns false if it has changed. */
export class UpgradeKey {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** @throws TypeError `record` is not an upgrade */
  replace(record: unknown, modRevision: number): Promise<boolean> {
    return this.#write(record, modRevision, [], []);
  }

  /** Commits an upgrade. It fails if another member has become the leader on the old data (rule S2). */
  switchAsLeader(
    record: UpgradeRecord,
    modRevision: number,
    as: Leadership,
    lost?: readonly LogicalSlot[],
  ): Promise<boolean> {
    const guards = leadershipCompares(this.#calls.keys.leader, as);
    return this.#write(record, modRevision, guards, this.#switchTo(record, lost));
  }

  /**
   * Commits a rollback, and gives the free leader key to its source. Without a reservation of its own (rule S6), the
   * source would take an election on the abandoned data for a later one, and release the key.
   */
  switchBack(
    record: UpgradeRecord,
    modRevision: number,
    { leaseId, history, timeline, seen }: RollbackElection,
    lost?: readonly LogicalSlot[],
  ): Promise<boolean> {
    const { keys } = this.#calls;
    return this.#write(
      record,
      modRevision,
      [
        { key: keys.leader, createRevision: 0 },
        { key: keys.timeline, modRevision: seen?.modRevision ?? 0 },
      ],
      [
        ...this.#switchTo(record, lost),
        { put: keys.leader, value: record.source, leaseId },
        {
          put: keys.timeline,
          value: encodeReservations([...(seen?.claims ?? []), [timeline, record.source]]),
        },
        { put: keys.history, value: encodeHistory(history) },
        ...[keys.handover, keys.floor, keys.failover].map((key) => ({ delete: key })),
      ],
    );
  }

  /** The deleted keys describe the former data. */
  #switchTo({ target }: UpgradeRecord, lost?: readonly LogicalSlot[]): Operation[] {
    const { initialize, sync, status, unconfirmed } = this.#calls.keys;
    const deleted = [sync, unconfirmed].map((key) => ({ delete: key }));
    return [{ put: initialize, value: target.system }, resetStatus(status, lost), ...deleted];
  }

  async #write(
    record: unknown,
    modRevision: number,
    guards: readonly Compare[],
    more: readonly Operation[],
  ): Promise<boolean> {
    const parsed = parseUpgrade(record);
    if (parsed === null) throw new TypeError('the record of the upgrade is invalid');
    const [key, value] = [this.#calls.keys.upgrade, JSON.stringify(parsed)];
    return await putIfUnchanged(this.#calls, { key, value, modRevision, guards, more });
  }
}
