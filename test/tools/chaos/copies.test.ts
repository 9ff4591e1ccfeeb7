import { expect, it } from 'vitest';
import { onlyOn } from '../../../scripts/chaos/copies.ts';
import { write } from './histories.ts';

const commit = { ...write('n1', 1, 100), at: 100, lsn: 50 };
const lacks = [
  { askedAt: 110, lsn: 40 },
  { askedAt: 300, lsn: 60 },
];

it.each([
  ['both lacked it after its acknowledgement', 'n1', lacks, 1],
  ['one had it', 'n1', [{ askedAt: 110, lsn: 60 }], 0],
  ['one was only asked before the acknowledgement', 'n1', [{ askedAt: 90, lsn: 40 }], 0],
  ['another machine is the sick one', 'n2', lacks, 0],
])('counts the commits that only the sick machine has: %s', (_because, sick, second, count) => {
  expect(onlyOn(sick, [commit], [lacks, second])).toHaveLength(count);
});
