import { afterEach, expect, it, vi } from 'vitest';
import { parseWhen } from '../../src/ctl/scheduled-time.ts';

afterEach(() => vi.unstubAllEnvs());

it.each([
  ['Europe/Berlin', '2027-03-28T01:59', '2027-03-28T01:59:00+01:00'],
  ['Europe/Berlin', '2027-03-28 3:00:30', '2027-03-28T03:00:30+02:00'],
  ['Europe/Berlin', '2027-10-31T02:30+01', '2027-10-31T02:30:00+01:00'],
  ['America/St_Johns', '2027-01-10', '2027-01-10T00:00:00-03:30'],
  ['UTC', '2027-03-28T02:30', '2027-03-28T02:30:00+00:00'],
  ['UTC-3', '2027-03-28T02:30', '2027-03-28T02:30:00+03:00'],
  ['', '2027-03-28T02:30', '2027-03-28T02:30:00+00:00'],
])('reads a time on a machine with TZ=%s: %s', (zone, text, expected) => {
  vi.stubEnv('TZ', zone);
  expect(parseWhen(text)).toBe(expected);
});

it.each([
  ['Europe/Berlin', '2027-03-28T02:30', 'the clocks in Europe/Berlin skip that time'],
  ['Europe/Berlin', '2027-10-31T02:30', 'twice in Europe/Berlin; write +02:00 or +01:00'],
  ['America/Santiago', '2027-09-05', 'skip that time'],
])('refuses a time that the clocks of %s skip or repeat: %s', (zone, text, why) => {
  vi.stubEnv('TZ', zone);
  expect(() => parseWhen(text)).toThrow(why);
});
