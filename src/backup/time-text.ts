/** Reads a point in time as PostgreSQL, `date` and people write it. What has two readings is refused. */
import { RealClock } from '../base/clock.ts';
import { parseInstant } from '../core/model/schedule.ts';
import { dateIn, localZone, offsetOf, offsetText } from './time-zones.ts';

/** What relative times, abbreviations and the names of months depend on. */
export interface Here {
  readonly nowMs: number;
  readonly timeZone: string;
  readonly locale: string;
}

export interface Moment {
  readonly epochMs: number;
  /** Keeps the microseconds, and the offset that was understood. */
  readonly iso: string;
}

const DAY_MS = 86_400_000;
const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^(s|secs?|seconds?)$/, 1000],
  [/^(m|mins?|minutes?)$/, 60_000],
  [/^(h|hrs?|hours?)$/, 3_600_000],
  [/^(d|days?)$/, DAY_MS],
  [/^(w|weeks?)$/, 7 * DAY_MS],
];
const CLOCK =
  /(?<=^|[\sT])(\d\d?)(?::(\d\d)(?::(\d\d)([.,]\d+)?)?|(?=\s*[ap]m\b))(?:\s*([ap])m\b)?/i;
const EXAMPLES = '"2026-03-01 14:05:00+01", "2026-03-01 14:05 Europe/Berlin" or "10 minutes ago"';
const NO_SUCH_TIME = 'there is no such date or time';
const UNREADABLE = `expected a time such as ${EXAMPLES}`;

export function hereAndNow(): Here {
  const { locale } = new Intl.DateTimeFormat().resolvedOptions();
  return { nowMs: new RealClock().wall().getTime(), timeZone: localZone(), locale };
}

/** @throws Error says what is missing or ambiguous */
export function parseTime(given: string, here: Here): Moment {
  const exact = parseInstant(given);
  if (exact.kind === 'instant') return exact;
  const text = given.trim();
  if (/^now$/i.test(text)) throw new Error('use --end to restore everything that is archived');
  if (/^@\d+(\.\d+)?$/.test(text)) return inUtc(Number(text.slice(1)) * 1000);
  const interval = /^(.*)\sago$/is.exec(text)?.[1];
  if (interval !== undefined) return inUtc(here.nowMs - intervalMs(interval.toLowerCase()));
  return calendarTime(text, here);
}

function inUtc(epochMs: number): Moment {
  return fromIso(new Date(epochMs).toJSON() ?? '');
}

function fromIso(iso: string): Moment {
  const instant = parseInstant(iso);
  if (instant.kind !== 'instant') throw new Error(NO_SUCH_TIME);
  return instant;
}

function intervalMs(text: string): number {
  let total = 0;
  const rest = text.replace(
    /(\d+(?:\.\d+)?|\ban?\s)\s*([a-z]+)(?:,|\s+and\b)?/g,
    (_, count: string, name: string) => {
      const unitMs = UNITS.find(([pattern]) => pattern.test(name))?.[1];
      if (unitMs === undefined)
        throw new Error(`count in seconds, minutes, hours, days or weeks, not in ${name}`);
      total += (count.startsWith('a') ? 1 : Number(count)) * unitMs;
      return '';
    },
  );
  if (rest.trim() !== '') throw new Error(UNREADABLE);
  return total;
}

function calendarTime(text: string, here: Here): Moment {
  const clock = CLOCK.exec(text);
  if (clock === null)
    throw new Error(parseInstant(text).kind === 'no zone' ? needsZone(here) : UNREADABLE);
  const before = wordsOf(text.slice(0, clock.index).replace(/(?<=\d)T$/i, ''));
  const after = wordsOf(text.slice(clock.index + clock[0].length));
  // `date` puts the year after the zone, and PostgreSQL's own style before it.
  const [zone, ...surplus] = after.filter((word) => !isDateWord(word, here));
  if (surplus.length > 0) throw new Error(UNREADABLE);
  if (zone === undefined) throw new Error(needsZone(here));
  const words = [...before, ...after.filter((word) => word !== zone)];
  const [, hour = '', minute = '00', second = '00', fraction = '', half] = clock;
  const wall = `${dayOf(words, zone, here)}T${hourOf(Number(hour), half)}:${minute}:${second}${fraction}`;
  const time = parseInstant(wall);
  if (time.kind !== 'no zone') throw new Error(NO_SUCH_TIME);
  return fromIso(wall + offsetText(offsetOf(zone, time.local, here.timeZone)));
}

function needsZone({ timeZone }: Here): string {
  return `it needs a time with a zone; add an offset or a name, such as this machine's ${timeZone}`;
}

function wordsOf(text: string): string[] {
  return text.split(/[\s,]+/).filter((word) => word !== '' && word.toLowerCase() !== 'at');
}

function isDateWord(word: string, here: Here): boolean {
  return /^(\d|today$|yesterday$)/i.test(word) || monthOf(word, here) !== undefined;
}

function hourOf(hour: number, half: string | undefined): number {
  if (half === undefined) return hour;
  if (hour < 1 || hour > 12) throw new Error(NO_SUCH_TIME);
  return (hour % 12) + (half.toLowerCase() === 'p' ? 12 : 0);
}

function dayOf(words: readonly string[], zone: string, here: Here): Temporal.PlainDate {
  const text = words.join(' ').toLowerCase();
  if (/^(|today|yesterday)$/.test(text))
    return dateIn(zone, here.nowMs, here.timeZone).subtract({ days: text === 'yesterday' ? 1 : 0 });
  const [first = '', ...rest] = words;
  // In some languages a weekday and a month have the same abbreviation.
  const isWeekday = words.length !== 3 && weekdaysOf(first, here).length > 0;
  const parts = isWeekday ? rest : words;
  const day = parts.length === 1 ? numericDay(parts.join(''), here) : namedDay(parts, here);
  if (isWeekday && !weekdaysOf(first, here).includes(day.dayOfWeek % 7))
    throw new Error(`that date is not a ${first}`);
  return day;
}

function dateOf(year: number, month: number, day: number): Temporal.PlainDate {
  try {
    return new Temporal.PlainDate(year, month, day);
  } catch {
    throw new Error(NO_SUCH_TIME);
  }
}

function numericDay(word: string, here: Here): Temporal.PlainDate {
  const parts = word.split(/[-/.]/);
  if (!parts.every((part) => /^\d+$/.test(part))) return namedDay(parts, here);
  const [first = 0, second = 0, third = 0] = parts.map(Number);
  if (parts.length === 3 && parts[0]?.length === 4) return dateOf(first, second, third);
  if (parts.length !== 3 || parts[2]?.length !== 4) throw new Error(UNREADABLE);
  if (word.includes('.') || first > 12 || first === second) return dateOf(third, second, first);
  if (second > 12) return dateOf(third, first, second);
  throw new Error(`${word} can begin with the day or the month; write the date as YYYY-MM-DD`);
}

function namedDay(words: readonly string[], here: Here): Temporal.PlainDate {
  const year = words.find((word) => /^\d{4}$/.test(word));
  const day = words.find((word) => /^\d\d?(\.|st|nd|rd|th)?$/i.test(word));
  const month = words.map((word) => monthOf(word, here)).find((one) => one !== undefined);
  if (day === undefined || month === undefined || words.length > 3) throw new Error(UNREADABLE);
  if (year === undefined) throw new Error('the date needs a year with four digits');
  return dateOf(Number(year), month, Number.parseInt(day, 10));
}

function monthOf(word: string, here: Here): number | undefined {
  const dates = Array.from({ length: 12 }, (_, month) => Date.UTC(2000, month));
  const [month, ...others] = named(word, 'month', dates, here);
  return month !== undefined && word.length > 2 && others.length === 0 ? month + 1 : undefined;
}

/** Sunday is 0. */
function weekdaysOf(word: string, here: Here): number[] {
  const dates = Array.from({ length: 7 }, (_, day) => Date.UTC(2000, 0, 2 + day));
  return named(word, 'weekday', dates, here);
}

/** The indexes of the dates whose name begins with `word`, in English or in the user's language. */
function named(word: string, part: 'month' | 'weekday', dates: number[], here: Here): number[] {
  const start = word.toLowerCase().replace(/\.$/, '');
  if (!/^\p{L}{2,}$/u.test(start)) return [];
  const formats = ['en', here.locale].map(
    (locale) => new Intl.DateTimeFormat(locale, { [part]: 'long', timeZone: 'UTC' }),
  );
  return dates.flatMap((date, index) =>
    formats.some((format) => format.format(date).toLowerCase().startsWith(start)) ? [index] : [],
  );
}
