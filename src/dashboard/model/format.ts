/** Values as text. A missing value reads "unknown", never zero. */
import prettyBytes from 'pretty-bytes';

export const UNKNOWN = 'unknown';

const rounded = (value: number): number => Number(value.toFixed(value < 100 ? 1 : 0));

/** In PostgreSQL's units, which are multiples of 1024. */
export function bytes(value: number | null | undefined): string {
  if (value === null || value === undefined) return UNKNOWN;
  return prettyBytes(value, { binary: true }).replace('KiB', 'kB').replace('iB', 'B');
}

export function duration(ms: number | null): string {
  if (ms === null) return UNKNOWN;
  if (ms < 1000) return `${ms < 10 ? rounded(ms) : Math.round(ms)} ms`;
  if (ms < 120_000) return `${rounded(ms / 1000)} s`;
  const minutes = Math.floor(ms / 60_000);
  if (minutes < 120) return `${minutes} min`;
  const hours = Math.floor(minutes / 60);
  return hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`;
}

export function seconds(value: number | null): string {
  return duration(value === null ? null : value * 1000);
}

/** @param now the daemon's time, because the browser's clock may differ */
export function ago(at: string | null, now: string): string {
  if (at === null) return 'at an unknown time';
  const elapsed = Math.floor((Date.parse(now) - Date.parse(at)) / 1000);
  return elapsed < 1 ? 'just now' : `${seconds(elapsed)} ago`;
}

export function clockTime(at: string | number): string {
  return new Date(at).toLocaleTimeString('en-GB');
}

export function dateTime(at: string | null): string {
  if (at === null) return 'time unknown';
  return new Date(at).toLocaleString('en-GB', { dateStyle: 'medium', timeStyle: 'long' });
}

/** An enumerated value, such as `standby_leader`, as a label. */
export function label(value: string): string {
  return value.charAt(0).toUpperCase() + value.slice(1).replaceAll(/[_-]/g, ' ');
}

export function count(number: number, noun: string): string {
  return `${number} ${noun}${number === 1 ? '' : 's'}`;
}
