/** Warns about certificates that expire soon and looks for renewed files. */
import type { Clock } from '../base/clock.ts';

/** Interval between checks. Some certificates last one day and are renewed hours before they expire. */
const HOUR_MS = 3_600_000;
const HOURS = 24;

/**
 * Logs the warnings of `expiring` once a day. While there are any, calls `renew` every hour, because
 * certificate tools often replace the files without reloading the daemon. Returns a function that stops the
 * checks.
 */
export function watchCertificateExpiry(
  clock: Pick<Clock, 'after'>,
  expiring: () => readonly string[],
  log: (level: 'warning', text: string) => void,
  renew: () => void,
): () => void {
  let hours = 0;
  const check = (): void => {
    hours += 1;
    const lines = expiring();
    if (lines.length > 0) renew();
    if (hours % HOURS === 0)
      for (const line of lines) log('warning', `${line}; renew the certificate and reload Tenure`);
    cancel = clock.after(HOUR_MS, check);
  };
  let cancel = clock.after(HOUR_MS, check);
  return () => cancel();
}
