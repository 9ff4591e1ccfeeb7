# perl cached-initdb.pl CACHE INITDB ARGUMENTS...: runs initdb once for each set of arguments, and copies its result
# afterwards, which takes a tenth of the CPU time. Each copy gets a system identifier of its own.
use strict;
use warnings;
use autodie;
use Digest::MD5 'md5_hex';

my ($cache, $initdb, @arguments) = @ARGV;
my ($data) = map { /^--pgdata=(.*)/s } @arguments;
exec $initdb, @arguments if !$data || grep { /^--(sync-only|waldir)/ } @arguments;

sub run { system(@_) == 0 or exit 1 }
sub head { open my $file, '<:raw', $_[0]; read $file, my $bytes, 512; $bytes }
sub overwrite { open my $file, '+<:raw', $_[0]; seek $file, $_[1], 0; print $file $_[2]; close $file }

# The CRC-32C of each prefix, by its length.
sub checksums {
  my $crc = 0xFFFFFFFF;
  return 0, map {
    $crc ^= $_;
    $crc = $crc >> 1 ^ ($crc & 1) * 0x82F63B78 for 1 .. 8;
    $crc ^ 0xFFFFFFFF;
  } unpack 'C*', $_[0];
}

my @others = grep { !/^--pgdata=/ } @arguments;
my $template = "$cache/initdb-" . md5_hex(join "\0", $initdb, map { /^--pwfile=(.*)/s ? head($1) : $_ } @others);
if (!-d $template) {
  run($initdb, "--pgdata=$template.$$", @others);
  CORE::rename "$template.$$", $template; # fails if another worker was faster
}
run('mkdir', '-p', $data);
run('cp', '-rT', '--preserve=mode', $template, $data);

# pg_control begins with the identifier, and ends with its checksum at an offset that depends on the version.
my $control = head("$data/global/pg_control");
my @before = checksums($control);
my ($end) = grep { $before[$_] == unpack 'L', substr $control, $_, 4 } 8 .. 508;
my $identifier = pack 'Q', time << 32 | int rand 2**32;
substr $control, 0, 8, $identifier;
substr $control, $end, 4, pack 'L', (checksums($control))[$end];
overwrite("$data/global/pg_control", 0, $control);
overwrite($_, 24, $identifier) for grep { substr(head($_), 24, 8) ne "\0" x 8 } glob "'$data'/pg_wal/0*";
