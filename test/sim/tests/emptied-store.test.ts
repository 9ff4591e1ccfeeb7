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
  // n1's daemon is stopped in a pause. n2 is elected only because it cannot reach n1, and etcd is replaced just after.
  const drawn = generate('test-566732', [3, 7]);
  const lateMs = 1500;
  const delayed = drawn.faults.map((fault): Fault => {
    if (fault.at > 66_000) return { ...fault, at: fault.at + lateMs };
    const stopsDaemon = fault.kind === 'started by hand' && fault.who === 'leader';
    return stopsDaemon ? { ...fault, forMs: fault.forMs + lateMs } : fault;
  });
  const cut: Fault = { ...ofLeader('isolate', 50_000, 69_000), who: 'n1', other: 'n2', amount: 0 };
  const faults = [...delayed, cut].sort((a, b) => a.at - b.at);
  const schedule = { ...drawn, faults, quietAt: drawn.quietAt + lateMs };
  const { lines, violations } = await simulate(schedule, true);
  const texts = lines.map(({ text }) => text);
  expect(violations).toEqual([]);
  expect(texts[texts.lastIndexOf('leader key: n1') + 1]).toMatch(/acknowledged writes are lost/);
});
