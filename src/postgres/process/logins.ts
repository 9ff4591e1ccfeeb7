/** Finds logins in progress by their process titles, because pg_stat_activity does not show them. */
import { allProcesses, processTitle } from '../../base/proc.ts';

const LOGGING_IN = /\) (authentication|startup)$/;

/** Returns a function that tells whether one of the present logins is still in progress. */
export function watchLogins(postmaster: number): () => boolean {
  // A backend has the postmaster's title until it has read the startup packet.
  const inherited = processTitle(postmaster);
  let pending = allProcesses().filter(({ parent }) => parent === postmaster);
  return () => {
    pending = pending.filter(({ pid }) => {
      const title = processTitle(pid);
      return title !== '' && (title === inherited || LOGGING_IN.test(title));
    });
    return pending.length > 0;
  };
}
