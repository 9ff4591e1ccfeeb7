/**
 * Passes PostgreSQL's standard error on, and copies the lines that hint at damaged data into a file.
 *
 * The daemon cannot read that output itself. PostgreSQL outlives it, and would then write into a closed pipe. So each
 * postmaster gets a small process of its own, which ends when the last server process has closed the pipe.
 *
 * journald's rate limit covers a whole unit, so a flood from PostgreSQL would drop the daemon's account of a failover.
 * The unit therefore turns that limit off, and the relay applies it to PostgreSQL's lines alone.
 */
import { fstatSync } from 'node:fs';
import { join } from 'node:path';
import type { Writable } from 'node:stream';
import { execa } from 'execa';
import type { Places } from '../options.ts';
import { EXIT_PATTERN } from '../probe/damaged-files.ts';
import { HINT_PATTERN } from './log-lines.ts';

/** Lines in 30 s. journald's default allows about as many on a disk with 4 GB free. */
const JOURNAL_BURST = 40_000;

/** The signals are those for the daemon's process group. The file is bounded, because the daemon may be down. */
const RELAY = String.raw`
use Fcntl;
my ($file, $pattern, $burst) = @ARGV;
$0 = "tenure-log $file";
$SIG{$_} = 'IGNORE' for qw(HUP INT QUIT TERM PIPE USR1 USR2 TSTP TTOU);
my ($rest, $since, $count) = ('', time, 0);
while (sysread STDIN, my $text, 65536) {
  ($since, $count) = (time, 0) if abs(time - $since) >= 30;
  if (!$burst || $count < $burst) {
    print STDERR $text;
    $count += $text =~ tr/\n//;
    print STDERR "\ntenure-log: PostgreSQL has logged $count lines, and further ones are dropped for up to 30 s\n"
      if $burst && $count >= $burst;
  }
  my @lines = split /\n/, $rest . $text, -1;
  $rest = substr pop(@lines), 0, 1000;
  @lines = grep { /$pattern/o } map { substr $_, 0, 1000 } @lines or next;
  next if (-s $file || 0) > 262144;
  sysopen my $out, $file, O_WRONLY | O_CREAT | O_APPEND, 0600 or next;
  syswrite $out, join "\n", @lines, '';
}`.replace(/\s*\n\s*/g, ' ');

export const hintFile = ({ stateDir }: Places): string => join(stateDir, 'damage-hints.log');

/** systemd names the journal's socket in this variable, which a process with another standard error may have inherited. */
function logsToJournal(): boolean {
  const { dev, ino } = fstatSync(2, { bigint: true });
  return process.env.JOURNAL_STREAM === `${dev}:${ino}`;
}

/** Returns the stream for the server's standard error, which the caller closes after the start. Null: perl is missing. */
export function startLogRelay(places: Places): Writable | null {
  const pattern = `${HINT_PATTERN}|${EXIT_PATTERN}`;
  const burst = String(logsToJournal() ? JOURNAL_BURST : 0);
  const relay = execa('perl', ['-e', RELAY, hintFile(places), pattern, burst], {
    cwd: '/',
    detached: true,
    cleanup: false,
    stdio: ['pipe', 'ignore', 'inherit'],
    buffer: false,
    reject: false,
    extendEnv: false,
    env: { PATH: process.env.PATH },
  });
  if (relay.pid === undefined) return null;
  relay.nodeChildProcess.unref();
  return relay.stdin;
}
