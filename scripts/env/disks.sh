#!/bin/sh
# disks.sh CMD...: lets CMD, even after it has given up root, have disks that lose unsynced data at a power loss
# (test/support/lab/own-disk.ts), and limit writes and processor time (limits.ts). The disks are mounted in a namespace
# of their own, and are gone with CMD.
# Without root or loop devices, CMD runs as it is.
set -eu
cd "$(dirname "$0")/../.."
PATH=$PATH:/usr/sbin:/sbin
if [ "$(id -u)" != 0 ] || ! [ -c /dev/loop-control ] || ! command -v mkfs.ext4 > /dev/null || ! unshare --mount true 2> /dev/null; then
  exec "$@"
fi
# Links with a delay need tap devices (delay.ts). udev opens /dev/net/tun to all users, but a machine without udev may
# not, so CMD gets a device file of its own, which only its mount table has.
tun='[ ! -c /dev/net/tun ] || { mount -t tmpfs -o mode=755 tmpfs /dev/net && mknod -m 666 /dev/net/tun c 10 200; }'
# The mounts are shared, so that they also appear in the namespaces that CMD makes.
exec unshare --mount sh -c "$tun"'; mount --make-rshared / && exec node_modules/.bin/node scripts/env/disks.ts "$@"' sh "$@"
