/** Warns about certificates that expire soon and looks for renewed files. */
import type { Clock } from '../base/clock.ts';

/** From look to look, ms: some certificates live for a day, and are renewed hours before its end. */
const HOUR_MS = 3_600_000;
const HOURS = 24;

/**
 * Says once a day what `expiring` finds in the certificates in force. Before that `renew` is called, every hour: in
 * most places a program writes a new file in time, and nobody tells this daemon. Returns what ends it.
 */
export function watchCertificateExpiry(
  clock: Pick<Clock, 'after'>,
  expiring: () => readonly string[],
  say: (level: 'warning', text: string) => void,
  renew: () => void,
): () => void {
  let hours = 0;
  const look = (): void => {
    hours += 1;
    const lines = expiring();
    if (lines.length > 0) renew();
    if (hours % HOURS === 0)
      for (const line of lines) say('warning', `${line}; renew the certificate and reload Tenure`);
    cancel = clock.after(HOUR_MS, look);
  };
  let cancel = clock.after(HOUR_MS, look);
  return () => cancel();
}
