import { expect, it } from 'vitest';
import { rulesFor } from '../../src/importer/logins.ts';

it.each([
  [
    ['all all 10.0.0.0/255.0.0.0', 'all all ::1'],
    [1, 2],
  ],
  [['all app all', 'all all ::1'], [1]],
  [
    ['all app 0.0.0.0/0.0.0.0', 'all all 10.0.0.0/255.0.0.0', 'all all ::1'],
    [1, 3],
  ],
  [['replication all all', 'other all all', 'all other all', 'shop +staff all'], [4]],
  [['sameuser all all', 'samerole all all', '/^sh /^ap all'], [3]],
])('finds the pg_hba rules among %j that decide on app in shop', (lines, expected) => {
  const rules = lines.map((text, index) => {
    const [database = '', user = '', network = ''] = text.split(' ');
    return {
      line: index + 1,
      type: 'host',
      databases: [database],
      users: [user],
      network,
      method: 'md5',
    };
  });
  const found = rulesFor(rules, 'app', new Set(['app', 'staff']), 'shop');
  expect(found.map(({ line }) => line)).toEqual(expected);
});
