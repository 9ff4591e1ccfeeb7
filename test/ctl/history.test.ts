/** The duration and the loss in `history`. status-commands.test.ts compares it with patronictl where nothing is recorded. */
import { expect, it } from 'vitest';
import type { CommitCount } from '../../src/base/discarded-commits.ts';
import { decodeFailovers } from '../../src/ha/failovers/codec.ts';
import { noFailovers, type StoredRecord, withCommits } from '../../src/ha/failovers/records.ts';
import { Scene } from './scene.ts';

const RECORD: StoredRecord = {
  ...{ timeline: 3, parent: 2, switchLsn: 5000, kind: 'failover', from: 'n1', to: 'n2' },
  ...{ cause: 'the lease expired', at: null, bytesLost: 872, bytesLostExact: true },
  phases: [
    { name: 'lease expiry', ms: 30_000 },
    { name: 'promotion', ms: 420 },
  ],
};
const COUNT: CommitCount = {
  id: '2-1388',
  timeline: 2,
  forkLsn: 5000,
  commits: 12,
  complete: true,
};

type Counted = readonly [member: string, count: Partial<CommitCount>];

async function history(record: Partial<StoredRecord>, counts: readonly Counted[], format: string) {
  let stored = {
    ...noFailovers('1'),
    records: [{ ...RECORD, ...record }] as readonly StoredRecord[],
  };
  for (const [member, count] of counts)
    stored = withCommits(stored, member, { ...COUNT, ...count });
  const scene = await Scene.of();
  await scene.put('history', '[[1, 100, "by Patroni", "t1", "n1"], [2, 5000, "none", "t2", "n2"]]');
  await scene.put('tenure/failovers', JSON.stringify(decodeFailovers(JSON.stringify(stored))));
  return await scene.said('history', '-f', format);
}

it.each<[string, Partial<StoredRecord>, Counted[]]>([
  ['none', { bytesLost: 0 }, []],
  ['unknown', { bytesLost: 0, bytesLostExact: false }, []],
  ['at least 872 bytes of WAL', { bytesLostExact: false }, []],
  ['872 bytes of WAL', {}, [['n1', { forkLsn: 4000 }]]],
  ['872 bytes of WAL', {}, [['n3', { commits: 0 }]]],
  ['none', {}, [['n1', { commits: 0 }]]],
  ['at least 12 commits', {}, [['n3', {}]]],
  [
    '12 commits',
    {},
    [
      ['n3', {}],
      ['n1', {}],
      ['n3', { commits: 5 }],
    ],
  ],
])('shows the loss %s (%#)', async (loss, record, counts) => {
  const cells = (await history(record, counts, 'pretty')).split('\n')[4]?.split(/ *\| */);
  expect(cells?.slice(3, -1)).toEqual(['failover: the lease expired', 't2', 'n2', '30.4 s', loss]);
});

it("adds keys to the JSON of a recorded promotion, and keeps patronictl's columns in tsv", async () => {
  const [byPatroni, recorded] = JSON.parse(await history({}, [['n1', {}]], 'json'));
  expect(Object.keys(byPatroni)).toEqual(['TL', 'LSN', 'Reason', 'Timestamp', 'New Leader']);
  expect(recorded).toMatchObject({ 'Duration ms': 30_420, 'Lost bytes': 872, 'Lost commits': 12 });
  expect(await history({}, [], 'tsv')).toMatch(/^TL\tLSN\tReason\tTimestamp\tNew Leader\n/);
});
