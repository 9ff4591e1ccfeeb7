/** What only the leader may write, and who finds out that somebody else does. */
import { expect, it } from 'vitest';
import { keysOf } from '../../../src/store/codec/keys.ts';
import { ManualClock } from '../../store/manual-clock.ts';
import { MemoryStore } from '../../store/memory.ts';
import { simulate } from '../batch.ts';
import { GuardedWrites } from '../checks/guarded-writes.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate } from '../schedule.ts';
import type { StoreTruth } from '../store-truth.ts';
import type { World } from '../world.ts';

const keys = keysOf('service', 'demo');

/** n1 leads, and n2 carries out one operation. */
function byAnother(
  operation: { put: string; value: string } | { delete: string },
  replaced = false,
) {
  const store = new MemoryStore(new ManualClock());
  const put = [keys.leader, keys.sync].map((key) => ({ put: key, value: 'n1' }));
  store.transact([], put, []);
  const found: string[] = [];
  const writes = new GuardedWrites({
    world: { store } as unknown as World,
    truth: { keys, replaced } as unknown as StoreTruth,
    violate: (_kind, text) => found.push(text),
  });
  writes.during('n2', () => store.transact([], [operation], []));
  return found;
}

it.each([
  [{ put: keys.status, value: '{}' }, 'n2 writes /status, and does not lead'],
  [{ delete: keys.sync }, 'n2 writes /sync, and does not lead'],
  [{ delete: keys.leader }, 'n2 removes the key of n1, and does not lead'],
])('%j', (operation, text) => {
  expect(byAnother(operation)).toEqual([text]);
});

it('is no business of a member key, nor of who has become the leader by it', () => {
  expect(byAnother({ put: `${keys.members}n2`, value: '{}' })).toEqual([]);
  expect(byAnother({ put: keys.leader, value: 'n2' })).toEqual([]);
  expect(byAnother({ delete: keys.leader }, true)).toEqual([]);
});

it('is not asked of a Patroni, which writes /status at its shutdown after its key has gone', async () => {
  const fault = (kind: FaultKind, who: string, at: number, forMs: number): Fault => ({
    kind,
    who,
    at,
    forMs,
    other: 'n2',
    amount: 0.5,
  });
  const { violations, lines } = await simulate(
    {
      ...generate('test-125543', [3, 3]),
      faults: [
        fault('changeover', 'leader', 17_128, 2964),
        fault('changeover', 'n1', 57_655, 44_334),
        { ...fault('scheduled switchover', 'leader', 64_879, 8273), other: 'n3', amount: 0.976 },
        fault('kill postmaster', 'leader', 77_814, 0),
        fault('node crash', 'n3', 82_804, 9328),
        fault('changeover', 'n1', 88_474, 973),
      ],
    },
    true,
  );
  const texts = lines.map(({ text }) => text);
  expect(violations).toEqual([]);
  expect(texts[texts.indexOf('leader key of n1 is gone') + 1]).toBe('Patroni ends');
});
