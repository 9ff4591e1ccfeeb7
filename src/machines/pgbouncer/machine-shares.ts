/** Divides a limit that holds for all machines together. Every machine computes the same shares. Pure. */
import { sum } from './usage.ts';

/**
 * Meets the demands in equal parts, and spreads what is left over all. Each gets at least 1, which is PgBouncer's lowest
 * limit, even if `total` is too small for that.
 */
export function divide(total: number, demands: readonly number[]): number[] {
  const shares = demands.map(() => 0);
  const smallestFirst = [...demands.entries()].sort(([, one], [, other]) => one - other);
  for (const [served, [index, demand]] of smallestFirst.entries()) {
    const part = Math.floor((total - sum(shares)) / (demands.length - served));
    shares[index] = Math.max(1, Math.min(demand, part));
  }
  const rest = Math.max(0, Math.floor((total - sum(shares)) / demands.length));
  return shares.map((share) => share + rest);
}

export interface MachineClaim {
  readonly machine: string;
  readonly demand: number;
  /** The connections that it has, or may open by its present limits. */
  readonly held: number;
}

/** By machine. The machine `own` gets its share only as far as the others have given up what they held. */
export function machineShares(
  total: number,
  claims: readonly MachineClaim[],
  own: string,
): Map<string, number> {
  const divided = divide(
    total,
    claims.map(({ demand }) => demand),
  );
  const shares = claims.map((claim, index) => ({ ...claim, share: divided[index] ?? 1 }));
  const others = shares.filter(({ machine }) => machine !== own);
  const left = Math.max(1, total - sum(others.map(({ share, held }) => Math.max(share, held))));
  return new Map(
    shares.map(({ machine, share }) => [machine, machine === own ? Math.min(share, left) : share]),
  );
}
