import { expect, it } from 'vitest';
import type { Tree } from '../../../src/base/objects.ts';
import { lostServerWarnings } from '../../../src/ctl/config/adoption-warnings.ts';

it.each<[Tree, Tree, RegExp]>([
  [{}, { synchronous_mode: 'quorum' }, /\/async and \/sync answer 503/],
  [{ synchronous_mode: true }, {}, /\/sync answers 503/],
  [{ synchronous_mode: 'quorum' }, { synchronous_mode: true }, /\/quorum answers 503/],
  [{ tenure: { client_networks: ['10.0.0.0/8'] } }, {}, /admit only the machines/],
  [{}, { synchronous_mode: true, tenure: { client_networks: ['10.0.0.0/8'] } }, /^$/],
])('warns of the change from %j to %j', (before, after, wanted) => {
  expect(lostServerWarnings({ before, after }).join()).toMatch(wanted);
});
