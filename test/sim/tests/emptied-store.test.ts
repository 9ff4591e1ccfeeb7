/** A former primary's daemon returns just when etcd has been emptied and the leader is cut off. */
import { expect, it } from 'vitest';
import { simulate } from '../batch.ts';
import type { FaultKind } from '../fault-kinds.ts';
import { type Fault, generate } from '../schedule.ts';

const WIPED_AT = 51_000;

function ofLeader(kind: FaultKind, at: number, until: number): Fault {
  return { kind, at, forMs: until - at, who: 'leader', other: 'n1', amount: 0.96 };
}

it.each([0, 100, 1900])('%i ms later it stops its primary, and nothing is lost', async (ms) => {
  const modes = { failsafe: false, synchronous: 'off', tagged: false, unguarded: true } as const;
  const { lines, violations } = await simulate(
    {
      ...generate('ug-128', [3, 3], [], modes),
      timing: { ttl: 15, loop_wait: 5, retry_timeout: 5 },
      faults: [
        ofLeader('daemon crash', 24_000, WIPED_AT + ms),
        ofLeader('isolate', 44_000, 54_000),
        ofLeader('store wiped', WIPED_AT, 60_000),
      ],
    },
    true,
  );
  expect(violations).toEqual([]);
  expect(lines.some(({ text }) => text.includes('[campaign.stale-primary]'))).toBe(true);
});

it('what a later leader wrote counts as lost where that one stands still, and nobody else knows of it', async () => {
  const { lines, violations } = await simulate(generate('test-566732', [3, 7]), true);
  const texts = lines.map(({ text }) => text);
  expect(violations).toEqual([]);
  expect(texts[texts.lastIndexOf('leader key: n1') + 1]).toMatch(/acknowledged writes are lost/);
});
