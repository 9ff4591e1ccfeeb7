/** The one migration that root applies, in `update-services`. tenure-machine cannot write a unit. */
import type { Layout } from '../layout.ts';
import { findProgram } from '../system/programs.ts';
import { LAUNCHER, quoted, restartLines, shipped } from '../system/services.ts';

/** The unit of 0.2.0 started PgBouncer without its launcher. A command that the operator has changed stays. */
export function withLauncher(unit: string, { pgbouncer }: Layout): string {
  // SIGQUIT kills PgBouncer uncleanly before 1.23.
  const text = unit.replace(/^KillSignal=SIGQUIT$/m, () => 'ExecStop=-/bin/kill -INT $MAINPID');
  const former = `\nExecStart=${findProgram('pgbouncer')} ${pgbouncer}\n`;
  if (!text.includes(former)) return text;
  return text
    .replace(former, () => `\nExecStart=${quoted(shipped('bin/tenure-pgbouncer'))} ${pgbouncer}\n`)
    .replace(/^Restart=on-failure$/m, restartLines(LAUNCHER));
}
