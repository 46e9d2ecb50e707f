#!/usr/bin/env bash
# The data of a local volume after errors in its file system, the deletion of its claim, and a restore.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/steps.sh"
start_machines 1 "$@"
server="$(jobs -p | head -n 1)"
run cluster backup -o "$data/backup"
has_row() { prints row "$pontoon" exec db -- cat /data/row; }

claim orders pontoon-local
pod db 1 "$(of orders)"
ready db
run exec db -- sh -c 'echo row >/data/row; sync /data/row /data'
volume="$(field pvc/orders .spec.volumeName)"
home="$data/node-1/agent/volumes/$volume"
await "the volume has its claim's name" grep -q '"claim": "orders"' "$home/claim.json"

say "A file system with errors is checked, and its container starts again"
device="$(on 1 findmnt -no SOURCE "$home/mount")"
echo test >"/sys/fs/ext4/${device#/dev/}/trigger_fs_error"
told orders 'takes writes again'
await "the pod writes again" "$pontoon" exec db -- touch /data/after
has_row
prints row on 1 cat "$data/kubelet/pods/$(field pod/db .metadata.uid)/volumes/kubernetes.io~csi/$volume/mount/row"
says VolumeRepaired why pod/db
await "the claim has no fault" prints '' field pvc/orders .status.conditions

say "A deleted claim comes back with its data"
run delete pod/db pvc/orders
await "the data is kept" prints Released field "pv/$volume" .status.phase
claim orders pontoon-local Filesystem "$volume"
pod db 1 "$(of orders)"
ready db
has_row

say "After a restore the volume appears as Released, and can be bound again"
kill -KILL "$server"
wait "$server" || true
rm -r "$data/server"
run cluster restore --from "$data/backup" --data-dir "$data/server"
"$pontoon" server --data-dir "$data/server" --listen 192.168.77.100:6443 >"$data/server.log" 2>&1 &
await "the volume appears" prints 'Released Retain orders' \
  field "pv/$volume" '.status.phase} {.spec.persistentVolumeReclaimPolicy} {.spec.claimRef.name'
claim orders pontoon-local Filesystem "$volume"
pod db 1 "$(of orders)"
ready db
has_row

say "A volume that somebody deletes is not forgotten"
run delete pod/db pvc/orders
run delete "pv/$volume"
await "the node notes the deletion" grep -q '"dismissed": true' "$home/claim.json"
prints '' "$pontoon" get pv -o name
