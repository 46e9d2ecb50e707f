#!/usr/bin/env bash
# A CSI driver on two nodes. $PYTHON has grpcio-tools and the Kubernetes client.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/steps.sh"
start_machines 2 "$@"
store="$data/store"
calls() { grep -c "$1" "$store/calls"; }
called() { await "the driver gets $1" grep -q "$1" "$store/calls"; }
attached() { field volumeattachments '.items[*].spec.nodeName'; }
kill_agent() { on "$1" bash -c 'kill -KILL $0; while [ -e /proc/$0 ]; do sleep 0.05; done' "$(<"$data/node-$1.pid")"; }

say "The driver registers, unless its topology contradicts the node"
mkdir -p "$store/inline"
printf '%-4096s' 'raw disk' >"$store/image"
device="$(losetup --find --show "$store/image")"
# A detached device stays while it is open, so it ends with this script.
exec 9<"$device"
losetup --detach "$device"
ln -s "$device" "$store/device"
ln -s "$store/breaches" "$data/breaches.log"
TMPDIR="$data" "$PYTHON" "$here/sidecars.py" "$store" >"$data/sidecars.log" 2>&1 &
run label node node-2 disks.test/zone=south
sed "s|@python@|$PYTHON|; s|@here@|$here|; s|@kubelet@|$data/kubelet|; s|@store@|$store|" "$here/driver.yaml" | run apply -f -
for step in stage publish expand; do run -n kube-system create secret generic $step --from-literal "key=for-$step"; done
called 'node-2 Registered False.*south'
run label node node-2 disks.test/zone-
called 'node-1 Registered True'
called 'node-2 Registered True'
await "the node has the driver's label" prints north field node/node-2 '.metadata.labels.disks\.test/zone'
pod stray 2 'csi: {driver: absent.test}'

say "Two pods of a node share a volume that is staged once"
claim data disks
pod first 1 "$(of data)"
pod reader 1 "$(of 'data, readOnly: true')"
ready first reader
run exec first -- sh -c 'echo kept >/data/row'
prints 4321 "$pontoon" exec reader -- stat -c %g /data/row
"$pontoon" exec reader -- touch /data/row && fail "a read-only volume was written"
prints 1 calls 'NodeStageVolume.*noatime.*SINGLE_NODE_WRITER.*for-stage'
called "NodePublishVolume.*/pods/$(field pod/first .metadata.uid)/volumes/kubernetes.io~csi/pvc-.*/mount.*for-publish"
called 'pod.name": "first'
called 'serviceAccount.tokens.*vault.*expirationTimestamp'

say "The next agent goes on with the volume, and grows it in use"
kill_agent 1
run delete pod reader --force --grace-period=0
start_agent 1
called 'NodeUnpublishVolume'
grow data
called 'NodeExpandVolume.*67108864.*for-expand'
prints '' field pvc/data .status.conditions
prints 2 calls NodePublishVolume

say "A driver that hangs, and then only claims to unmount, loses no data and frees no volume"
touch "$store"/{hang,skip}-NodeUnpublishVolume
run delete pod first --force --grace-period=0
pod second 2 "$(of data)"
told second 'Multi-Attach error: node "node-1"'
await "the agent says what it waits for" grep -q 'has not answered NodeUnpublishVolume' "$data/node-1.log"
rm "$store/hang-NodeUnpublishVolume"
tried_again() { [ "$(calls NodeUnpublishVolume)" -ge 3 ]; }
await "the agent asks again" tried_again
prints node-1 attached
rm "$store/skip-NodeUnpublishVolume"
ready second
prints kept "$pontoon" exec second -- cat /data/row
told stray 'absent.test is not registered'

say "A node that reboots mounts the volume again"
switch_off 2
boot 2
await "the pod has its data" prints kept "$pontoon" exec second -- cat /data/row
prints 2 calls 'node-2 NodeStageVolume'

say "A dead node keeps the volume until it is out of service"
switch_off 2
run delete pod second --force --grace-period=0
pod third 1 "$(of data)"
told third 'Multi-Attach error: node "node-2"'
prints node-2 attached
run patch node node-2 -p '{"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]}}'
ready third
prints kept "$pontoon" exec third -- cat /data/row

say "Block and inline volumes"
claim raw disks Block
pod raw 1 "$(of raw)" 'volumeDevices: [{name: v, devicePath: /dev/raw-disk}]'
ready raw
prints 'raw disk' "$pontoon" exec raw -- head -c 8 /dev/raw-disk
run create secret generic own --from-literal key=for-inline
pod inline 1 'csi: {driver: disks.test, volumeAttributes: {directory: inline}, nodePublishSecretRef: {name: own}}'
ready inline
run exec inline -- touch /data/file
called for-inline

say "A pod does not start on a volume that is not mounted"
touch "$store/skip-NodePublishVolume"
pod fooled 1 "$(of data)"
told fooled 'nothing is mounted'

say "Nothing is left"
run delete pod third raw inline fooled
run delete pvc data raw
await "the volumes go" prints '' "$pontoon" get pv,volumeattachments -o name
prints '' field node/node-1 .status.volumesInUse
prints '' find "$data/node-1/agent/csi" -mindepth 1
prints "$("$pontoon" get pods -A --field-selector spec.nodeName=node-1 -o 'jsonpath={.items[*].metadata.uid}')" \
  ls "$data/node-1-kubelet/pods"
test -e "$store/inline/file"
test ! -e "$store/breaches"
