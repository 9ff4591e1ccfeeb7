import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { CLOSINGS, type Observed, violationsOf } from '../../../scripts/chaos/steady/verdict.ts';
import { find, ROOT } from '../../support/files.ts';

const sync = (standbys: string | null) => ({
  at: 3000,
  holder: JSON.stringify({ leader: 'db1', sync_standby: standbys }),
});
const QUIET: Observed = {
  began: 1000,
  primary: 'db1',
  leader: [{ at: 2000, holder: 'db1' }],
  sync: [sync('db2'), sync('db2,db3')],
  primaries: new Set(['db1 on timeline 1']),
  failures: [],
  logs: new Map([['db2', 'INFO: nothing happened']]),
  lostRows: 0,
};
const REFUSED = { route: 'db2', what: 'a login failed', error: 'refused', at: 2500 } as const;

it.each<[Partial<Observed>, string[]]>([
  [{}, []],
  [{ leader: [{ at: 2000, holder: null }] }, ['db1 lost the leader key after 1.0 s']],
  [{ leader: [{ at: 2000, holder: 'db2' }] }, ['db1 lost the leader key after 1.0 s']],
  [{ primaries: new Set(['db1', 'db2']) }, ['the primary changed: db1, then db2']],
  [{ sync: [sync(null), sync('db2')] }, ['/sync named no standby after 2.0 s']],
  [{ sync: [{ at: 3000, holder: null }] }, ['/sync named no standby after 2.0 s']],
  [
    { failures: [REFUSED, REFUSED] },
    ['a login failed on db2 after 1.5 s (2 times in all): refused'],
  ],
  [{ logs: new Map([['db2', 'a\nclosing the ports\nb']]) }, ['db2 logged: closing the ports']],
  [{ lostRows: 2 }, ['2 acknowledged rows are lost']],
])('a steady run with %j has the violations %j', (changes, violations) => {
  expect(violationsOf({ ...QUIET, ...changes })).toEqual(violations);
});

it('looks for messages that tenure-machine has', () => {
  const sources = find('src/machines/**/*.ts').map((file) =>
    readFileSync(join(ROOT, file), 'utf8'),
  );
  expect(CLOSINGS.filter((words) => !sources.some((text) => text.includes(words)))).toEqual([]);
});
