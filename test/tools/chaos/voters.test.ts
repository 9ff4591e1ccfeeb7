/** How `npm run overload` counts removals from /sync. */
import { expect, it } from 'vitest';
import { countDrops } from '../../../scripts/chaos/voters.ts';

const put = (leader: string, standbys: string | null): string =>
  JSON.stringify({ leader, sync_standby: standbys, quorum: 0 });

it.each([
  { what: 'no change', watched: [], drops: 0 },
  { what: 'two steps of one removal', watched: [put('n1', 'n2'), put('n1', 'n2')], drops: 1 },
  { what: 'both standbys', watched: [put('n1', null)], drops: 2 },
  {
    what: 'a standby that returns and is removed again',
    watched: [put('n1', 'n2'), put('n1', 'n2,n3'), put('n1', 'n2')],
    drops: 2,
  },
  { what: 'a standby that becomes the leader', watched: [put('n2', 'n1,n3')], drops: 0 },
])('removals from /sync: $what', ({ watched, drops }) => {
  expect(countDrops(watched, ['n1', 'n2', 'n3'])).toBe(drops);
});
