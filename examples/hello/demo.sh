#!/usr/bin/env bash
# Joins two nodes to a server, and shows that their pods reach each other. Each machine is a network
# namespace. Needs root and the program pontoon ($PONTOON).
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
pontoon="$(realpath "${PONTOON:-pontoon}")"
source "$here/../steps.sh"

# All runs in namespaces of its own. The kernel removes its processes, mounts and links at the end.
if [ "${1:-}" != --inside ]; then
  say "A server and two nodes"
  apart=(unshare --net --pid --mount-proc --kill-child)
  if ! "${apart[@]}" true 2>/dev/null; then
    echo "Left out: two nodes on one machine need root. Try: sudo PONTOON=$pontoon $0"
    exit 0
  fi
  data="$(mktemp -d "${TMPDIR:-/tmp}/pontoon-demo.XXXXXX")"
  cleanup() {
    [ $? -eq 0 ] || tail -n 20 "$data"/*.log >&2 || true
    for group in $(sort -u "$data/groups" 2>/dev/null); do
      find /sys/fs/cgroup/"$group" /sys/fs/cgroup/*/"$group" -depth -type d -delete 2>/dev/null || true
    done
    rm -rf "$data"
  }
  trap cleanup EXIT
  trap 'exit 130' INT
  "${apart[@]}" "$0" --inside "$data"
  exit
fi

data="$2"
# Control groups outlive namespaces.
trap 'grep -Ehos "pontoon/[0-9a-f]{8}" /proc/[0-9]*/cgroup >"$data/groups" || true' EXIT
trap 'exit 130' INT
ip link set lo up
ip link add switch up type bridge
ip address add 192.168.77.100/24 dev switch

export KUBECONFIG="$data/server/admin.kubeconfig"
"$pontoon" server --data-dir "$data/server" --listen 192.168.77.100:6443 >"$data/server.log" 2>&1 &
await "the server starts" grep -q ' serves https://' "$data/server.log"

for number in 1 2; do
  node="node-$number" network="$data/network-$number"
  touch "$network"
  unshare --net="$network" ip link set lo up
  ip link add "port$number" up master switch type veth peer name uplink netns "$network"
  nsenter --net="$network" ip address add "192.168.77.$number/24" dev uplink
  nsenter --net="$network" ip link set uplink up
  token="$("$pontoon" cluster token create --role agent 2>>"$data/token.log")"
  PONTOON_TOKEN="$token" nsenter --net="$network" "$pontoon" agent --server https://192.168.77.100:6443 \
    --node-name "$node" --runtime process --data-dir "$data/$node" --container-logs "$data/$node-logs" \
    --kubelet-dir "$data/$node-kubelet" \
    >"$data/$node.log" 2>&1 &
  await "$node joins" "$pontoon" wait --for=condition=Ready "node/$node" --timeout=5s
done
run get nodes -o wide

say "An image goes to both, and each runs a pod of it"
"$here/build.sh" >"$data/hello.tar"
run image load "$data/hello.tar"
run apply -f "$here/hello.yaml"
run scale deployment/hello --replicas 2
run rollout status deployment/hello --timeout 60s
run get pods -o wide

say "The pod of node-1 asks the pod of node-2"
pod_of() { "$pontoon" get pods --field-selector "spec.nodeName=$1" -o "jsonpath={.items[0].$2}"; }
run exec "$(pod_of node-1 metadata.name)" -- wget -qO- "http://$(pod_of node-2 status.podIP):8080/" | tee "$data/answer"
grep -q '^hello from node node-2$' "$data/answer" || fail "the other node's pod did not answer"

say "Done: the server, the nodes and their pods go"
