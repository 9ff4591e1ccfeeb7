import { expect, it } from 'vitest';
import { expiredSets, suspendedUntil } from '../../src/backup/retention.ts';
import type { Upgrade } from '../../src/core/model/upgrade.ts';
import { DAY } from './fixtures.ts';

/** One backup a day, until today. `?` marks a foreign one, `!` a damaged one. */
function expired(history: string, limit?: number, inDays = false): string {
  const backups = history.split(' ').map((word, day) => ({
    label: word.replace(/[?!]/g, ''),
    at: day * DAY,
    isOwn: !word.includes('?'),
    isClean: !word.includes('!'),
  }));
  return expiredSets(backups, { limit, inDays }, (backups.length - 1) * DAY).join(' ');
}

it.each([
  ['keeps two of its own by default', '1F 1F_2I 3F 4F', undefined, '1F'],
  ['neither counts nor removes foreign ones', '1F? 2F? 3F 4F? 5F? 6F 7F', undefined, '3F'],
  ['keeps what a foreign backup depends on', '1F 1F_2D? 3F 4F 5F', undefined, '3F'],
  ['applies a configured limit to all', '1F? 2F? 3F', 2, '1F'],
  ['lets no damaged backup displace a clean one', '1F 2F 3F! 4F', 2, '1F'],
  ['limits the damaged ones too', '1F 2F! 3F! 4F!', 1, '2F 3F'],
  ['removes damaged ones behind the clean ones', '1F! 2F 3F', 2, '1F'],
  ['keeps the last clean backup on a damaged one', '1F! 1F_2I 3F! 4F!', 1, '3F'],
])('%s', (_, history, limit, wanted) => {
  expect(expired(history, limit)).toBe(wanted);
});

it('keeps one backup from before a period in days', () => {
  expect(expired('1F 2F 3F 4F 5F', 2, true)).toBe('1F');
});

it.each([
  ['requested', 'the upgrade is finished'],
  ['switched', 'the upgrade is finished'],
  ['failed', null],
  ['finished', null],
])('with an upgrade in the phase %s, waits until: %s', (phase, until) => {
  expect(suspendedUntil({ upgrade: { phase } as Upgrade })).toBe(until);
});

it('waits while the member does not know whether a procedure is open', () => {
  expect(suspendedUntil(null)).toBe('this member has read etcd');
  expect(suspendedUntil({})).toBeNull();
});
