/** Timeline reservations that etcd lost when it was restored or wiped. */
import type { ClusterView, TimelineReservations } from '../../core/model/model.ts';
import type { Calls } from '../calls.ts';
import { encodeReservations, type ReservationRow } from '../codec/tenure-keys.ts';

/**
 * Remembers reservations across an etcd reset, so that no timeline number is used twice (rule S6). Those that are newer
 * than etcd's are added to the view, to be written back. A deleted `tenure/timeline` is treated like a reset, because
 * releasing a reservation never deletes the key.
 */
export class FormerReservations {
  /** The reservations of the last view. */
  #last: TimelineReservations | null = null;
  /** The reservation that this daemon has made since the last read. */
  #own: ReservationRow | null = null;
  #former: readonly ReservationRow[] = [];
  /** The system identifier of the cluster that the reservations belong to. */
  #system: string | null = null;

  get last(): TimelineReservations | null {
    return this.#last;
  }

  won(name: string, claim: number | null): void {
    if (claim !== null) this.#own = [claim, name];
  }

  /** Called when etcd was reset. */
  replaced(): void {
    const known = [...(this.#last?.claims ?? []), ...(this.#own === null ? [] : [this.#own])];
    if (known.length > 0) this.#former = known;
    this.#last = null;
    this.#own = null;
  }

  of({ timelines: found, initialize }: ClusterView): TimelineReservations | null {
    if (found === null) this.replaced();
    if (initialize.kind === 'initialized') {
      // A new cluster with the same scope starts at timeline 1 again.
      if (initialize.systemIdentifier !== (this.#system ?? initialize.systemIdentifier))
        this.#former = [];
      this.#system = initialize.systemIdentifier;
    }
    this.#own = null;
    const newest = found?.claims.at(-1)?.[0] ?? 0;
    const missing = this.#former.filter(([timeline]) => timeline > newest);
    this.#last =
      missing.length === 0
        ? found
        : {
            // Drop the records of released reservations: they refer to the `/sync` from before the reset.
            claims: [
              ...(found?.claims ?? []),
              ...missing.map(([timeline, winner]): ReservationRow => [timeline, winner]),
            ],
            modRevision: found?.modRevision ?? 0,
            forgotten: true,
          };
    if (missing.length === 0) this.#former = [];
    return this.#last;
  }
}

/**
 * Writes the reservations back to etcd. Like the elections that made them, this deletes `tenure/handover`, whose
 * candidate could otherwise be promoted by a request that has been carried out long ago.
 * @returns false if the key has changed
 */
export async function restoreReservations(
  calls: Calls,
  { claims, modRevision }: TimelineReservations,
): Promise<boolean> {
  const { timeline, handover } = calls.keys;
  const compare = [{ key: timeline, modRevision }];
  const effects = [{ put: timeline, value: encodeReservations(claims) }, { delete: handover }];
  return (await calls.transact(compare, effects, [], calls.budget())).succeeded;
}
