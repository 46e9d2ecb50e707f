#!/usr/bin/env bash
# Joins two nodes to a server, and shows that their pods reach each other. Each machine is a network
# namespace. Needs root and the program pontoon ($PONTOON).
set -euo pipefail

here="$(cd "$(dirname "$0")" && pwd)"
pontoon="$(realpath "${PONTOON:-pontoon}")"
source "$here/../steps.sh"
source "$here/../machines.sh"
start_machines 2 "$@"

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
