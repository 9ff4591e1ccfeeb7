/** Parses the time of a scheduled restart or switchover. */
import { parseInstant } from '../core/model/schedule.ts';
import { CtlError } from './session.ts';

const MINUTE_MS = 60_000;

/**
 * ISO 8601 with a zone; null: now. A time without a zone is that of this machine.
 * @throws CtlError it is no time
 */
export function parseWhen(text: string): string | null {
  // Not '' as well: a script whose variable is not set does not mean now.
  if (text.toLowerCase() === 'now') return null;
  const instant = parseInstant(text);
  if (instant.kind === 'instant') return instant.iso;
  if (instant.kind === 'no zone') {
    const [date = '', time = '00:00'] = text.trim().split(/[T ]\s*/);
    const here = parseInstant(
      `${date}T${time}${zoneAt(new Date(`${date}T${time.padStart(5, '0')}`))}`,
    );
    if (here.kind === 'instant') return here.iso;
  }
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

/** `+02:00`: what this machine's clock is ahead of UTC at that time. */
function zoneAt(time: Date): string {
  const ahead = -time.getTimezoneOffset();
  const two = (number: number): string => String(Math.floor(number)).padStart(2, '0');
  return `${ahead < 0 ? '-' : '+'}${two(Math.abs(ahead) / 60)}:${two(Math.abs(ahead) % 60)}`;
}
