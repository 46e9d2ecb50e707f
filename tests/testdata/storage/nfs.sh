#!/usr/bin/env bash
# NFS volumes against Linux's own server. `make test-nfs` runs it in a guest that has one.
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
source "$here/steps.sh"
data="$(mktemp -d)"
share="$data/share"
nfs='server: 127.0.0.1, path: /'
export KUBECONFIG="$data/server/admin.kubeconfig"
trap '[ $? -eq 0 ] || { timeout 20 "$pontoon" get pods,events; tail -n 20 "$data"/*.log; }' EXIT

# The guest's kernel has no nftables for IP. So the node has no network for pods, and they use its own.
placement='nodeName: node-1
  hostNetwork: true
  tolerations: [{operator: Exists}]'
on() { "${@:2}"; }
ip link set lo up
ip link add switch up type dummy
ip address add 192.168.77.100/24 dev switch
ip route add default dev switch
"$pontoon" server --data-dir "$data/server" --listen 192.168.77.100:6443 >"$data/server.log" 2>&1 &
await "the server starts" grep -q ' serves https://' "$data/server.log"
start_agent 1
await "the node joins" "$pontoon" get node/node-1

mount --mkdir -t tmpfs share "$share"
echo old >"$share/old"
mkdir -p /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab /etc/exports
modprobe nfsd
mount -t nfsd nfsd /proc/fs/nfsd
exportfs -o rw,fsid=0,no_root_squash,no_subtree_check "127.0.0.1:$share"
rpc.mountd --no-nfs-version 3
rpc.nfsd --no-nfs-version 3 --grace-time 10 --lease-time 10

say "A share in a pod, and a part of it"
pod inline 1 "nfs: {$nfs}" 'volumeMounts: [{name: v, mountPath: /data}, {name: v, mountPath: /part, subPath: part}]'
ready inline
run exec inline -- sh -c 'cat /data/old >/data/new; echo part >/part/file'
prints $'old\npart' cat "$share/new" "$share/part/file"
prints 0 stat -c %g "$share/old"

say "A read-only share as a PersistentVolume, with options"
"$pontoon" apply -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: share}
spec: {capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], mountOptions: [vers=4.1, noatime], nfs: {$nfs, readOnly: true}}
END
claim share '""'
pod reader 1 "$(of share)"
ready reader
prints old "$pontoon" exec reader -- cat /data/new
says 'Read-only file system' exec reader -- touch /data/refused
says ' /data nfs4 ro,.*noatime,vers=4.1' exec reader -- cat /proc/mounts

# maps POD TEXT: stores the text through mmap after the file is closed, so that nothing sends it.
maps() {
  "$pontoon" exec "$1" -- python3 -c '
import ctypes, os, sys
libc, text = ctypes.CDLL(None), sys.argv[1].encode()
libc.mmap.restype = ctypes.c_void_p
file = os.open("/data/mapped", os.O_RDWR)
memory = libc.mmap(None, ctypes.c_size_t(len(text)), 3, 1, file, ctypes.c_long(0))
os.close(file)
ctypes.memmove(memory, text, len(text))' "$2"
}

say "A pod's last writes are on the share when it is gone"
echo ----- >"$share/mapped"
maps inline first
run delete pod inline
prints first cat "$share/mapped"

say "While the server hangs, a pod says so, others start, and only pods that cannot have written go"
for name in writer forced locker; do pod $name 1 "nfs: {$nfs}"; done
ready writer forced locker
"$pontoon" exec locker -- flock /data/lock sleep infinity &>/dev/null &
await "a pod holds a lock" grep -q 'type: lock' -r /proc/fs/nfsd/clients
# The last unmount waits until the server takes its delegations back. Unused ones expire in seconds.
hang_with_delegation() {
  iptables-legacy --flush INPUT
  maps writer later
  "$pontoon" exec reader -- cat /data/old >/dev/null
  iptables-legacy --append INPUT --protocol tcp --dport 2049 --jump DROP
  grep -q 'type: deleg.*/old"' /proc/fs/nfsd/clients/*/states
}
await "the node has a delegation" hang_with_delegation
pod waiting 1 "nfs: {$nfs}"
told waiting 'has not answered\|timed out'
run delete pod writer forced locker --wait=false
told writer "has not confirmed the pod's writes.* 127.0.0.1:/.* replace newer ones from other nodes"
told locker 'error killing pod: volume v: the NFS server 127.0.0.1 has not answered'
restart_agent 1
pod plain 1 'emptyDir: {}'
ready plain
run delete pod forced --force
run delete pod reader waiting --timeout=120s
told forced 'They may arrive later'
await "only three pods have directories" prints 3 sh -c 'ls "$0" | wc -l' "$data/node-1/agent/pods"
says "has not confirmed the pod's writes" why pod/writer

say "The share has all its files"
iptables-legacy --flush INPUT
run wait --for=delete pod/writer pod/locker --timeout=120s
prints $'old\nold\npart\nlater' cat "$share/old" "$share/new" "$share/part/file" "$share/mapped"
pod again 1 "nfs: {$nfs}"
ready again
run delete pod again
prints $'old\nold\npart' cat "$share/old" "$share/new" "$share/part/file"
