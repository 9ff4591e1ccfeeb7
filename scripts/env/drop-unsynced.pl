# drop-unsynced.pl IMAGE FOLDER: does to the ext4 that is mounted at FOLDER what a power loss does. Nothing more reaches
# its disk, so whatever was not synced is gone after the next mount. It needs CAP_SYS_ADMIN.
#
# On any other file system this would destroy real data. It is therefore refused unless FOLDER is on a loop device whose
# backing file is IMAGE. The checks and the shutdown use one descriptor, so no mount can come between them.
use strict;

my $LOOP_GET_STATUS64 = 0x4c05;
my $LOOP_INFO64_BYTES = 232;
my $EXT4_IOC_SHUTDOWN = 0x8004587d;
my $EXT4_GOING_FLAGS_NOLOGFLUSH = 2;

my ($image, $folder) = @ARGV;
sub refuse { die "not shutting down $folder: $_[0]\n" }

open(my $mounted, '<', $folder) or refuse($!);
my ($device) = stat $mounted;
my $major = ($device >> 8) & 0xfff;
my $minor = ($device & 0xff) | (($device >> 12) & 0xfff00);
open(my $backing, '<', "/sys/dev/block/$major:$minor/loop/backing_file") or refuse('it is not on a loop device');
chomp(my $path = <$backing>);
$path eq $image or refuse("its loop device belongs to $path, not to $image");

# Containers have different files under one path, so the inodes are compared too.
my ($name) = readlink("/sys/dev/block/$major:$minor") =~ m{([^/]+)$};
open(my $loop, '<', "/dev/$name") or refuse("/dev/$name: $!");
(stat $loop)[6] == $device or refuse("/dev/$name is another device");
ioctl($loop, $LOOP_GET_STATUS64, my $status = "\0" x $LOOP_INFO64_BYTES) or refuse("/dev/$name: $!");
join(' ', unpack('QQ', $status)) eq join(' ', (stat $image)[0, 1]) or refuse("/dev/$name belongs to another file than $image");

ioctl($mounted, $EXT4_IOC_SHUTDOWN, my $flags = pack('L', $EXT4_GOING_FLAGS_NOLOGFLUSH)) or die "$folder: $!\n";
