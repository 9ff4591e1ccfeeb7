import { describe, expect, it } from 'vitest';
import { HeldCommits } from '../../../src/postgres/replication/held-commits.ts';

/** Samples the standbys' LSN for so long, and asks `laterMs` afterwards. */
function wereHeld(forMs: number, lsnAt: (ms: number) => number | null, everyMs = 20, laterMs = 0) {
  const held = new HeldCommits();
  for (let now = 0; now <= forMs; now += everyMs) held.note(now, lsnAt(now));
  return held.wereHeld(forMs + laterMs);
}

describe('commits count as held up', () => {
  it.each([
    ['if the standbys receive nothing', true, wereHeld(500, () => 0)],
    ['if they receive 100 kB/s', true, wereHeld(500, (ms) => 100 * ms)],
    ['for some seconds afterwards', true, wereHeld(500, () => 0, 20, 9000)],
    ['for ever', false, wereHeld(500, () => 0, 20, 11_000)],
    ['after one lost packet', false, wereHeld(1000, (ms) => (ms < 260 ? 0 : null))],
    ['after two', true, wereHeld(2000, (ms) => (ms % 1000 < 260 ? 0 : null))],
    ['while a whole segment flows at 5 MB/s', false, wereHeld(3000, (ms) => 5000 * ms)],
    ['if this daemon is overloaded', false, wereHeld(3000, () => 0, 600)],
  ])('%s: %s', (_when, expected, found) => {
    expect(found).toBe(expected);
  });
});
