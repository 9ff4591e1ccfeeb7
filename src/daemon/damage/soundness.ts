/** What this member has shown about the damage of the others: that it has the same places sound, or has passed a scan since. */
import type { Damage, Soundness } from '../../core/model/damage.ts';
import type { ClusterView } from '../../core/model/model.ts';

/** After this long, a result is too old to justify a switchover or a clone. */
const VALID_MS: Readonly<Record<Soundness, number>> = { places: 600_000, scan: 3_600_000 };

export interface OthersDamage extends Damage {
  readonly member: string;
}

export function othersDamage(name: string, cluster: ClusterView | null): readonly OthersDamage[] {
  return (cluster?.members ?? []).flatMap(({ name: member, tenure }) =>
    member !== name && tenure?.damage ? { ...tenure.damage, member } : [],
  );
}

export class SoundnessResults {
  /** By the id of the damage, in monotonic ms. */
  readonly #passedAt = new Map<string, Partial<Record<Soundness, number>>>();
  #incarnation: string | null = null;

  /** Forgets the results about damage that has ended, and all results of a copy that has been replaced. */
  keep(open: readonly Damage[], incarnation: string | null): void {
    if (incarnation !== this.#incarnation) this.#passedAt.clear();
    this.#incarnation = incarnation;
    for (const id of this.#passedAt.keys())
      if (!open.some((damage) => damage.id === id)) this.#passedAt.delete(id);
  }

  passed(id: string, what: Soundness, now: number): void {
    this.#passedAt.set(id, { ...this.#passedAt.get(id), [what]: now });
  }

  /** A check is repeated at half of its validity, so that the published result has no gap. */
  isDue(id: string, what: Soundness, now: number): boolean {
    return this.#ageMs(id, what, now) >= VALID_MS[what] / 2;
  }

  /** A scan counts only together with the check of the places, which is the more recent. */
  published(now: number): Readonly<Record<string, Soundness>> {
    const holds = (id: string, what: Soundness): boolean =>
      this.#ageMs(id, what, now) < VALID_MS[what];
    const ids = [...this.#passedAt.keys()].filter((id) => holds(id, 'places'));
    return Object.fromEntries(ids.map((id) => [id, holds(id, 'scan') ? 'scan' : 'places']));
  }

  #ageMs(id: string, what: Soundness, now: number): number {
    return now - (this.#passedAt.get(id)?.[what] ?? Number.NEGATIVE_INFINITY);
  }
}
