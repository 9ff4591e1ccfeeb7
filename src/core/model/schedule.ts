/** Times of scheduled switchovers and restarts. This is the only place where a decision uses the wall clock. */
import type { Observation } from './model.ts';

export type Instant =
  | { readonly kind: 'instant'; readonly epochMs: number; readonly iso: string }
  | { readonly kind: 'no zone' }
  | { readonly kind: 'unreadable' };

const TIMESTAMP =
  /^\s*(\d{4})-(\d{2})-(\d{2})(?:[T ]\s*(\d{1,2}):(\d{2})(?::(\d{2})(?:[.,](\d{1,9}))?)?)?\s*(Z|UTC|GMT|[+-]\d{2}(?::?\d{2})?)?\s*$/i;
const DAYS_IN_MONTH = [31, 29, 31, 30, 31, 30, 31, 31, 30, 31, 30, 31];
const MINUTE_MS = 60_000;

/** Parses ISO 8601, and also accepts a space for the `T` and `UTC` or `GMT` as the zone. Never throws. */
export function parseInstant(text: string): Instant {
  const match = TIMESTAMP.exec(text);
  if (match === null) return { kind: 'unreadable' };
  const [year, month, day, hour, minute, second] = [1, 2, 3, 4, 5, 6].map((part) =>
    Number(match[part] ?? 0),
  ) as [number, number, number, number, number, number];
  const inRange =
    month >= 1 && month <= 12 && day >= 1 && day <= daysIn(year, month) && hour < 24 && minute < 60;
  if (!inRange || second > 59) return { kind: 'unreadable' };
  if (match[8] === undefined) return { kind: 'no zone' };
  const offset = offsetMinutes(match[8]);
  if (offset === null) return { kind: 'unreadable' };
  const fraction = match[7] ?? '';
  const milliseconds = Number(`0.${fraction || '0'}`) * 1000;
  const seconds = daysSinceEpoch(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second;
  return {
    kind: 'instant',
    epochMs: seconds * 1000 + milliseconds - offset * MINUTE_MS,
    iso: `${match[1]}-${match[2]}-${match[3]}T${twoDigits(hour)}:${twoDigits(minute)}:${twoDigits(second)}${fraction === '' ? '' : `.${fraction.padEnd(6, '0').slice(0, 6)}`}${zone(offset)}`,
  };
}

function daysIn(year: number, month: number): number {
  const leap = (year % 4 === 0 && year % 100 !== 0) || year % 400 === 0;
  return month === 2 && !leap ? 28 : (DAYS_IN_MONTH[month - 1] ?? 0);
}

/** Minutes east of UTC; null if the offset is out of range. */
function offsetMinutes(text: string): number | null {
  const match = /^([+-])(\d{2}):?(\d{2})?$/.exec(text);
  if (match === null) return 0;
  const minutes = Number(match[2]) * 60 + Number(match[3] ?? 0);
  if (minutes >= 24 * 60 || Number(match[3] ?? 0) > 59) return null;
  return match[1] === '-' ? -minutes : minutes;
}

/** Counts years from March, so that the leap day comes last. */
function daysSinceEpoch(year: number, month: number, day: number): number {
  const shifted = month > 2 ? year : year - 1;
  const era = Math.floor(shifted / 400);
  const yearOfEra = shifted - era * 400;
  const dayOfYear = Math.floor((153 * (month + (month > 2 ? -3 : 9)) + 2) / 5) + day - 1;
  const leapDays = Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100);
  return era * 146_097 + yearOfEra * 365 + leapDays + dayOfYear - 719_468;
}

const twoDigits = (number: number): string => String(number).padStart(2, '0');

function zone(offset: number): string {
  const minutes = Math.abs(offset);
  return `${offset < 0 ? '-' : '+'}${twoDigits(Math.floor(minutes / 60))}:${twoDigits(minutes % 60)}`;
}

/** Whether a request in the failover key is for a switchover that is not scheduled. A failover names no leader. */
export function isImmediateSwitchover(request: { leader: unknown; scheduledAt: unknown }): boolean {
  return Boolean(request.leader) && !request.scheduledAt;
}

export type Due =
  | { readonly when: 'now' }
  | { readonly when: 'later'; readonly inMs: number }
  /** The time is invalid or was missed. */
  | { readonly when: 'never'; readonly why: string };

/** An HA cycle takes seconds while a member is unresponsive. That alone must not make a schedule count as missed. */
const LEAST_WINDOW_MS = 5000;

/** Compares `at` with the wall clock. As in Patroni, a schedule missed by over 1.5 times `loop_wait` is dropped. */
export function due(
  at: string,
  { wallNow, settings }: Pick<Observation, 'wallNow' | 'settings'>,
): Due {
  const instant = parseInstant(at);
  if (instant.kind !== 'instant') return { when: 'never', why: `${at} is not a valid timestamp` };
  const inMs = instant.epochMs - wallNow;
  if (inMs > 0) return { when: 'later', inMs };
  if (inMs < -Math.max(1.5 * settings.loopWaitMs, LEAST_WINDOW_MS))
    return {
      when: 'never',
      why: `the scheduled time ${at} passed ${Math.round(-inMs / 1000)} s ago`,
    };
  return { when: 'now' };
}
