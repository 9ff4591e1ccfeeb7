/** Cuts files into the ranges and batches that one request can hold. Pure. */
import { MOST_RANGES, type Range } from '../protocol/scan.ts';
import type { Run } from './reader/messages.ts';

/**
 * Cuts at multiples of `most`, which must divide a segment. An empty run has one range too, for which the peers report
 * the length of the fork.
 */
export function* rangesOf(
  { file, format }: Pick<Range, 'file' | 'format'>,
  run: Run,
  most: number,
): Generator<Range> {
  let { from } = run;
  do {
    const count = Math.min(run.to - from, most - (from % most));
    yield { file, format, from, count };
    from += count;
  } while (from < run.to);
}

export function* batchesOf<T extends Range>(
  ranges: Iterable<T>,
  mostBlocks: number,
): Generator<T[]> {
  let batch: T[] = [];
  let blocks = 0;
  for (const range of ranges) {
    if (blocks + range.count > mostBlocks || batch.length === MOST_RANGES) {
      yield batch;
      [batch, blocks] = [[], 0];
    }
    batch.push(range);
    blocks += range.count;
  }
  if (batch.length > 0) yield batch;
}
