import { describe, expect, it } from 'vitest';
import { ALL_TRANSITIONS, explore, linkedSites, taken } from './model.ts';

/** Commands and faults in one history. Mending the link, resuming, and killing a move are free. */
const DEPTH = 3;

describe('the table of roles', () => {
  it.each([
    ['on this release', null],
    ['with the primary site on 0.5.0', 'shop'],
    ['with the standby site on 0.5.0', 'west'],
  ] as const)('keeps its rules in every order of events %s', { timeout: 600_000 }, (_name, old) => {
    const { states, violation } = explore(linkedSites(old, DEPTH));
    expect(violation).toBeNull();
    expect(states).toBeGreaterThan(50_000);
  });

  it('has no transition that the search leaves out', () => {
    explore(linkedSites(null, 2));
    const unused = Object.entries(ALL_TRANSITIONS).filter(([, one]) => !taken.has(one));
    expect(unused.map(([name]) => name)).toEqual([]);
  });
});
