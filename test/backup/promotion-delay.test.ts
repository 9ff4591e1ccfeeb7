import { expect, it } from 'vitest';
import { PromotionDelay } from '../../src/backup/promotion-delay.ts';

it('delays the checks for five seconds after a promotion, and not after a start as primary', () => {
  const delay = new PromotionDelay();
  const holds = (ms: number, role: 'primary' | 'replica') =>
    delay.holds({ now: () => ms }, { role });
  expect(holds(0, 'primary')).toBe(false);
  holds(1000, 'replica');
  expect([holds(5999, 'primary'), holds(6000, 'primary')]).toEqual([true, false]);
});
