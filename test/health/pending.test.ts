import { expect, it } from 'vitest';
import { awaitsChecks, NOT_COLLECTED_YET } from '../../src/health/pending.ts';
import { type Changes, factsWith, UNKNOWN } from '../ctl/doctor/facts.ts';
import { Daemon } from './daemon.ts';

const without = (...reasons: string[]): Changes => ({
  facts: {
    members: reasons.map((why, index) => ({
      name: `n${index + 1}`,
      diagnostics: { known: false, why },
    })),
  },
});

it.each<[string, boolean, string, Changes]>([
  ['no member has collected yet', true, 'unknown', without(NOT_COLLECTED_YET, NOT_COLLECTED_YET)],
  [
    'a finding is not confirmed',
    true,
    'unknown',
    { n2: { rewind: { value: { installed: false } } } },
  ],
  ['diagnostics cannot be read', false, 'unknown', without(NOT_COLLECTED_YET, 'HTTP status 403')],
  ['a check has failed to measure', false, 'unknown', { n2: { rewind: UNKNOWN } }],
  ['all checks have passed', false, 'ok', {}],
])('when %s, awaiting the checks is %s', (_case, awaits, level, changes) => {
  const daemon = new Daemon();
  daemon.sees(5, changes);
  expect(daemon.health.level).toBe(level);
  expect(awaitsChecks(factsWith(changes), daemon.health)).toBe(awaits);
});
