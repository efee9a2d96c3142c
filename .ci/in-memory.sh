#!/usr/bin/env bash
# Runs a command with its temporary files in /dev/shm, where a sync does not wait for other users of the disk.
#   .ci/in-memory.sh COMMAND...
# Nothing changes if TMPDIR is set, or if /dev/shm is missing, has less than 4 GiB free or is mounted with noexec.
if [ -z "${TMPDIR:-}" ] && probe=$(mktemp /dev/shm/sluice.XXXXXX 2>/dev/null); then
  chmod +x "$probe"
  free_kib=$(df -Pk /dev/shm | awk 'NR == 2 { print $4 }')
  if [ -x "$probe" ] && [ "$free_kib" -ge $((4 << 20)) ]; then export TMPDIR=/dev/shm; fi
  rm "$probe"
fi
exec "$@"
