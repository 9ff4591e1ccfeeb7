# The guest's part of watchdog-kernel.sh. Each fact begins alike: the device is opened, given a timeout
# of 5 s and written to, which is second 0. What is tried happens at second 2. So the watchdog fires at
# 5 if that was no keep-alive, and at 7 if it was one.
use strict;
use warnings;
use POSIX qw(O_WRONLY O_NONBLOCK);

getppid() == 1 && $0 eq '/watchdog-kernel.pl' or die "this would reset a real machine: run watchdog-kernel.sh\n";
$| = 1;
my $TOLERANCE = 0.25;    # s; the helper needs time to start
my $PATIENCE = 70;       # s; "never" has to outlast softdog's own timeout of 60 s
my ($device, $mismatches) = (undef, 0);

sub load { system("busybox insmod /softdog.ko* soft_noboot=1 @_") == 0 or die "no softdog\n" }
sub take { sysopen $device, '/dev/watchdog', O_WRONLY | O_NONBLOCK or die "open: $!\n" }
sub put { syswrite $device, $_[0] or die "write: $!\n" }
sub off { put 'V'; close $device }
sub nowayout { `busybox cat /sys/class/watchdog/watchdog0/nowayout` =~ s/\n//r }

# As the daemon runs it. Returns OPTIONS, TIMEOUT, IDENTITY.
sub helper {
  my $pid = open(my $output, '-|') // die "fork: $!\n";
  if (!$pid) { open STDIN, '<&', fileno $device and exec 'perl', '/tenure-watchdog', @_; die "helper: $!\n" }
  my $line = <$output>;
  close $output or die "the helper failed\n";
  return split ' ', $line, 3;
}

# Another process with the same descriptor, which writes after so many seconds, again and again.
sub holder {
  my $pid = fork // die "fork: $!\n";
  while (!$pid) { sleep $_[0]; put '1' }
  return $pid;
}
sub end { kill KILL => $_[0]; waitpid $_[0], 0 }

sub report {
  my ($what, $expected, $seen, $good) = @_;
  $good //= $expected eq $seen;
  $mismatches++ unless $good;
  printf "%-8s %-68s expected %-5s seen %s\n", $good ? 'ok' : 'MISMATCH', $what, $expected, $seen;
}

sub fires {
  my ($what, $expected, $try) = @_;
  take; helper 5; sleep 1;
  # Second 0 goes into the kernel's log, so that both times come from one clock.
  open my $mark, '>', '/dev/kmsg' or die "kmsg: $!\n";
  put '1'; syswrite $mark, "second 0\n";
  sleep 2; $try->(); sleep $PATIENCE;
  my ($start, $log) = `busybox dmesg -c` =~ /([\d.]+)\] second 0(.*)/s or die "no mark in the log\n";
  my $seen = $log =~ /([\d.]+)\] softdog: Triggered/ ? sprintf('%.2f', $1 - $start) : 'never';
  report $what, $expected, $seen, "$expected$seen" =~ /never/ ? undef : abs($seen - $expected) <= $TOLERANCE;
  off if defined fileno $device;
}

print 'Linux ', (POSIX::uname())[2], ": when softdog fires, s; timeout 5, written to at 0, tried at 2\n";
load;
take; report '7 opened for the first time, its timeout is that of the driver', 60, (helper)[1]; off;
take; report '0 the helper tells of magic close', 256, (helper)[0] & 0x100; off;
report '0 /sys tells of no nowayout', 0, nowayout;
fires '1 left alone', 5, sub { };
fires '1 a write is a keep-alive', 7, sub { put '1' };
fires '2 a shorter timeout (1) counts from then', 3, sub { helper 1 };
fires '2 a longer timeout (8) counts from then', 10, sub { helper 8 };
fires '2 the same timeout counts from then', 7, sub { helper 5 };
fires '2 a refused timeout is no keep-alive', 5, sub { helper 100_000 };
fires '3 close without V is a keep-alive', 7, sub { close $device };
fires '3 SIGKILL of the holder (at 4) is a keep-alive', 9, sub { my $pid = holder 99; close $device; sleep 2; end $pid };
fires '4 a helper that asks and exits changes nothing', 5, sub { helper };
fires '4 a stopped holder gives no keep-alive', 5, sub { my $pid = holder 1; close $device; kill STOP => $pid; sleep 9; end $pid };
fires '5 V and close turn it off', 'never', sub { off };
fires '5 but not while another process has the descriptor', 7, sub { my $pid = holder 99; off; sleep 9; end $pid };
fires '5 it is off when that process ends (at 4)', 'never', sub { my $pid = holder 99; off; sleep 2; end $pid };
# Opening only starts a device that is off: one that counts is left as it is.
fires '7 closed; reopening (at 4) is no keep-alive', 7, sub { close $device; sleep 2; take };
fires '7 closed; reopened (at 4) and given a timeout (8)', 12, sub { close $device; sleep 2; take; helper 8 };
fires '7 closed; reopened (at 4), V and close turn it off', 'never', sub { close $device; sleep 2; take; off };
fires '7 turned off; reopening (at 4) starts it with the last timeout', 9, sub { off; sleep 2; take };
take; close $device; take; report '7 reopened while counting, its timeout is the last one', 5, (helper)[1]; off;

# Last, because there is no way back.
system('busybox rmmod softdog') == 0 or die "softdog stays loaded\n";
load 'nowayout=1';
report '6 /sys tells of nowayout', 1, nowayout;
fires '6 nowayout: V and close are a keep-alive', 7, sub { off };
fires '6 nowayout: V; the close (at 4) is one by itself', 9, sub { put 'V'; sleep 2; close $device };
fires '6 nowayout: V and close; reopening (at 4) is no keep-alive', 7, sub { off; sleep 2; take };
fires '6 nowayout: V and close; reopened (at 4) and given a timeout (8)', 12, sub { off; sleep 2; take; helper 8 };
print "mismatches: $mismatches\n";
