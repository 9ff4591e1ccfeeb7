#!/bin/sh
# in-memory.sh CMD...: runs CMD with its temporary files in /dev/shm, if that has 8 GB free and TMPDIR is not set.
# On a shared disk, each server's syncfs waits for the writes of all the others, and a slow fsync stalls etcd.
if [ -z "${TMPDIR:-}" ] && [ "$(df --output=avail /dev/shm 2> /dev/null | tail -n 1)" -gt 8000000 ] 2> /dev/null &&
  ! findmnt /dev/shm | grep -q noexec; then
  export TMPDIR=/dev/shm
fi
exec "$@"
