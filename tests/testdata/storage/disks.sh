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
  run delete pv --all
  await "the volume goes" prints '' "$pontoon" get pv -o name
  prints '' on 1 btrfs subvolume list "$volumes"
else
  echo "NOT TESTED: quotas on btrfs, because this kernel has no btrfs"
fi

say "On a full disk a claim says so, and waits for room"
on 1 mount --mkdir -t tmpfs -o size=32M small "$volumes"
on 1 fallocate -l 32760K "$volumes/filler"
# The agent measures another disk now.
restart_agent 1
await "the node reports its space" prints 0 field node/node-1 '.status.capacity.pontoon/volume-space'
claim late pontoon-local
pod late 1 "$(of late)"
told late 'the PVCs reserve 16Mi, and at most 0 is free'
await "why names it" says 'no node has the disk space' why pvc/late
on 1 rm "$volumes/filler"
ready late
grep 'No space left' <(write late)

say "Kept data goes for a full disk, and not for a new claim"
run delete pod/late pvc/late
kept="$("$pontoon" get pv -o 'jsonpath={.items[0].metadata.name}')"
await "the data is kept" prints Released/Kept field "pv/$kept" '.status.phase}/{.status.reason'
claim next pontoon-local
pod next 1 "$(of next)"
told next 'delete Released volumes'
prints Released/Kept field "pv/$kept" '.status.phase}/{.status.reason'
grep 'No space left' <(on 1 dd if=/dev/zero of="$volumes/filler" bs=1M 2>&1)
told "$kept" 'deleted early'
await "why names the loss" says 'has deleted the kept data of a PVC early' why node/node-1
on 1 rm "$volumes/filler"
ready next
