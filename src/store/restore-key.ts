/** Writes `tenure/restore`, alone or together with the cluster's switch to other data. */
import type { ClusterView } from '../core/model/model.ts';
import type { RestoreSwitch } from '../core/model/restore.ts';
import type { LogicalSlot } from '../core/model/settings.ts';
import type { Calls } from './calls.ts';
import { encodeSync, restoredInitialize } from './codec/codecs.ts';
import { parseRestore } from './codec/restore-key.ts';
import { encodeElected, encodeReservations } from './codec/tenure-keys.ts';
import { putIfUnchanged } from './put-if-unchanged.ts';
import { resetStatus } from './status-reset.ts';

export class RestoreKey {
  readonly #calls: Calls;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** False: the key has another revision. @throws TypeError `value` is not a restore */
  async replace(value: unknown, modRevision: number): Promise<boolean> {
    const record = parseRestore(value);
    if (record === null) throw new TypeError('the record of the restore is invalid');
    const key = this.#calls.keys.restore;
    return await putIfUnchanged(this.#calls, { key, value: JSON.stringify(record), modRevision });
  }

  /**
   * Elects the source for its timeline, on the lease of its member key. The caller must know that the leader in
   * `seen` accepts no writes (rule S1).
   * @returns false if the record, the leader key or the reservations have changed since `seen`
   */
  async commit(
    last: RestoreSwitch,
    seen: ClusterView,
    lost?: readonly LogicalSlot[],
  ): Promise<boolean> {
    const { keys } = this.#calls;
    const { source, system, timeline } = last;
    const {
      leaseId,
      apiUrl = null,
      connUrl,
    } = seen.members.find(({ name }) => name === source) ?? {};
    if (!leaseId) return false;
    const claims = encodeReservations([...(seen.timelines?.claims ?? []), [timeline, source]]);
    const sync = encodeSync({ leader: source, standbys: [], quorum: 0 });
    const { status, optime, unconfirmed, handover, floor, demotion, failover } = keys;
    const outdated = [optime, unconfirmed, handover, floor, demotion, failover];
    return await putIfUnchanged(this.#calls, {
      key: keys.restore,
      value: JSON.stringify({ last }),
      modRevision: seen.restore?.modRevision ?? 0,
      guards: [
        { key: keys.leader, modRevision: seen.leader?.modRevision ?? 0 },
        { key: keys.timeline, modRevision: seen.timelines?.modRevision ?? 0 },
      ],
      more: [
        { put: keys.initialize, value: restoredInitialize(system) },
        { put: keys.leader, value: source, leaseId },
        { put: keys.elected, value: encodeElected(source, leaseId, apiUrl, undefined, connUrl) },
        { put: keys.timeline, value: claims },
        seen.sync === null ? { delete: keys.sync } : { put: keys.sync, value: sync },
        resetStatus(status, lost),
        ...outdated.map((key) => ({ delete: key })),
      ],
    });
  }
}
