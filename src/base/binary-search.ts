/**
 * The first number above `low` that passes the test, or `high`. All numbers after it must pass too. Neither `low` nor
 * `high` is tested.
 */
export async function firstPassing(
  low: number,
  high: number,
  passes: (number: number) => Promise<boolean>,
): Promise<number> {
  let [before, first] = [low, high];
  while (first - before > 1) {
    const middle = Math.floor((before + first) / 2);
    if (await passes(middle)) first = middle;
    else before = middle;
  }
  return first;
}
