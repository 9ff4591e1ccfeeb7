import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { parseTarget, targetText } from '../../src/backup/target.ts';

const HERE = { nowMs: Date.parse('2026-03-02T23:30:00Z'), timeZone: 'UTC', locale: 'en-US' };
const read = (time: string, here: object = {}) => parseTarget({ time }, { ...HERE, ...here });

it.each([
  '2026-03-01 14:05:00+01',
  '2026-03-01 14:05 CET',
  '2026-03-01T14:05:00 cet',
  '2026-03-01 14:05:00 Europe/Berlin',
  '2026-03-01 14:05+1',
  '2026-03-01 14:05:00 +1',
  '2026-03-01 18:35 +5:30',
  '2026-03-01 05:05-8',
  '2026/3/1 8:05 am EST',
  '2026-03-01 10:05 America/Argentina/Buenos_Aires',
  '2026-03-01 22:05 Japan',
  'Sun Mar  1 13:05:00 UTC 2026',
  'Sun Mar  1 02:05:00 PM CET 2026',
  'Sun 01 Mar 2026 02:05:00 PM CET',
  'Sun  1 Mar 13:05:00 GMT 2026',
  'Sun Mar  1 16:05:00 +03 2026',
  'Sun, 01 Mar 2026 14:05:00 +0100',
  'Sun Mar 01 05:05:00 2026 PST',
  'Sun 2026-03-01 14:05:00 CET',
  '01.03.2026 14:05:00 CET',
  '1-Mar-2026 13:05 Z',
  'March 1st, 2026 at 1:05pm UTC',
  '@1772370300',
  'yesterday 13:05 UTC',
  '1 day, 10 hours and 25 minutes ago',
  '34h25m ago',
])('reads %j', (time) => {
  expect(read(time)).toMatchObject({ epochMs: Date.parse('2026-03-01T13:05:00Z') });
});

it.each([
  ['10 minutes ago', {}, '2026-03-02T23:20:00.000000+00:00'],
  ['an hour ago', {}, '2026-03-02T22:30:00.000000+00:00'],
  ['2026-03-01 14:05:00.123456 CET', {}, '2026-03-01T14:05:00.123456+01:00'],
  ['2025-07-01 14:05 Europe/Berlin', {}, '2025-07-01T14:05:00+02:00'],
  ['2025-10-26 02:30 CET', {}, '2025-10-26T02:30:00+01:00'],
  ['2025-10-26 02:30 CEST', {}, '2025-10-26T02:30:00+02:00'],
  ['2025-07-01 14:05 BST', {}, '2025-07-01T14:05:00+01:00'],
  ['12/17/2025 12:00 am UTC', {}, '2025-12-17T00:00:00+00:00'],
  ['00:10 Europe/Berlin', {}, '2026-03-03T00:10:00+01:00'],
  ['Sun Mar  1 14:05:00 IST 2026', { timeZone: 'Asia/Kolkata' }, '2026-03-01T14:05:00+05:30'],
  ['Sun Mar  1 14:05:00 CST 2026', { timeZone: 'Asia/Shanghai' }, '2026-03-01T14:05:00+08:00'],
  ['Sun Mar  1 14:05:00 CST 2026', { timeZone: 'America/Chicago' }, '2026-03-01T14:05:00-06:00'],
  ['So 1. Mär 14:05:00 CET 2026', { locale: 'de-DE' }, '2026-03-01T14:05:00+01:00'],
])('reads %j with %j', (time, here, iso) => {
  expect(read(time, here)).toMatchObject({ iso });
});

it.each([
  ['2026-03-01 14:05', 'needs a time with a zone'],
  ['2026-03-01', 'needs a time with a zone'],
  ['Sun Mar  1 14:05:00 2026', 'needs a time with a zone'],
  ['2026-03-01 14:05 IST', 'can mean +05:30 or +02:00 or +01:00'],
  ['2026-03-01 14:05 UTC+1', 'reverses its sign'],
  ['2025-07-01 14:05 CET', 'Europe/Berlin is on summer time'],
  ['2025-10-26 02:30 Europe/Berlin', 'occurs twice in Europe/Berlin; write +02:00 or +01:00'],
  ['2025-03-30 02:30 Europe/Berlin', 'skip that time'],
  ['01/03/2026 14:05 UTC', 'the day or the month'],
  ['Mon Mar  1 14:05:00 UTC 2026', 'is not a Mon'],
  ['Mar 1 14:05:00 UTC', 'needs a year'],
  ['2026-02-30 14:05 CET', 'no such date'],
  ['2026-03-01 14:05 pm UTC', 'no such date'],
  ['2026-03-01 14:05 Europe/Atlantis', 'not a known time zone'],
  ['2026-03-01 14:05 +1 CET', 'expected a time such as'],
  ['2 months ago', 'not in months'],
  ['-5 minutes ago', 'expected a time such as'],
  ['99999999999999999999 days ago', 'no such date'],
  ['now', 'use --end'],
  ['', 'expected a time such as'],
])('refuses %j', (time, error) => {
  expect(() => read(time)).toThrow(error);
});

it('shows the instant in UTC too', () => {
  expect(targetText(read('2026-03-01 14:05 CET'))).toBe(
    '2026-03-01T14:05:00+01:00 (2026-03-01 13:05:00 UTC)',
  );
});

it('accepts and refuses the examples of the guide', () => {
  const page = readFileSync(new URL('../../docs/reference/restore.md', import.meta.url), 'utf8');
  const [accepted = '', refused = ''] = page
    .split(/### Times|two readings|## What the new/)
    .slice(1);
  const examples = (text: string) => text.match(/(?<=`)[^`|\n]*\d[^`|\n]*(?=`(?:,| \|))/g) ?? [];
  expect(examples(accepted).map((time) => read(time).kind)).toEqual(Array(12).fill('time'));
  expect(examples(refused)).toHaveLength(6);
  for (const time of examples(refused)) expect(() => read(time)).toThrow('--time');
});
