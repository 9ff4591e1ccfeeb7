/**
 * What tests draw at random. Each run draws the same, so that a run that fails says something about the change that it
 * tests: `TENURE_FUZZ=10000` asks for as many inputs of each kind, new ones each time.
 */
import * as fc from 'fast-check';

const wanted = Number(process.env.TENURE_FUZZ);
const isLong = Number.isSafeInteger(wanted) && wanted > 0;

/** Of the first batch, where there are several. */
export const seed = Number(process.env.TENURE_FUZZ_SEED) || (isLong ? Date.now() % 2 ** 31 : 1);

/** How many inputs of each kind. */
export function runs(usual: number): number {
  return isLong ? wanted : usual;
}

fc.configureGlobal({ seed, numRuns: runs(100) });

export { fc };
