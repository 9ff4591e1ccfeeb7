/** Parses the time of a scheduled restart or switchover. */
import { localZone, offsetInRegion, offsetText } from '../backup/time-zones.ts';
import { messageOf } from '../base/errors.ts';
import { parseInstant } from '../core/model/schedule.ts';
import { CtlError } from '../procedures/errors.ts';

const MINUTE_MS = 60_000;

/**
 * Returns ISO 8601 with a zone, or null for "now". A time without a zone is local time.
 * @throws CtlError the text is not a time, or is a local time that the clocks skip or repeat
 */
export function parseWhen(text: string): string | null {
  // An empty string is an error, because an unset variable in a script must not mean now.
  if (text.toLowerCase() === 'now') return null;
  const instant = parseInstant(text);
  if (instant.kind === 'instant') return instant.iso;
  if (instant.kind === 'no zone')
    return parseWhen(`${instant.local}${localOffset(text, instant.local)}`);
  throw new CtlError(
    `Unable to parse scheduled timestamp (${text}). It should be in an unambiguous format (e.g. ISO 8601)`,
  );
}

/** An hour from now, as an example. */
export function nextHour(now: Date): string {
  const later = new Date(now.getTime() + 60 * MINUTE_MS);
  const local = new Date(later.getTime() - later.getTimezoneOffset() * MINUTE_MS);
  return local.toISOString().slice(0, 16);
}

/** This machine's offset from UTC at that time, such as `+02:00`. */
function localOffset(text: string, time: Temporal.PlainDateTime): string {
  try {
    return offsetText(offsetInRegion(localZone(), time));
  } catch (error) {
    throw new CtlError(`${text} cannot be used, because ${messageOf(error)}`);
  }
}
