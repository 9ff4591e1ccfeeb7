import { expect, it } from 'vitest';
import { examine } from '../../src/health/examine.ts';
import type { ScanHistory } from '../../src/protocol/damage.ts';
import { factsWith } from '../ctl/doctor/facts.ts';

it.each<[string, ScanHistory, RegExp]>([
  ['one failure', { failures: 1, overdueSeconds: 3600, why: 'a restart' }, /^\[\]$/],
  [
    'three failures',
    { failures: 3, overdueSeconds: 0, why: 'no access' },
    /data.not-scanned.*last 3 scans.*no access/,
  ],
  ['a long delay', { failures: 0, overdueSeconds: 8 * 86_400 }, /due for 8 days.*tenurectl scan/],
])('judges the scans of a member: %s', (_name, scans, expected) => {
  const { findings } = examine(factsWith({ n1: { data: { scans } } }));
  expect(JSON.stringify(findings)).toMatch(expected);
});
