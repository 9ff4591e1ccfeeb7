/** Names that do not survive `/sync` or synchronous_standby_names. */
import { expect, it } from 'vitest';
import { slotName } from '../../../src/core/model/names.ts';
import { inheritedGuarantee, PLACEHOLDER } from '../../../src/core/sync/quorum.ts';
import { syncNameWarnings } from '../../../src/core/sync/standbys.ts';
import * as given from '../observations.ts';
import { done, leading, named, sender } from './synchronous-scenes.ts';

it.each([['db,3'], ['*'], [' n3'], ['n3 '], [PLACEHOLDER], ['x'.repeat(64)], ['db', 'DB']])(
  'a member named "%s" is never synchronous, and the leader says so',
  (...names) => {
    const members = ['n1', 'n2', ...names].map((name) => given.member(name, { tenure: null }));
    const [name = ''] = names;
    const senders = [sender('n2'), sender(name.slice(0, 63), { slotName: slotName(name) })];
    const settings = { synchronousNodeCount: 3 };
    const seen = leading({ members, senders, settings, sync: named([]) });
    expect(done(seen)).toContain('names "n2"');
    expect(syncNameWarnings(seen, given.cluster({ members }))).toEqual(
      names.map((one) => expect.stringContaining(`"${one}" is never chosen`)),
    );
  },
);

it('a former leader of such a name is not written to /sync by its successor', () => {
  const before = { leader: 'n4,n5', voters: ['n2', 'n3'], quorum: 0 };
  expect(inheritedGuarantee(before, 'n2')).toEqual({ voters: ['n3'], quorum: 0 });
});
