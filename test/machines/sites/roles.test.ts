import { describe, expect, it } from 'vitest';
import { ALL_TRANSITIONS, explore, linkedSites, taken } from './model.ts';

/** Commands and faults in one history. Mending the link, resuming, and killing a move are free. */
const DEPTH = 3;

describe('the table of roles', () => {
  it('keeps its rules in every order of events', { timeout: 600_000 }, () => {
    const { states, violation } = explore(linkedSites(DEPTH));
    expect(violation).toBeNull();
    expect(states).toBeGreaterThan(50_000);
  });

  it('has no transition that the search leaves out', () => {
    explore(linkedSites(2));
    const unused = Object.entries(ALL_TRANSITIONS).filter(([, one]) => !taken.has(one));
    expect(unused.map(([name]) => name)).toEqual([]);
  });
});
