#!/usr/bin/env bash
# Local volumes on btrfs, and on a disk that is full.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/steps.sh"
start_machines 1 "$@"
volumes="$data/node-1/agent/volumes"
write() { "$pontoon" exec "$1" -- dd if=/dev/zero of=/data/large bs=1M count=24 conv=fsync 2>&1; }

say "On btrfs a quota holds the size, and it grows in use"
if grep -qw btrfs /proc/filesystems || modprobe btrfs; then
  truncate -s 256M "$data/disk"
  mkfs.btrfs -q "$data/disk"
  on 1 mount --mkdir -o loop "$data/disk" "$volumes"
  on 1 btrfs quota enable "$volumes"
  on 1 btrfs quota rescan -w "$volumes"
  claim data pontoon-local
  pod writer 1 "$(of data)"
  ready writer
  grep 'quota exceeded' <(write writer)
  grow data
  write writer
  run delete pod writer
  run delete pvc data
  await "the volume goes" prints '' "$pontoon" get pv -o name
  prints '' on 1 btrfs subvolume list "$volumes"
else
  echo "NOT TESTED: quotas on btrfs, because this kernel has no btrfs"
fi

say "On a full disk a claim says so, and waits for room"
on 1 mount --mkdir -t tmpfs -o size=32M small "$volumes"
on 1 fallocate -l 32760K "$volumes/filler"
claim late pontoon-local
pod late 1 "$(of late)"
told late 'No space left'
on 1 rm "$volumes/filler"
# A change of the volume repeats its order at once.
run label "$("$pontoon" get pv -o name)" room=yes
ready late
grep 'No space left' <(write late)
