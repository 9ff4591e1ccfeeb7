/** What schedules have to leave possible. */
import { expect, it } from 'vitest';
import { generate } from '../schedule.ts';

it('no member that needs a new copy is kept from it', () => {
  const drawn = Array.from({ length: 300 }, (_, index) => generate(`copies-${index}`, [3, 3]));
  expect(drawn.some(({ modes }) => modes.keepsData)).toBe(true);
  for (const { modes } of drawn.filter(({ modes }) => modes.unguarded))
    expect(modes.keepsData).toBe(false);
});
