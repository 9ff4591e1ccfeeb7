/** Times of scheduled switchovers and restarts. This is the only place where a decision uses the wall clock. */
import type { Observation } from './model.ts';

export type Instant =
  | { readonly kind: 'instant'; readonly epochMs: number; readonly iso: string }
  | { readonly kind: 'no zone'; readonly local: Temporal.PlainDateTime }
  | { readonly kind: 'unreadable' };

/** Temporal alone would also read a leap second as :59, and ignore a zone in brackets. */
const TIMESTAMP =
  /^\s*(\d{4}-\d\d-\d\d)(?:[T ]\s*(\d\d?:\d\d)(:[0-5]\d([.,]\d{1,9})?)?)?\s*(Z|UTC|GMT|[+-]\d\d(?::?\d\d)?)?\s*$/i;

/** Parses ISO 8601, and also accepts a space for the `T` and `UTC` or `GMT` as the zone. Never throws. */
export function parseInstant(text: string): Instant {
  const [, date, time = '00:00', seconds = '', fraction, zone] = TIMESTAMP.exec(text) ?? [];
  if (date === undefined) return { kind: 'unreadable' };
  try {
    const local = Temporal.PlainDateTime.from(`${date}T${time.padStart(5, '0')}${seconds}`);
    if (zone === undefined) return { kind: 'no zone', local };
    const moment = local.toZonedDateTime(/^[+-]/.test(zone) ? zone : 'UTC');
    return {
      kind: 'instant',
      epochMs: Number(moment.epochNanoseconds / 1000n) / 1000,
      iso: moment.toString({ timeZoneName: 'never', fractionalSecondDigits: fraction ? 6 : 0 }),
    };
  } catch {
    return { kind: 'unreadable' };
  }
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
