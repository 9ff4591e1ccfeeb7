/** Tags mean the same in a member key and in a REST answer. */
import { expect, it } from 'vitest';
import { mayLead } from '../../src/core/election/candidacy.ts';
import type { Member } from '../../src/core/model/model.ts';
import { peerFacts } from '../../src/peers/peers.ts';
import { decodeTags } from '../../src/store/codec/members.ts';

it.each([
  [
    { nofailover: 'false', nosync: 'off' },
    { nofailover: false, nosync: false },
  ],
  [{ nofailover: null, failover_priority: 0 }, { nofailover: true }],
  [
    { nofailover: 'on', failover_priority: 5 },
    { nofailover: true, failoverPriority: 0 },
  ],
  [
    { sync_priority: '+3', clonefrom: 'no' },
    { syncPriority: 3, clonefrom: false },
  ],
])('%j', (tags, meaning) => {
  const { answer } = peerFacts(
    'n2',
    JSON.stringify({ role: 'replica', xlog: { received_location: 1 }, tags }),
  );
  expect(decodeTags(tags)).toMatchObject(meaning);
  expect(answer).toMatchObject({ value: { tags: decodeTags(tags) } });
});

it('no member waits for a Patroni member that reads its own "false" as true', () => {
  expect(mayLead({ tags: decodeTags({ nofailover: 'false' }) } as Member)).toBe(false);
  expect(mayLead({ tags: decodeTags({ nofailover: false }) } as Member)).toBe(true);
});
