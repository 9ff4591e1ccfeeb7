import { expect, it } from 'vitest';
import { adviceOn, lossOf } from '../../src/dashboard/model/loss.ts';
import type { MemberStatus } from '../../src/protocol/cluster-status.ts';
import { discardedOn, failover, member, status } from './fixtures.ts';

const UNCOUNTED = failover({ bytesLostExact: false });
const COUNTED = failover({
  bytesLost: 872,
  discarded: { member: 'b', id: '1-3000060', commits: 3, complete: true },
});

it('does not read 0 bytes as no loss', () => {
  expect(lossOf({ ...UNCOUNTED, loss: undefined }).state).toBe('unknown');
});

it.each<[string, typeof COUNTED, Partial<MemberStatus>]>([
  ['b counts them when it rejoins', UNCOUNTED, { state: 'unknown' }],
  ['The runbook says', UNCOUNTED, {}],
  ['Read their rows', COUNTED, { discarded: [discardedOn('b')] }],
  ['only once b answers', COUNTED, { state: 'unknown' }],
  ['b has no WAL of them', COUNTED, {}],
  ['b has no WAL of them', COUNTED, { discarded: [{ ...discardedOn('b'), keptCommits: 0 }] }],
])('advises: %s', (expected, record, former) => {
  expect(adviceOn(record, status([member('b', 'a', former)]))).toContain(expected);
});

it('has no advice if nothing was lost', () => {
  expect(adviceOn(failover(), status([]))).toBeNull();
});
