import { expect, it } from 'vitest';
import { examine } from '../../../src/health/examine.ts';
import { type Changes, factsWith } from './facts.ts';

const standby = (
  tags: Record<string, string | boolean | string[]>,
  syncState = 'quorum',
): Changes => ({
  standby: { tags, replication: { syncState } },
});

it.each<[string, Changes, string[]]>([
  ['a synchronous standby in another zone', {}, []],
  ['one zone without the setting', { ...standby({ zone: 'a' }), both: {} }, []],
  ['asynchronous mode', { status: { synchronousMode: 'off' } }, ['warning asynchronous']],
  ['one zone in two spellings', standby({ zone: 'A' }), ['error unprotected']],
  ['an asynchronous standby', standby({ zone: 'b' }, 'async'), ['error unprotected']],
  ['a list as a zone', standby({ zone: ['b'] }), ['error unprotected', 'warning missing']],
  ['an untagged leader', { primary: {} }, ['error missing']],
  ['a nofailover standby', standby({ zone: 'b', nofailover: true }), ['warning no-candidate']],
])('checks zones: %s', (_name, changes, expected) => {
  const { findings } = examine(
    factsWith({
      both: { policy: { synchronousCrossZone: true } },
      status: { synchronousMode: 'quorum' },
      primary: { tags: { zone: 'a' } },
      ...standby({ zone: 'b' }),
      ...changes,
    }),
  );
  const found = findings.map(
    ({ severity, id }) => `${severity} ${id.replace('failover.zone-', '')}`,
  );
  expect(found).toEqual(expected);
});
