/** The names given to --exclude-table and its relatives, in which `*` matches any text. */

/**
 * @param namesOf the spellings that select a candidate, such as `table` and `schema.table`
 * @throws Error a pattern matches nothing, which is most likely a typing error
 */
export function matching<T>(
  option: string,
  patterns: readonly string[] | undefined,
  candidates: readonly T[],
  namesOf: (candidate: T) => readonly string[],
): T[] {
  const found = (patterns ?? []).flatMap((pattern) => {
    const parts = pattern.split('*').map((part) => RegExp.escape(part));
    const expression = new RegExp(`^${parts.join('.*')}$`, 's');
    const matches = candidates.filter((one) => namesOf(one).some((name) => expression.test(name)));
    if (matches.length === 0) throw new Error(`${option} ${pattern} matches nothing in the source`);
    return matches;
  });
  return [...new Set(found)];
}
