/** Divides the mutants, or the jobs of CI, between several runs. */

/**
 * @param share `K/N` selects every Nth mutant, starting with the Kth; undefined selects all
 * @throws Error `share` has another form
 */
export function shareOf<T>(mutants: readonly T[], share: string | undefined): readonly T[] {
  if (share === undefined) return mutants;
  const [, first = 0, step = 0] = /^(\d+)\/(\d+)$/.exec(share)?.map(Number) ?? [];
  if (first < 1 || first > step)
    throw new Error(`share: found "${share}"; allowed: K/N with K from 1 to N`);
  return mutants.filter((_mutant, index) => index % step === first - 1);
}
